import Foundation
import LockstepShards
import LockstepTesting
import Synchronization
import Testing

@Replicated(key: String.self)
private distributed actor Debtor {
    @Indexed private var balance = 0
    @Indexed private var risk: Double?

    distributed func add(_ amount: Int) { balance += amount }

    @Keyed(by: "payee")
    distributed func pay(_ amount: Int, to payee: String, failing: Bool) throws {
        withActor(payee) { $0.add(amount) }
        balance -= amount
        if failing { throw Refused() }
    }

    distributed func rate(_ risk: Double?) { self.risk = risk }

    distributed func close() { delete() }
}

/// All keys of one tenant have the same position.
private struct Seat: ShardKey {
    let tenant: String
    let number: Int

    var keyBytes: [UInt8] { Array(tenant.utf8) }
}

/// A value that counts its comparisons.
private struct Counted: Comparable, Codable, Sendable {
    static let comparisons = Atomic(0)

    let number: Int
    /// Counts for `==`, and not for `<`.
    var note = ""

    static func < (one: Self, other: Self) -> Bool {
        comparisons.add(1, ordering: .relaxed)
        return one.number < other.number
    }
}

@Replicated(key: Seat.self)
private distributed actor Booking {
    @Indexed private var price = 0
    @Indexed private var rank: Counted?

    distributed func set(price: Int) { self.price = price }

    distributed func set(rank: Int) { self.rank = Counted(number: rank, note: key.tenant) }
}

@Suite("Indexes and pages", .serialized, .timeLimit(.minutes(2)))
struct IndexTests {
    /// Returns the rows of all pages by balance.
    private func list(
        _ debtors: Debtor.Sharded, in range: (any RangeExpression<Int>)? = nil, order: SortOrder = .forward,
        limit: Int = 7
    ) async throws -> [(key: String, value: Int)] {
        var rows: [(key: String, value: Int)] = []
        var cursor: PageCursor?
        repeat {
            let page = try await debtors.page(by: \.balance, in: range, order: order, after: cursor, limit: limit)
            #expect(page.rows.count == limit || page.next == nil)
            rows += page.rows
            cursor = try JSONDecoder().decode(PageCursor?.self, from: JSONEncoder().encode(page.next))
        } while cursor != nil
        return rows
    }

    private func check(_ debtors: Debtor.Sharded, against model: [String: Int]) async throws {
        let rows = try await list(debtors)
        #expect(rows.map(\.value) == model.values.sorted())
        #expect(Dictionary(rows.map { ($0.key, $0.value) }) { _, _ in .max } == model)
    }

