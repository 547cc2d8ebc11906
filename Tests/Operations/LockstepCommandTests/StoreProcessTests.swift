import Glibc
import Lockstep
import LockstepStore
import LockstepTestSupport
import LockstepTesting
import Testing

@Suite("lockstep store", .timeLimit(.minutes(3)))
struct StoreProcessTests {
    private let host = randomLoopbackHost()
    private let port = Int.random(in: 10_000..<30_000)

    /// Starts three nodes, and returns the command with the IDs of the nodes' processes.
    private func start(in folder: TemporaryFolder) async throws -> (ChildProcess, [Int32]) {
        let command = try CommandRun.start([
            "store", "--data", folder.path, "--nodes", "3", "--bind", host, "--port", "\(port)",
        ])
        var lines: [String] = []
        for _ in 0..<3 {
            lines.append(try await command.line(within: processTimeout) { $0.contains("accepts Redis clients") })
        }
        return (command, lines.sorted().compactMap { Int32($0.split(separator: " ").last?.filter(\.isNumber) ?? "") })
    }

    /// Returns the first line of a node's reply to a typed command.
    private func ask(_ node: Int, _ command: String) async throws -> String {
        let script = #"exec 3<>"/dev/tcp/$0/$1"; echo "$2" >&3; head -n 1 <&3 | tr -d '\r'"#
        return try await ChildProcess("/bin/bash", ["-c", script, host, "\(port + node)", command]).finish(
            within: processTimeout
        ).lines.joined()
    }

    @Test(
        "Three nodes keep every answered write when one is killed, and when all are, and a watch says what it has missed"
    )
    func kills() async throws {
        let folder = try TemporaryFolder()
        let (first, nodes) = try await start(in: folder)
        #expect(try await ask(0, "INCR a") == ":1")
        kill(nodes[0], SIGKILL)
        #expect(try await ask(1, "INCR a") == ":2")
        _ = try await first.line(within: processTimeout) { $0.hasPrefix("node-1 accepts") }
        #expect(try await ask(0, "INCR a") == ":3")
        let client = try await Client.connect(ClientConfiguration(cluster: "store-\(port)"))
        var watch = try await client.namespace().watch().makeAsyncIterator()
        first.kill()
        first.waitForExit()
        let (second, _) = try await start(in: folder)
        let afterRestart = try await watch.next()
        let reply = try await ask(2, "INCR a")
        let next = try await watch.next()
        if case (.missed, .change(let change)) = (afterRestart, next) {
            #expect(try reply == ":4" && change.value() == 4)
        } else {
            Issue.record("The watch has reported \([afterRestart, next]).")
        }
        await client.close()
        let alone = try await CommandRun("store", "--data", folder.path)
        #expect(alone.status != .code(0) && alone.text.contains("Add --nodes 3"))
        withExtendedLifetime((second, folder)) {}
    }

    @Test("`log find` prints the commands that have all words, as a person would type them")
    func findsCommands() async throws {
        let folder = try TemporaryFolder()
        let (store, _) = try await start(in: folder)
        for command in [#"SET user:1 "a b\x1b""#, "DEL user:2", "del user:1 other"] { _ = try await ask(0, command) }
        func find(_ words: String...) async throws -> [Substring] {
            try await CommandRun(["log", "find", "\(folder.path)/node-1"] + words).lines.map {
                $0.split(separator: " ", maxSplits: 4).last ?? ""
            }
        }
        #expect(try await find("USER:1") == [#"SET user:1 "a b\x1b""#, "del user:1 other"])
        #expect(try await find("del", "user:1") == ["del user:1 other"])
        #expect(try await find("del user:") == ["DEL user:2", "del user:1 other"])
        withExtendedLifetime((store, folder)) {}
    }

    @Test("At the memory limit, removing every second key lets writes go on")
    func memoryGaps() async throws {
        let folder = try TemporaryFolder()
        let command = try ChildProcess(
            "/usr/bin/env",
            [
                "LOCKSTEP_MEMORY_LIMIT_BYTES=100000000", ExecutableFolder.path(of: "lockstep"), "store", "--data",
                folder.path, "--bind", host, "--port", "\(port)",
            ])
        _ = try await command.line(within: processTimeout) { $0.contains("accepts Redis clients") }
        let fill = "for i = 1, 500 do redis.call('set', redis.call('incr', 'count'), string.rep('x', 2000)) end"
        while try await !ask(0, "EVAL \"\(fill)\" 0").hasPrefix("-OOM") { try Task.checkCancellation() }
        _ = try await ask(0, "EVAL \"for i = 1, redis.call('get', 'count'), 2 do redis.call('del', i) end\" 0")
        while try await ask(0, "SET a 1") != "+OK" { try await Task.sleep(for: .milliseconds(100)) }
        withExtendedLifetime((command, folder)) {}
    }

    @Test("The store does not fall back to a default if the option of its last start is damaged")
    func damagedOption() async throws {
        let folder = try TemporaryFolder()
        let arguments = ["store", "--data", folder.path, "--bind", host, "--port", "\(port)"]
        let first = try CommandRun.start(arguments + ["--files-history", "4MiB"])
        _ = try await first.line(within: processTimeout) { $0.contains("accepts Redis clients") }
        first.kill()
        first.waitForExit()
        #expect(truncate("\(folder.path)/files-history", 0) == 0)
        let second = try await CommandRun(arguments)
        #expect(second.status != .code(0) && second.text.contains("Give --files-history again"))
        withExtendedLifetime(folder) {}
    }

    @Test("Beyond loopback the store does not start without a password")
    func password() async throws {
        let folder = try TemporaryFolder()
        let run = try await CommandRun("store", "--data", folder.path, "--bind", "0.0.0.0")
        #expect(run.status == .code(78) && run.text.contains("needs a password"))
    }
}
