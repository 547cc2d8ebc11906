import Lockstep
import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepStore

@Suite("Long lists and streams, which have pages", .timeLimit(.minutes(2)))
struct PagedTests {
    /// Returns a string of which a few fill a page.
    private static func element(_ number: Int) -> String { "\(number)." + String(repeating: "x", count: 20_000) }

    private static func numbers(in reply: String) -> [Int] {
        reply.split { "[], ".contains($0) }.compactMap { $0.contains(".") ? Int($0.prefix { $0 != "." }) : nil }
    }

    @Test("Random commands leave the elements that they leave in an array", arguments: [1, 2] as [UInt64])
    func list(seed: UInt64) async throws {
        try await withStore(nodes: 1) { store in
            let client = store.clients[0]
            var random = SeededRandom(seed: seed)
            var model = Array(0..<60)
            _ = try await client.replies(to: [["RPUSH", "a"] + model.map(Self.element)])
            for step in 0..<150 {
                let number = random.pick(0...15)
                let index = random.pick(0...model.count - 1)
                let count = random.pick(1...12)
                let words: [String]
                switch model.count < 30 ? random.pick(0...1) : random.pick(0...8) {
                case 0:
                    words = ["LPUSH", "a"] + repeatElement(Self.element(number), count: count)
                    model = repeatElement(number, count: count) + model
                case 1:
                    words = ["RPUSH", "a"] + (0..<count).map(Self.element)
                    model += 0..<count
                case 2:
                    words = ["LPOP", "a", "\(count)"]
                    model.removeFirst(count)
                case 3:
                    words = ["LTRIM", "a", "\(count / 2)", "\(-1 - count)"]
                    model = Array(model.dropFirst(count / 2).dropLast(count))
                case 4:
                    words = ["LSET", "a", "\(index)", Self.element(number)]
                    model[index] = number
                case 5...6:
                    words = ["LINSERT", "a", "AFTER", Self.element(model[index]), Self.element(number)]
                    model.insert(number, at: try #require(model.firstIndex(of: model[index])) + 1)
                case 7 where model.count { $0 != number } > 0:
                    words = ["LREM", "a", "0", Self.element(number)]
                    model.removeAll { $0 == number }
                default:
                    words = ["LMOVE", "a", "a", "RIGHT", "LEFT"]
                    model.insert(model.removeLast(), at: 0)
                }
                let probe = random.pick(0...model.count - 1)
                let replies = try await client.replies(to: [words, ["LLEN", "a"], ["LINDEX", "a", "\(probe)"]])
                try #require(
                    replies[1] == "\(model.count)" && Self.numbers(in: replies[2]) == [model[probe]], "step \(step)")
            }
            #expect(try await Self.numbers(in: client("LRANGE a 0 -1")) == model)
        }
    }

    @Test("A long stream is read, trimmed and thinned across its pages")
    func stream() async throws {
        try await withStore(nodes: 1) { store in
            let client = store.clients[0]
            _ = try await client.replies(to: (1...40).map { ["XADD", "s", "\($0)-1", "f", Self.element($0)] })
            #expect(try await client("XDEL s 1-1 13-1 14-1 15-1 16-1 17-1 18-1 19-1 20-1 40-1 20-2") == "10")
            #expect(try await client("XTRIM s MINID 11") == "9")
            #expect(try await Self.numbers(in: client("XRANGE s 12 22")) == [12, 21, 22])
            #expect(try await Self.numbers(in: client("XREVRANGE s + - COUNT 12")) == Array((28...39).reversed()))
            #expect(
                try await Self.numbers(in: client("XGROUP CREATE s g 24-1", "XREADGROUP GROUP g c COUNT 6 STREAMS s >"))
                    == Array(25...30))
            #expect(try await Self.numbers(in: client("XCLAIM s g other 0 27-1")) == [27])
            #expect(try await client("XLEN s") == "21")
        }
    }

    @Test("The pages of a list follow its key to another name, database and shard, and end with it")
    func wholeValues() async throws {
        try await withStore(nodes: 1, shards: 2) { store in
            let client = store.clients[0]
            let all = Array(0..<24)
            _ = try await client.replies(to: [["RPUSH", "a"] + all.map(Self.element)])
            try await client("EXPIRE a 1000", "RENAME a b", "COPY b c", "COPY b c REPLACE", "COPY b b DB 1", "MOVE c 2")
            try await store.namespaces[0].resize(toShards: 3)
            var exported: [Int] = []
            try await store.namespaces[0].export { exported += $0.map(\.value.count) }
            #expect(exported == [24, 24, 24])
            #expect(try await client("SELECT 0", "FLUSHDB") == "OK")
            #expect(try await Self.numbers(in: client("SELECT 1", "LRANGE b 0 -1")) == all)
            #expect(try await client("MULTI", "LPOP b 20", "SETRANGE big 200000000 x", "EXEC").hasPrefix("-"))
            #expect(try await Self.numbers(in: client("LRANGE b 0 -1")) == all)
            #expect(try await client("SET b short", "SELECT 2", "SORT c ALPHA STORE d") == "24")
            #expect(try await client("FLUSHALL") == "OK")
        }
    }
}
