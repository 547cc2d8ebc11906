@_spi(Services) import LockstepShards
import Testing

@testable import LockstepStore

@Suite("Requests that are split among shards", .timeLimit(.minutes(2)))
struct SplitRequestTests {
    private func transaction(_ commands: String...) -> Request {
        var request = Request(commands.map { $0.split(separator: " ").map { ByteString(String($0)) } })
        request.watched = []
        return request
    }

    /// Rehearses a request that is accepted at 1000 ms. The slot of "b" does so at that time, and the slot of "a" at `lateTime`.
    private func response(to request: Request, after setup: [[ByteString]] = [], lateTime: Int64 = 1020) throws
        -> Response
    {
        let split = try #require(SplitRequest(request, isAtMemoryLimit: false))
        let start = Timestamp(nanoseconds: 1_000_000_000)
        let header = SplitRequest.Header(
            request: request, seed: 0, reading: nil, isNested: true, settings: Settings(), start: start)
        let interpreter = try Interpreter()
        for words in setup { try interpreter.run(words) }
        var reports: SlotBytes = [:]
        for (slot, time) in zip(split.parts.keys.sorted(), [start, Timestamp(nanoseconds: lateTime * 1_000_000)]) {
            interpreter.keys.time = time
            reports[slot] = try interpreter.rehearse(split.parts.filter { $0.key == slot }, header)[slot]
        }
        return try SplitDecision(reports, header, interpreter).response(by: split.rule)
    }

    @Test("Lifetimes begin at one time in all shards, and a request that has waited long for that is repeated")
    func lifetimes() throws {
        var request = transaction("SET b 1 PX 20000", "SET a 1 PX 20000", "PEXPIRETIME a", "PEXPIRETIME b")
        let replies = Array("+OK\r\n+OK\r\n:21000\r\n:21000\r\n".utf8)
        #expect(try response(to: request).replies == replies)
        #expect(try response(to: request, lateTime: 9000).count == 0)
        request.conflicts = 1
        #expect(try response(to: request, lateTime: 9000).count == 0)
        #expect(try response(to: transaction("SET b 1", "SET a 1"), lateTime: 9000).count == 1)
    }

    @Test("A shard rehearses and reports no further slot after the replies have reached their limit")
    func reportsAtLimit() throws {
        let request = Request((0..<100).map { ["GET", ByteString($0)] })
        let interpreter = try Interpreter()
        for key in 0..<100 { try interpreter.run(["SETRANGE", ByteString(key), "10000", "x"]) }
        let header = SplitRequest.Header(
            request: request, seed: 0, reading: nil, isNested: true, settings: Settings(), start: nil)
        let split = try #require(SplitRequest(request, isAtMemoryLimit: false))
        let reports = try interpreter.rehearse(split.parts, header)
        #expect(reports.values.joined().count < 40_000)
    }

    @Test("MSETNX of several shards sets all keys or none, also if it names a key twice")
    func allAbsent() async throws {
        try await withStore(nodes: 1, shards: 4) { store in
            let client = store.clients[0]
            try await client("RPUSH c x")
            #expect(try await client("MSETNX a 1 c 2 b 3") == "0")
            #expect(try await client("MSETNX a 4 b 5 a 6") == "1")
            #expect(try await client("MULTI", "MSETNX a 7 d 8", "RPUSH c y", "EXEC") == "[0, 2]")
            #expect(try await client("MGET a b d") == "[6, 5, nil]")
        }
    }

    @Test("A transaction does not run if a key expires between the times of its shards", arguments: [990, 1010, 1030])
    func expiry(deadline: Int) throws {
        var request = transaction("PERSIST a", "PERSIST b")
        let count = try response(to: request, after: [["SET", "b", "1", "PXAT", ByteString(deadline)]]).count
        #expect(count == (deadline == 1010 ? 0 : 1))
        request.conflicts = 3
        #expect(SplitRequest(request, isAtMemoryLimit: false) == nil)
    }

    @Test("A pipeline with long replies is sent back, so that they reach no log", arguments: [(10, 2), (100_000, 0)])
    func longReplies(bytes: Int, count: Int) throws {
        let pipeline = Request([["GETDEL", "a"], ["GETDEL", "b"]])
        #expect(try response(to: pipeline, after: [["SETRANGE", "a", ByteString(bytes), "x"]]).count == count)
    }

    @Test(
        "A move in a transaction is split if it has its slots to itself, and the other commands run whatever it finds")
    func moveInTransaction() async throws {
        #expect(SplitRequest(transaction("INCR c", "RPOPLPUSH a b"), isAtMemoryLimit: false) != nil)
        #expect(SplitRequest(transaction("RPOPLPUSH a b", "LLEN b"), isAtMemoryLimit: false) == nil)
        try await withStore(nodes: 1, shards: 4) { store in
            let client = store.clients[0]
            try await client("RPUSH a x")
            #expect(try await client("MULTI", "INCR c", "RPOPLPUSH a b", "EXEC") == "[1, x]")
            #expect(try await client("MULTI", "INCR c", "BRPOPLPUSH a b 0", "EXEC") == "[2, nil]")
            #expect(try await client("MULTI", "GET c", "LRANGE b 0 -1", "EXEC") == "[2, [x]]")
        }
    }

    @Test(
        "These commands leave their values in their shards",
        arguments: [
            "DEL a b", "MSET a 1 b 2", "BRPOP a b 0", "BZPOPMIN a b 0", "LMPOP 2 a b LEFT COUNT 2",
            "LMOVE a b LEFT RIGHT",
            "MSETNX a 1 b 2", "SMOVE a b 1", "XREADGROUP GROUP g c STREAMS a b > >",
        ])
    func isSplit(command: String) {
        let words = command.split(separator: " ").map { ByteString(String($0)) }
        #expect(SplitRequest(Request([words]), isAtMemoryLimit: false)?.parts.count == 2)
    }

    @Test("Splitting repeats no long option for each key, and rehearses nothing that the memory limit refuses")
    func hostileSplit() {
        let long = ByteString(String(repeating: "1", count: 2000))
        let commands: [[ByteString]] = [
            ["BLPOP", "a", "b", long], ["LMPOP", "2", "a", "b", long],
            ["XREADGROUP", "GROUP", long, "c", "STREAMS", "a", "b", ">", ">"],
        ]
        for words in commands { #expect(SplitRequest(Request([words]), isAtMemoryLimit: false) == nil) }
        #expect(SplitRequest(Request([["MSET", "a", "1", "b", "2"]]), isAtMemoryLimit: true)?.parts.isEmpty == true)
    }
}
