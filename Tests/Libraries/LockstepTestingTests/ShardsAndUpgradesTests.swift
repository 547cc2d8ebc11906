@_spi(Services) import LockstepShards
import LockstepTesting
import Synchronization
import Testing

enum FirstRelease {
    @Replicated
    distributed actor Ledger {
        private var euros = KeyedMap<Int, Int>()

        @Keyed(by: "account") @discardableResult
        distributed func addEuro(to account: Int) -> Int {
            euros[account, default: 0] += 1
            return euros[account, default: 0]
        }
    }
}

enum SecondRelease {
    @Replicated(level: 2)
    distributed actor Ledger {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }, down: { $0 / 100 })
        private var cents = KeyedMap<Int, Int>()

        @Keyed(by: "account") @discardableResult
        distributed func addEuro(to account: Int) -> Int {
            cents[account, default: 0] += 100
            return cents[account, default: 0] / 100
        }

        @Keyed(by: "account") @Since(2)
        distributed func addCent(to account: Int) -> Int {
            cents[account, default: 0] += 1
            return cents[account, default: 0]
        }
    }
}

enum IncompatibleRelease {
    @Replicated(level: 2)
    distributed actor Ledger {
        private var euros = KeyedMap<Int, String>()
    }
}

@Replicated
distributed actor Reminders {
    typealias Effect = Int

    @Keyed(by: "account")
    distributed func remindInAnHour(_ account: Int) { _ = timer(after: .seconds(3600)).remind(account) }

    @Keyed(by: "account")
    distributed func remind(_ account: Int) { _ = perform(account) }
}

@Suite("Shards and upgrades in a test cluster", .timeLimit(.minutes(2)))
struct ShardsAndUpgradesTests {
    private let accounts = 0..<12

    @Test(
        "A node that was down during the hosting and a resize has all shards after its start", arguments: [false, true])
    func lateNode(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            try await cluster["c"].leave()
            let ledger = try await cluster.host("ledger", shards: 2) { FirstRelease.Ledger(actorSystem: $0) }
            for account in accounts { try await ledger["a"].addEuro(to: account) }
            try await cluster.resize(ledger, to: 4)
            try await cluster.start(["c"])
            #expect(try await cluster["c"].report().groups.count { $0.name.hasPrefix("ledger/") } == 4)
            try await cluster.crash(["a"])
            for account in accounts { #expect(try await ledger["c"].addEuro(to: account) == 2) }
            try await cluster.restart()
            for account in accounts { #expect(try await ledger["a"].addEuro(to: account) == (durable ? 3 : 1)) }
            #expect(try await ledger["b"].shards.count == (durable ? 4 : 2))
        }
    }

    @Test("An advance of the clock runs the timers and the effects of all shards")
    func effects() async throws {
        try await withTestCluster(of: 3) { cluster in
            let reminded = Mutex<Set<Int>>([])
            let reminders = try await cluster.host(
                "reminders", shards: 3, performing: { account, _ in reminded.withLock { _ = $0.insert(account) } },
                { Reminders(actorSystem: $0) })
            for account in accounts { try await reminders["a"].remindInAnHour(account) }
            try await cluster.advanceClock(by: .seconds(3600))
            #expect(reminded.withLock { $0 } == Set(accounts))
        }
    }

    @Test("An upgrade of shards runs both releases side by side, and migrates the entries", arguments: [false, true])
    func shardedUpgrade(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let old = try await cluster.host("ledger", shards: 2) { FirstRelease.Ledger(actorSystem: $0) }
            var upgraded: [String] = []
            let new = try await cluster.upgrade(old) {
                SecondRelease.Ledger(actorSystem: $0)
            } afterEach: { node, new in
                upgraded.append(node)
                for account in accounts { try await new[node].addEuro(to: account) }
                guard node == "a" else { return }
                try await cluster.resize(old, to: 3)
                for account in accounts { try await old["b"].addEuro(to: account) }
            }
            #expect(upgraded == cluster.names)
            #expect(throws: TestClusterError.self) { try old["a"] }
            for account in accounts { #expect(try await new["a"].addCent(to: account) == 401) }
            try await cluster.restart()
            #expect(try await new["b"].addCent(to: 0) == (durable ? 402 : 1))
        }
    }

    @Test("A group keeps its state through a refused upgrade and a valid upgrade", arguments: [(3, false), (1, true)])
    func plainUpgrade(count: Int, durable: Bool) async throws {
        try await withTestCluster(of: count, durable: durable) { cluster in
            let old = try await cluster.host("ledger") { FirstRelease.Ledger(actorSystem: $0) }
            try await old["a"].addEuro(to: 0)
            let refusal = await #expect(throws: LockstepError.self) {
                try await cluster.upgrade(old) { IncompatibleRelease.Ledger(actorSystem: $0) }
            }
            #expect(refusal?.code == .schemaMismatch)
            try await old["a"].addEuro(to: 0)
            let new = try await cluster.upgrade(old) { SecondRelease.Ledger(actorSystem: $0) }
            #expect(try await new["a"].addCent(to: 0) == 201)
        }
    }

    @Test("An upgrade that would lose the majority is refused", arguments: [(1, []), (3, ["c"])])
    func tooFewNodes(count: Int, down: [String]) async throws {
        try await withTestCluster(of: count) { cluster in
            let old = try await cluster.host("ledger") { FirstRelease.Ledger(actorSystem: $0) }
            try await cluster.crash(down)
            await #expect(throws: TestClusterError.self) {
                try await cluster.upgrade(old) { SecondRelease.Ledger(actorSystem: $0) }
            }
        }
    }
}
