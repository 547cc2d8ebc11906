import Glibc
import Lockstep
import LockstepMonitoring

/// The program around the actor, which both releases share.
@main
enum Member {
    static func main() async throws {
        let words = CommandLine.arguments
        let page = words.dropFirst(3).first.flatMap { NodeAddress($0) }
        guard words.count == (page == nil ? 3 : 4) else {
            print("Give the member's name, its data directory, and any address for its page: a data/a 127.0.0.1:9401")
            exit(64)
        }
        do {
            try await run(as: words[1], in: words[2], page: page)
        } catch let error as LockstepError {
            print(error)
            exit(error.exitCode)
        }
    }

    private static func run(as name: String, in directory: String, page: NodeAddress?) async throws {
        var configuration = NodeConfiguration(cluster: "journal", name: name, expecting: 3, dataDirectory: directory)
        configuration.failureTimeout = .seconds(2)
        configuration.monitoring = page.map { Monitoring(listen: $0) }
        let node = try await Node.join(configuration)
        let journal = try await node.host("journal", options: GroupOptions(durability: .everyMember)) {
            Journal(actorSystem: $0)
        }
        for line in try await journal.all() { print("found \(line)") }
        Task {
            do { try await keepWriting(to: journal, as: name) } catch { print("stopped writing: \(error)") }
        }
        try await node.run()
    }

    private static func keepWriting(to journal: Journal.Handle, as name: String) async throws {
        for number in 1... {
            let line = "\(name)-\(getpid())-\(number)"
            print("wrote \(line) at level \(try await write(line, to: journal))")
            // So the next start finds a snapshot, and a log behind it.
            if number == 50 { try await journal.group.takeSnapshot() }
        }
    }
}
