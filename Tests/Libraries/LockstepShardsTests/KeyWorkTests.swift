@_spi(Services) import LockstepShards
import LockstepTesting
import Testing

/// A table of seats, whose keyed methods leave timers, calls and changes.
@Replicated
distributed actor SeatTable {
    typealias Change = String

    private var expiries = KeyedMap<String, EffectID>()
    private var owed = KeyedMap<String, Int>()
    @PerShard private var charges: [EffectID: String] = [:]

    @Keyed(by: "seats")
    distributed func hold(_ seats: [String], for seconds: Int) {
        for seat in seats {
            expiries[seat] = timer(seat, after: .seconds(seconds)).free(seat)
            withOwner(seat) { publish("\(seat) is held") }
        }
        publish("\(seats.count) seats")
    }

    @Keyed(by: "seat") distributed func free(_ seat: String) { expiries[seat] = nil }

    @Keyed(by: "seat") distributed func stop(_ name: String, naming seat: String) -> Bool { cancelTimer(name) }

    @Keyed(by: "seats")
    distributed func charge(_ amount: Int, for seats: [String]) {
        for seat in seats {
            charges[call(Till.Handle(named: "till")).charge(amount, for: seat)] = seat
            owed[seat] = amount
        }
    }

    func effectFailed(_ failure: EffectFailure) {
        if let seat = charges.removeValue(forKey: failure.id) { owed[seat] = nil }
    }

    @Keyed(by: "seats") distributed func session(at seats: [String]) -> SessionKey? { context.client }

    @Keyed(by: "seat") @Query distributed func expiry(of seat: String) -> EffectID? { expiries[seat] }

    @Query distributed func debts() -> Int { owed.count }
}

@Suite("The work of keyed methods", .timeLimit(.minutes(2)))
struct KeyWorkTests {
    private let seats = (0..<20).map { "seat-\($0)" }

    private func host(on cluster: TestCluster, shards: Int = 2) async throws -> SeatTable.Sharded {
        try await cluster["a"].hostChecked("seats", shards: shards, placement: .everyone, options: GroupOptions()) {
            SeatTable(actorSystem: $0)
        }
    }

    @Test("A timer that was cancelled after a resize does not fire")
    func cancelling() async throws {
        try await withTestCluster(of: 1) { cluster in
            let table = try await host(on: cluster)
            try await table.hold(seats, for: 600)
            try await table.shards.resize(to: 4)
            for seat in seats[1...] { try await table.hold([seat], for: 3600) }
            try await cluster.advanceClock(by: .seconds(700))
            for seat in seats { #expect(try await (table.expiry(of: seat) == nil) == (seat == seats[0])) }
        }
    }

    @Test("A method cancels only the timers of the keys that it names, wherever the keys are", arguments: [1, 2])
    func foreignTimer(shards: Int) async throws {
        try await withTestCluster(of: 1) { cluster in
            let table = try await host(on: cluster, shards: shards)
            try await table.hold(["a"], for: 600)
            #expect(try await !table.stop("a", naming: "b"))
            #expect(try await table.stop("a", naming: "a"))
        }
    }

    @Test("A handler undoes a step of keys that have moved since, and the calls of each key keep their order")
    func compensation() async throws {
        try await withTestCluster(of: 1) { cluster in
            let table = try await host(on: cluster)
            for seat in seats {
                try await table.charge(1, for: [seat])
                try await table.charge(2, for: [seat, "a"])
                try await table.charge(3, for: [seat])
                try await table.charge(101, for: [seat, "a"])
            }
            try await table.shards.resize(to: 3)
            let till = try await cluster["a"].host("till") { Till(actorSystem: $0) }
            try await waitUntil { try await table.all.debts().reduce(0, +) == 0 }
            for seat in seats { #expect(try await till.charges()[seat] == [1, 2, 3]) }
        }
    }

    @Test("A change belongs to all keys of its method, or to the key of `withOwner`")
    func publishing() async throws {
        try await withTestCluster(of: 1) { cluster in
            let table = try await host(on: cluster)
            for seat in ["a", "b"] {
                let changes = try await table.shards.changes(of: seat)
                try await table.hold(["a", "b"], for: 600)
                #expect(
                    try await changes.prefix(2).reduce(into: []) { $0.append($1.value) } == [
                        "\(seat) is held", "2 seats",
                    ])
            }
        }
    }

    @Test("A method with keys in two shards sees its client")
    func client() async throws {
        try await withTestCluster(of: 1) { cluster in
            let own = try await host(on: cluster)
            let table = try await cluster["a"].connectClient().shards(SeatTable.self, "seats")
            let session = try #require(try await table.session(at: ["b"]))
            #expect(try await table.session(at: ["a", "b"]) == session)
            #expect(try await own.session(at: ["a", "b"]) == nil)
        }
    }
}
