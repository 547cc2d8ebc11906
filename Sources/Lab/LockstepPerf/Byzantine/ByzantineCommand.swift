import ArgumentParser
import Glibc
import LockstepByzantine
import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster

/// Measures Byzantine agreement beside the cost of its signatures, and beside a durable update.
struct ByzantineCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "byzantine", abstract: "Measure four parties that agree although one may lie.",
        discussion: """
            The parties are four clusters of one node each in this process, with their logs on one disk, and talk over TCP on loopback. The \
            clients are in this process too, and share one connection with each party.
            """)

    @Option(help: "The seconds of each measurement.")
    var seconds = 3.0

    @Option(help: "The number of clients, each with one request under way.")
    var clients = 1024

    @OptionGroup var output: ReportOutput

    private struct Sum: AgreedMachine {
        var total = 0

        mutating func apply(_ amount: Int, from client: PublicKey) -> Int {
            total &+= amount
            return total
        }
    }

    func validate() throws {
        try ValidationError.check(seconds: seconds)
        try ValidationError.check(clients, in: 1...16_384, named: "--clients")
    }

    func run() async throws {
        let keys = (0..<clients).map { _ in PrivateKey() }
        let checks = try await measureChecks(with: keys[0])
        let (latency, rate) = try await measureParties(keys)
        let folder = try TemporaryFolder()
        let durable = try await withCluster(of: 3, configure: { $0.dataDirectory = "\(folder.path)/\($0.name)" }) {
            nodes in
            let counter = try await hostEverywhere("counter", on: nodes, options: .init(durability: .everyMember)) {
                CallCounter(actorSystem: $0)
            }
            return try await median { _ = try await counter[0].add(1, 2, 3) }
        }
        var report = GoalReport()
        report.add("signature checks a second, on all cores", checks)
        report.add("requests a second", rate)
        report.add("latency of one request, ns", latency)
        report.add("latency of a durable update on three members, ns", durable)
        report.goals = [Goal("requests / the rate that four checks each allow", 4 * rate, to: checks, atLeast: 0.5)]
        try output.write(report)
    }

    /// Returns the times a second that some tasks together can do some work.
    private func rate(tasks count: Int, _ work: @escaping @Sendable (Int) async throws -> Void) async throws -> UInt64 {
        let start = now()
        let end = Duration.seconds(seconds).deadline
        let total = try await withThrowingTaskGroup(of: Int.self) { tasks in
            for task in 0..<count {
                tasks.addTask {
                    var done = 0
                    repeat { try await work(task); done += 1 } while now() < end
                    return done
                }
            }
            return try await tasks.reduce(0, +)
        }
        return UInt64(Double(total) * 1e9 / Double(now() - start))
    }

    private func median(_ work: () async throws -> Void) async throws -> UInt64 {
        var times: [Int64] = []
        let end = Duration.seconds(seconds).deadline
        repeat {
            let start = now()
            try await work()
            times.append(now() - start)
        } while now() < end
        return UInt64(times.sorted()[times.count / 2])
    }

    private func measureChecks(with key: PrivateKey) async throws -> UInt64 {
        let text = [UInt8](repeating: 1, count: 82)
        let signature = Cryptography.signing(with: key)(text)
        return try await rate(tasks: sysconf(Int32(_SC_NPROCESSORS_ONLN))) { _ in
            guard Cryptography.verify(signature, text, key.publicKey.bytes) else {
                throw ProgramFailure("A valid signature was refused.")
            }
        }
    }

    private func measureParties(_ clientKeys: [PrivateKey]) async throws -> (latency: UInt64, rate: UInt64) {
        let folder = try TemporaryFolder()
        let keys = (0..<4).map { _ in PrivateKey() }
        let host = randomLoopbackHost()
        let committee = Committee(
            "perf",
            parties: keys.enumerated().map {
                .init("p\($0)", key: $1.publicKey, at: [NodeAddress(host, port: 7600 + $0)])
            },
            clients: Set(clientKeys.map(\.publicKey)))
        var running: [(node: Node, party: Party<Sum>)] = []
        for (key, party) in zip(keys, committee.parties) {
            var configuration = NodeConfiguration(
                cluster: "perf-\(getpid())-\(party.name)", name: "a", expecting: 1,
                dataDirectory: "\(folder.path)/\(party.name)")
            configuration.key = .secret(Array(key.secret.utf8))
            let node = try await Node.join(configuration)
            running.append(
                (
                    node,
                    try await Party(of: committee, key: key, on: node, listeningAt: party.addresses[0], running: Sum())
                ))
        }
        let client = try await CommitteeClient<Sum>(of: committee)
        _ = try await client.send(1, signedBy: clientKeys[0])
        let latency = try await median { _ = try await client.send(1, signedBy: clientKeys[0]) }
        // Each client proves its key to each party once, which belongs to connecting.
        try await withThrowingDiscardingTaskGroup { tasks in
            for key in clientKeys { tasks.addTask { _ = try await client.send(1, signedBy: key) } }
        }
        let rate = try await rate(tasks: clientKeys.count) { _ = try await client.send(1, signedBy: clientKeys[$0]) }
        for (node, party) in running {
            await party.close()
            await node.leave()
        }
        withExtendedLifetime(folder) {}
        return (latency, rate)
    }
}
