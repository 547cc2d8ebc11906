import Foundation
import Lockstep
import LockstepTesting
import NIOCore
import Testing

@testable import LockstepRedis
@testable import LockstepStore

func text(of path: String) throws -> String {
    try String(
        contentsOf: URL(fileURLWithPath: #filePath).deletingLastPathComponent().appending(path: path), encoding: .utf8)
}

/// The commands of `commands.txt`, each with its reply.
private func session() throws -> [(words: [String], reply: String)] {
    try text(of: "commands.txt").split(separator: "\n").dropFirst().map { line in
        let parts = line.components(separatedBy: " => ")
        return (parts[0].components(separatedBy: " "), parts[1])
    }
}

@Suite("The commands of the store", .timeLimit(.minutes(3)))
struct CommandTests {
    /// Options with which each replica is often rebuilt from its own snapshot, and compared with the others after each update.
    private var strict: GroupOptions {
        var options = GroupOptions()
        options.restoresOneIn = 5
        options.auditInterval = 1
        return options
    }

    @Test("Each command gives Valkey's reply, with any number of shards and across snapshots", arguments: [1, 5])
    func replies(shards: Int) async throws {
        try await withCluster(of: 2) { nodes in
            try await TestStore.run(on: nodes, shards: shards, options: strict) { store in
                for (index, (words, expected)) in try session().enumerated() {
                    let reply = try await store.clients[index % 2].replies(to: [words])[0]
                    // With several shards, a scan ends its first step at the end of the first shard.
                    let isCompared = expected != "*" && (shards == 1 || words[0] != "SCAN")
                    #expect(isCompared ? reply == expected : !reply.hasPrefix("-"), "\(words): \(reply)")
                }
            }
        }
    }

    @Test("The session of the tests has each command of the shards, and the documents have each command")
    func coverage() throws {
        let used = Set(try session().map { $0.words[0].lowercased() })
        let document = try text(of: "../../../docs/store/commands.md")
        #expect(Command.all.filter { !$0.flags.contains(.atNode) && !used.contains($0.name) }.map(\.name) == ["watch"])
        let names = NodeCommands.known.map(\.name) + NodeCommands.absent
        #expect(names.filter { !document.contains("`\($0.uppercased())`") } == [])
    }

    @Test("No argument ends a node, or makes the replicas differ", arguments: 0..<4 as Range<UInt64>)
    func hostileArguments(seed: UInt64) async throws {
        let numbers: [Int] =
            [
                Int.min, .min + 1, -(1 << 62), -(1 << 32), -2, -1, 0, 1, 2, 63, 64, 1 << 31, 1 << 53, 1 << 62, .max - 1,
                .max,
            ]
        let extremes: [String] =
            numbers.map { "\($0)" } + [
                "", "-", "+", "(", "[", "*", "$", ">", "#", "nan", "inf", "-inf", "1e308", "-1e308", "5e-324", "-0",
                "0-0", "(0-0", "1-",
                "\(UInt64.max)", "\(UInt64.max)-\(UInt64.max)", "\(UInt64.max)-*", "#\(Int.max)", "i64", "u63", "i1",
                "[a-", "\\", "a*->",
                "180", "-85.05112878",
            ]
        let valid = try session().map(\.words).filter { !$0[0].hasPrefix("FLUSH") }
        let pool = Array(valid.joined())
        var random = SeededRandom(seed: seed)
        try await withCluster(of: 2) { nodes in
            try await TestStore.run(on: nodes) { store throws in
                for _ in 0..<25 {
                    let commands = valid.map { words in
                        var words = words
                        for _ in 0..<Int.random(in: 0...2, using: &random) where words.count > 1 {
                            let word =
                                (Int.random(in: 0..<4, using: &random) == 0 ? pool : extremes).randomElement(
                                    using: &random) ?? ""
                            let replacement =
                                [[word], [word], [word], [word], [], [word, word]].randomElement(using: &random) ?? []
                            let place = Int.random(in: 1..<words.count, using: &random)
                            words.replaceSubrange(place...place, with: replacement)
                        }
                        return words
                    }
                    // Inside a transaction no command blocks. A command that is refused at once would abort the transaction.
                    var table = CommandTable(Command.all)
                    let queued = commands.filter { (try? table.command(of: $0.map { ByteString($0) })) != nil }
                    var transactions = [queued]
                    while let next = transactions.popLast() {
                        let reply = try await store.clients[0].replies(to: [["MULTI"]] + next + [["EXEC"]]).last ?? ""
                        if reply.hasPrefix("[") { continue }
                        // A command that meets a limit undoes its transaction, so the other commands run again in two halves.
                        try #require(reply.contains("EXECABORT Transaction discarded because of: "))
                        let half = next.count / 2
                        if half > 0 { transactions += [Array(next[half...]), Array(next[..<half])] }
                    }
                }
                #expect(try await store.replicasAgree())
            }
        }
    }
}

@Suite("The parser of the Redis protocol")
struct ParserTests {
    /// Returns the commands in some bytes that arrive in pieces, and the error that ends them.
    private func parse(_ bytes: [UInt8], pieces size: Int, takesGets: Bool = false) -> [String] {
        var parser = CommandParser()
        var input = ByteBuffer()
        var results = [String]()
        do {
            for start in stride(from: 0, to: bytes.count, by: size) {
                input.writeBytes(bytes[start...].prefix(size))
                while true {
                    parser.takeGets(from: &input) { key in
                        if takesGets { results.append("\(["GET", key.description])") }
                        return takesGets
                    }
                    guard let words = try parser.next(from: &input) else { break }
                    results.append("\(words.map(\.description))")
                }
            }
        } catch {
            results.append(error.text)
        }
        return results
    }

    @Test(
        "Arrays and typed lines are read as in Valkey",
        arguments: [
            ("*0\r\n*-1\r\n\r\n*2\r\n$3\r\nGET\r\n$0\r\n\r\n", #"["GET", ""]"#),
            (#"set "a b\x41\n" 'c\'' d"# + "\n", #"["set", "a bA\n", "c\'", "d"]"#),
            ("get \"a\"b\r\n", "ERR Protocol error: unbalanced quotes in request"),
            ("*x\r\n", "ERR Protocol error: invalid multibulk length"),
            ("*1\r\n$-1\r\n", "ERR Protocol error: invalid bulk length"),
            ("*1\r\n$999999999\r\n", "ERR Protocol error: invalid bulk length"),
        ])
    func forms(input: String, expected: String) { #expect(parse(Array(input.utf8), pieces: 1) == [expected]) }

    @Test("A flood of empty commands ends the connection", arguments: ["\n", "*0\r\n"])
    func flood(command: String) {
        let bytes = Array(String(repeating: command, count: 5000).utf8)
        #expect(parse(bytes, pieces: bytes.count) == ["ERR Protocol error: too many empty commands"])
    }

    @Test("Damaged input gives the same commands and errors however it is split")
    func fuzzing() throws {
        let samples = try session().map { RedisClient.bytes(of: $0.words) } + [Array("set \"a\\x4\" 'b'\r\n".utf8)]
        let get = RedisClient.bytes(of: ["GET", "key"])
        var random = SeededRandom(seed: 1)
        for _ in 0..<10_000 {
            var bytes = get + (0..<3).flatMap { _ in samples.randomElement(using: &random) ?? [] }
            for _ in 0..<Int.random(in: 0...3, using: &random) {
                let place = Int.random(in: bytes.indices, using: &random)
                let byte =
                    Array("*$-\r\n09\"'\\ \0".utf8 + [.random(in: 0...255, using: &random)]).randomElement(
                        using: &random) ?? 0
                bytes.replaceSubrange(
                    place...place,
                    with: repeatElement(byte, count: [0, 1, 1, 2, 20].randomElement(using: &random) ?? 0))
            }
            #expect(
                parse(bytes, pieces: .random(in: 1...9, using: &random))
                    == parse(bytes, pieces: bytes.count, takesGets: true),
                "\(bytes)")
        }
    }
}
