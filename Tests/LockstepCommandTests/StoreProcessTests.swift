import Glibc
import LockstepTesting
import Testing

@Suite("lockstep store", .timeLimit(.minutes(3)))
struct StoreProcessTests {
    private let host = "127" + (0..<3).map { _ in ".\(Int.random(in: 1...254))" }.joined()
    private let port = Int.random(in: 10_000..<30_000)

    /// Starts three nodes, and returns the command with the IDs of the nodes' processes.
    private func start(in folder: TemporaryFolder) async throws -> (ChildProcess, [Int32]) {
        let command = try CommandRun.start([
            "store", "--data", folder.path, "--nodes", "3", "--bind", host, "--port", "\(port)",
        ])
        var lines: [String] = []
        for _ in 0..<3 {
            lines.append(try await command.line(within: patience) { $0.contains("accepts Redis clients") })
        }
        return (command, lines.sorted().compactMap { Int32($0.split(separator: " ").last?.filter(\.isNumber) ?? "") })
    }

    /// Returns the first line of a node's reply to a typed command.
    private func ask(_ node: Int, _ command: String) async throws -> String {
        let script = #"exec 3<>"/dev/tcp/$0/$1"; echo "$2" >&3; head -n 1 <&3 | tr -d '\r'"#
        return try await ChildProcess("/bin/bash", ["-c", script, host, "\(port + node)", command]).finish(
            within: patience
        ).lines.joined()
    }

    @Test("Three nodes keep every answered write when one is killed, and when all are")
    func kills() async throws {
        let folder = try TemporaryFolder()
        let (first, nodes) = try await start(in: folder)
        #expect(try await ask(0, "INCR a") == ":1")
        kill(nodes[0], SIGKILL)
        #expect(try await ask(1, "INCR a") == ":2")
        _ = try await first.line(within: patience) { $0.hasPrefix("node-1 accepts") }
        #expect(try await ask(0, "INCR a") == ":3")
        first.kill()
        first.waitForExit()
        let (second, _) = try await start(in: folder)
        #expect(try await ask(2, "INCR a") == ":4")
        let alone = try await CommandRun("store", "--data", folder.path)
        #expect(alone.status != .code(0) && alone.text.contains("Add --nodes 3"))
        withExtendedLifetime((second, folder)) {}
    }

    @Test("Beyond loopback the store does not start without a password")
    func password() async throws {
        let folder = try TemporaryFolder()
        let run = try await CommandRun("store", "--data", folder.path, "--bind", "0.0.0.0")
        #expect(run.status == .code(78) && run.text.contains("needs a password"))
    }
}
