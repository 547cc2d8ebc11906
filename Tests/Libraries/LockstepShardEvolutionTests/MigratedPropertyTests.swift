import Lockstep
import LockstepTesting
import Testing

private enum Euros {
    @Replicated distributed actor Till {
        private var euros = 0
        private var owner = "Ada Lovelace"

        distributed func add(euros amount: Int) -> Int {
            euros += amount
            return euros
        }
    }
}

private enum Cents {
    @Replicated(level: 2) distributed actor Till {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }) private var cents = 0
        private var owner = "Ada Lovelace"

        distributed func add(euros amount: Int) -> Int {
            cents += amount * 100
            return cents / 100
        }
    }
}

/// A release whose two kinds of migrations depend on each other's results.
private enum Entries {
    @Replicated(level: 4) distributed actor Till {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 })
        @Migrated(from: "cents", at: 4, up: { (cents: Int) in [cents] })
        private var entries: [Int] = []
        private var summary = ""

        @Migration(to: 3)
        private static func summarize(_ state: inout SavedState) throws {
            let cents = try state.read("cents", as: Int.self)
            try state.write("\(cents.map(String.init) ?? "no") cents", named: "summary")
        }

        distributed func add(euros amount: Int) -> Int {
            entries.append(amount * 100)
            return entries.reduce(0, +) / 100
        }

        @Since(4) @Query distributed func firstSummary() -> String { summary }
    }
}

private enum WithWrongName {
    @Replicated(level: 2) distributed actor Till {
        @Migrated(from: "euro", at: 2, up: { (euros: Int) in euros * 100 }) private var cents = 0
        private var owner = ""

        distributed func add(euros amount: Int) -> Int { 0 }
    }
}

/// A function that drops a property must not hide the mistake.
private enum WithWrongNameAndFunction {
    @Replicated(level: 2) distributed actor Till {
        @Migrated(from: "euro", at: 2, up: { (euros: Int) in euros * 100 }) private var cents = 0

        @Migration(to: 2) private static func dropOwner(_ state: inout SavedState) {}

        distributed func add(euros amount: Int) -> Int { 0 }
    }
}

private enum WithWrongType {
    @Replicated(level: 2) distributed actor Till {
        @Migrated(from: "euros", at: 2, up: { (euros: String) in euros.count }) private var cents = 0
        private var owner = ""

        distributed func add(euros amount: Int) -> Int { 0 }
    }
}

private enum WithWrongLevel {
    @Replicated(level: 3) distributed actor Till {
        @Migrated(from: "euros", at: 3, up: { (euros: Int) in euros * 100 }) private var cents = 0
        private var owner = ""

        distributed func add(euros amount: Int) -> Int { 0 }
    }
}

@Suite("A migrated property of an actor without a key", .timeLimit(.minutes(2)))
struct MigratedPropertyTests {
    @Test("The property keeps its value through a rolling upgrade with updates", arguments: [false, true])
    func rollingUpgrade(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let old = try await cluster.host("till") { Euros.Till(actorSystem: $0) }
            #expect(try await old["a"].add(euros: 5) == 5)
            let new = try await cluster.upgrade(old) {
                Cents.Till(actorSystem: $0)
            } afterEach: { node, new in
                _ = try await new[node].add(euros: 1)
            }
            for name in cluster.names { #expect(try await new[name].add(euros: 0) == 8) }
        }
    }

    @Test("The migrations of properties and of functions run in the order of their levels")
    func order() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let old = try await cluster.host("till") { Euros.Till(actorSystem: $0) }
            _ = try await old["a"].add(euros: 5)
            let new = try await cluster.upgrade(old) { Entries.Till(actorSystem: $0) }
            #expect(try await new["a"].add(euros: 1) == 6)
            #expect(try await new["a"].firstSummary() == "500 cents")
        }
    }

    @Test("A release is refused if its migration has the wrong name, type or level", arguments: [false, true])
    func mistakes(durable: Bool) async throws {
        func refusal(_ upgrade: () async throws -> Void) async -> String {
            let error = await #expect(throws: LockstepError.self) { try await upgrade() }
            #expect(error?.code == .schemaMismatch)
            return error?.message ?? ""
        }
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let old = try await cluster.host("till") { Euros.Till(actorSystem: $0) }
            _ = try await old["a"].add(euros: 5)
            let name = await refusal { _ = try await cluster.upgrade(old) { WithWrongName.Till(actorSystem: $0) } }
            #expect(name.contains("so a value would be lost"))
            let hidden = await refusal {
                _ = try await cluster.upgrade(old) { WithWrongNameAndFunction.Till(actorSystem: $0) }
            }
            #expect(hidden.contains("names \"euro\""))
            let type = await refusal { _ = try await cluster.upgrade(old) { WithWrongType.Till(actorSystem: $0) } }
            #expect(type.contains("euros"))
            let new = try await cluster.upgrade(old) { Cents.Till(actorSystem: $0) }
            let level = await refusal { _ = try await cluster.upgrade(new) { WithWrongLevel.Till(actorSystem: $0) } }
            #expect(level.contains("the level of the first release that has the new name"))
            #expect(try await new["a"].add(euros: 0) == 5)
        }
    }
}
