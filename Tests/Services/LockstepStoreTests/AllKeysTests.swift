import Lockstep
import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepStore

@Suite("Commands for all keys of several shards", .timeLimit(.minutes(2)))
struct AllKeysTests {
    /// Runs `body` while a client moves the only element of a list back and forth between two shards.
    private func whileMoving(in store: TestStore, _ body: () async throws -> Void) async throws {
        let mover = try RedisClient(store.servers[0])
        let moving = Task {
            while !Task.isCancelled { try await mover("LMOVE a b LEFT RIGHT", "LMOVE b a LEFT RIGHT") }
        }
        defer { moving.cancel() }
        try await body()
    }

    @Test("DBSIZE and KEYS see a key that moves between shards exactly once, and FLUSHALL removes it")
    func oneMoment() async throws {
        try await withStore(nodes: 1, shards: 2) { store in
            let client = store.clients[0]
            try await whileMoving(in: store) {
                for _ in 0..<3 {
                    try await client("RPUSH a job")
                    #expect(try await client("DBSIZE") == "1")
                    #expect(try await ["[a]", "[b]"].contains(client("KEYS *")))
                    #expect(try await client("FLUSHALL") == "OK")
                    #expect(try await client("EXISTS a b") == "0")
                }
            }
        }
    }

    @Test("FLUSHDB empties one database of all shards, also with a history, and a bad option changes nothing")
    func oneDatabase() async throws {
        try await withStore(nodes: 1, shards: 2) { store in
            let client = store.clients[0]
            for retention in [Duration.zero, .seconds(60)] {
                try await store.namespaces[0].setRetention(retention)
                try await client("SELECT 1", "SET a 1 EX 100", "SET b 1", "SELECT 0", "SET a 0 EX 100", "SET b 0")
                #expect(try await client("FLUSHDB LATER") == "-ERR syntax error")
                #expect(try await client("EXISTS a b") == "2")
                #expect(try await client("FLUSHDB", "EXISTS a b") == "0")
                #expect(try await client("SELECT 1", "MGET a b") == "[1, 1]")
            }
            #expect(try await client("KEYS \(String(repeating: "a", count: 2000))").contains("Use SCAN"))
        }
    }

    @Test("DBSIZE and KEYS of a quiet store write nothing")
    func readsWriteNothing() async throws {
        try await withStore(nodes: 1, shards: 2) { store in
            func updates() async throws -> [UInt64] {
                var counts: [UInt64] = []
                for index in 0..<2 {
                    counts.append(try await store.namespaces[0].shards.shards.shard(index).group.status().calls)
                }
                return counts
            }
            try await store.clients[0]("SET a 1", "GET a", "SET b 1", "GET b")
            let before = try await updates()
            #expect(try await store.clients[0]("DBSIZE") == "2")
            #expect(try await store.clients[0]("KEYS b") == "[b]")
            #expect(try await updates() == before)
        }
    }
}

@Suite("The moves of a primary's job queue")
struct ListMovesTests {
    private func rewrite(_ lines: String..., queue: String) -> [String] {
        let commands = lines.map { $0.split(separator: " ").map { ByteString(String($0)) } }
        var moves = ListMoves(commands)
        let count = moves.sources["a"] ?? 0
        let elements = queue.map { ByteString(String($0)) }
        var reply = Reply()
        reply.strings(elements.prefix(count))
        reply.strings(elements.suffix(count))
        reply.integer(elements.count)
        moves.learn("a", from: reply.bytes)
        return moves.rewrite().map { $0.joined().map(\.description).joined(separator: " ") }
    }

    @Test("A move becomes a pop and a push of the element that the earlier commands have left at that end")
    func knownElements() {
        #expect(
            rewrite(
                "RPOPLPUSH a b", "", "LREM b 1 9", "LPUSH a 0", "LMOVE a b LEFT RIGHT", "RPOPLPUSH a b",
                queue: "123456789")
                == ["rpop a lpush b 9", "", "LREM b 1 9", "LPUSH a 0", "lpop a rpush b 0", "rpop a lpush b 8"])
        #expect(
            rewrite("LPUSH a x y", "RPOPLPUSH a b", "RPOPLPUSH a b", "RPOPLPUSH a b", queue: "1").dropFirst()
                == ["rpop a lpush b 1", "rpop a lpush b x", "rpop a lpush b y"])
    }

    @Test("A transaction ends before a move whose source may have changed in another way")
    func unknownElements() {
        for command in ["LREM a 1 3", "SELECT 1", "LMOVE a a LEFT RIGHT", "DEL a b"] {
            #expect(rewrite(command, "RPOPLPUSH a b", queue: "123") == [command])
        }
        #expect(rewrite("RENAME b a", "SET c 1", queue: "1").isEmpty)
    }
}