    @Test("Pages list each actor of a range once, in both directions, on a member and in a client")
    func ranges() async throws {
        try await withTestCluster(of: 1) { cluster in
            let debtors = try await cluster["a"].host("debtors", shards: 3) { Debtor(actorSystem: $0) }
            let values = (0..<60).map { $0 % 20 - 10 }.filter { $0 != 0 }
            for (number, value) in values.enumerated() { try await debtors["k\(number)"].add(value) }
            let client = try await cluster["a"].connectClient()
            let remote = try await client.shards(Debtor.self, "debtors")
            let ranges: [any RangeExpression<Int>] = [..<0, ...3, 3..., -2..<5, -2...5, 4..<4, 100...]
            for range in ranges {
                let rows = try await list(debtors, in: range)
                #expect(rows.map(\.value) == values.filter { range.contains($0) }.sorted())
                #expect(Set(rows.map(\.key)).count == rows.count)
                #expect(
                    try await list(remote, in: range, order: .reverse, limit: 2).map(\.key)
                        == rows.reversed().map(\.key))
            }
            await client.close()
        }
    }

    @Test("An index follows rollbacks, deletions, payments between shards, a resize, a new replica and a restart")
    func followsTheActors() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let group = try await cluster.host("debtors", shards: 2) { Debtor(actorSystem: $0) }
            var model: [String: Int] = [:]
            func change(round: Int) async throws {
                let debtors = try group["a"]
                for number in 0..<40 {
                    let one = "k\((number * 7 + round) % 30)"
                    let other = "k\(30 + number % 11)"
                    switch number % 5 {
                    case 0:
                        try await debtors[one].close()
                        model[one] = nil
                    case 1:
                        await #expect(throws: Refused()) { try await debtors[one].pay(9, to: other, failing: true) }
                    default:
                        try await debtors[one].pay(number, to: other, failing: false)
                        model[one, default: 0] -= number
                        model[other, default: 0] += number
                    }
                }
                // A query of each key waits for its loan.
                for key in model.keys { try await debtors[key].add(0) }
            }
            try await change(round: 0)
            try await check(group["b"], against: model)
            let resized = Shared(false)
            let reader = Task { [debtors = try group["b"], model] in
                repeat { try await check(debtors, against: model) } while !resized.withLock({ $0 })
            }
            try await cluster.resize(group, to: 5)
            resized.withLock { $0 = true }
            try await reader.value
            try await cluster.crash(["c"])
            try await change(round: 1)
            try await cluster.start(["c"])
            try await check(group["c"], against: model)
            try await group["a"].shards.shard(0).group.takeSnapshot()
            try await change(round: 2)
            try await cluster.restart()
            for name in cluster.names { try await check(group[name], against: model) }
        }
    }

    @Test("An actor is not listed while its value is nil or NaN")
    func unlisted() async throws {
        try await withTestCluster(of: 1) { cluster in
            let debtors = try await cluster["a"].host("debtors") { Debtor(actorSystem: $0) }
            for key in ["a", "b", "c"] { try await debtors[key].rate(0.5) }
            try await debtors["a"].rate(nil)
            try await debtors["b"].rate(.nan)
            #expect(try await debtors.page(by: \.risk, limit: 5).rows.map(\.key) == ["c"])
            try await debtors["b"].rate(0.25)
            #expect(try await debtors.page(by: \.risk, limit: 5).rows.map(\.key) == ["b", "c"])
        }
    }

    @Test("Actors with one position and one value are each listed once", arguments: [SortOrder.forward, .reverse])
    func sharedPosition(order: SortOrder) async throws {
        try await withTestCluster(of: 1) { cluster in
            let bookings = try await cluster["a"].host("bookings") { Booking(actorSystem: $0) }
            for number in 0..<10 { try await bookings[Seat(tenant: "t", number: number)].set(price: 5) }
            try await bookings[Seat(tenant: "t", number: 4)].set(price: 6)
            var numbers: [Int] = []
            var cursor: PageCursor?
            repeat {
                let page = try await bookings.page(by: \.price, in: ...5, order: order, after: cursor, limit: 2)
                numbers += page.rows.map(\.key.number)
                cursor = page.next
            } while cursor != nil
            #expect(numbers.sorted() == [0, 1, 2, 3, 5, 6, 7, 8, 9])
        }
    }

    @Test("A page among thousands of actors compares only a few hundred values")
    func cost() async throws {
        try await withTestCluster(of: 1) { cluster in
            let bookings = try await cluster["a"].host("bookings") { Booking(actorSystem: $0) }
            for number in 0..<3000 {
                _ = try await bookings[Seat(tenant: "\(number)", number: 0)].pipeline.set(rank: number)
            }
            while try await bookings.count < 3000 { try await Task.yieldUnlessCancelled() }
            let before = Counted.comparisons.load(ordering: .relaxed)
            let page = try await bookings.page(by: \.rank, in: Counted(number: 2000)..., limit: 20)
            #expect(page.rows.map(\.value.number) == Array(2000..<2020))
            #expect(Counted.comparisons.load(ordering: .relaxed) - before < 300)
        }
    }

    @Test("Values that differ, although neither is less, are each listed once")
    func equivalentValues() async throws {
        try await withTestCluster(of: 1) { cluster in
            let bookings = try await cluster["a"].host("bookings") { Booking(actorSystem: $0) }
            let seats = (0..<50).map { Seat(tenant: "\($0)", number: 0) }
            for seat in seats { try await bookings[seat].set(rank: 1) }
            for seat in seats.dropFirst(20) { try await bookings[seat].set(rank: 2) }
            let page = try await bookings.page(by: \.rank, in: ...Counted(number: 1), limit: 50)
            #expect(page.rows.count == 20 && Set(page.rows.map(\.key)) == Set(seats.prefix(20)))
        }
    }

    @Test("A wrong limit and the cursor of another index are refused")
    func badInput() async throws {
        try await withTestCluster(of: 1) { cluster in
            let debtors = try await cluster["a"].host("debtors") { Debtor(actorSystem: $0) }
            for key in ["a", "b"] { try await debtors[key].add(1) }
            for limit in [0, -1, 10_001, .max] {
                #expect(await code { _ = try await debtors.page(by: \.balance, limit: limit) } == .invalid)
            }
            let cursor = try #require(try await debtors.page(by: \.balance, limit: 1).next)
            #expect(await code { _ = try await debtors.page(by: \.risk, after: cursor, limit: 1) } == .invalid)
        }
    }
}
