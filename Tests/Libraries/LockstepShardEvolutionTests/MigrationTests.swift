import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepShards

private typealias Release = (Node, _ shards: Int, GroupOptions) async throws -> any ShardedHandle

private func release<Replica: ReplicatedActor>(_ make: @escaping @Sendable (LockstepSystem) -> Replica) -> Release
where Replica.Sharded: ShardedHandle<Replica>, Replica.Effect == Never {
    { node, shards, options in
        var options = options
        options.build = UInt64(Replica.schema.level)
        return try await node.host("ledger", shards: shards, options: options, make)
    }
}

private var inEuros: Release { release { InEuros.Ledger(actorSystem: $0) } }
private var inCents: Release { release { InCents.Ledger(actorSystem: $0) } }
private var inMills: Release { release { InMills.Ledger(actorSystem: $0) } }

/// The members of a ledger, and the balances that the answered transfers give.
private final class Members {
    private let cluster: TestCluster
    private let shards: Int
    private let options: GroupOptions
    private let accounts = (0..<12).map { "account-\($0)" }
    private var rounds = 0
    private(set) var handles: [String: any ShardedHandle] = [:]

    init(of cluster: TestCluster, shards: Int, isDurable: Bool = true, running first: Release) async throws {
        self.cluster = cluster
        self.shards = shards
        options = GroupOptions(durability: isDurable ? .everyMember : .inMemory)
        try await host(first, on: cluster.names)
    }

    subscript(name: String) -> any LedgerCalls {
        get throws { try #require(handles[name] as? any LedgerCalls) }
    }

    func host(_ release: Release, on members: [String]) async throws {
        for name in members { handles[name] = try await release(cluster[name], shards, options) }
        for name in members { try await waitUntilReady(name) }
    }

    func waitUntilReady(_ name: String) async throws {
        while try await cluster[name].report().notReady != nil { try await Task.sleep(for: .milliseconds(20)) }
    }

    func restart(_ name: String, in release: Release) async throws {
        try await cluster[name].leave()
        try await cluster.start([name])
        try await host(release, on: [name])
    }

    func restartAll(in release: Release) async throws {
        for name in cluster.names { try await cluster[name].leave() }
        try await cluster.restart()
        try await host(release, on: cluster.names)
    }

    /// Keeps "a" silent until the other members have gone on without it and `body` has run.
    func pauseFirst(during body: () async throws -> Void) async throws {
        try await cluster.partition(["a"])
        while try cluster["b"].membership.view.members.count != cluster.names.count - 1 {
            try await Task.sleep(for: .milliseconds(10))
        }
        try await body()
        try await cluster.heal()
        try await waitUntilReady("a")
    }

    /// Lets the bank pay each account its position.
    func pay(through name: String) async throws {
        for (position, account) in accounts.enumerated() {
            try await self[name].transfer(position, from: "bank", to: account)
        }
        rounds += 1
    }

    func expectBalances() async throws {
        let paid = accounts.indices.map { $0 * rounds }
        for name in cluster.names {
            #expect(try await self[name].balances(of: accounts + ["bank"]) == paid + [-paid.reduce(0, +)])
            for (account, balance) in zip(accounts, paid) {
                #expect(try await self[name].balances(of: [account]) == [balance])
            }
        }
        #expect(try await self["a"].entryCount() == accounts.count + 1)
    }
}

@Suite("Migrations of sharded actors", .timeLimit(.minutes(2)))
struct MigrationTests {
    private func expectRefusal(saying words: String, _ body: () async throws -> Void) async {
        let error = await #expect(throws: LockstepError.self) { try await body() }
        #expect(error?.code == .schemaMismatch)
        #expect(error?.message.contains(words) == true, "\(String(describing: error))")
    }

    @Test(
        "A restart of all migrates the entries of snapshots, of logged transfers and of logged resizes",
        arguments: [1, 3], [false, true])
    func restartOfAll(shards: Int, skipsARelease: Bool) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let members = try await Members(of: cluster, shards: shards, running: inEuros)
            try await members.pay(through: "a")
            try await members["a"].takeSnapshots()
            try await members["b"].resize(to: 2)
            for next in skipsARelease ? [inMills, inMills] : [inCents, inMills] {
                try await members.pay(through: "b")
                try await members.restartAll(in: next)
                try await members.expectBalances()
            }
        }
    }

    @Test(
        "An upgrade of one member at a time keeps the balances through transfers, resizes and a pause",
        arguments: [(3, 1, true), (3, 3, true), (5, 3, false)])
    func rolling(count: Int, shards: Int, isDurable: Bool) async throws {
        try await withTestCluster(of: count, durable: isDurable) { cluster in
            let members = try await Members(of: cluster, shards: shards, isDurable: isDurable, running: inEuros)
            try await members.pay(through: "a")
            for name in cluster.names {
                try await members.restart(name, in: inCents)
                try await members.pay(through: name)
                if name == "a" { try await members.pauseFirst { try await members.pay(through: "b") } }
                if name == "b" { try await members["c"].resize(to: shards + 1) }
                try await members.expectBalances()
            }
            guard isDurable else { return }
            try await members.restartAll(in: inCents)
            try await members.expectBalances()
        }
    }

    @Test("A release that would lose entries is refused, and the former release still has all shards")
    func refusedByTheDisk() async throws {
        let releases: [(String, Release)] = [
            ("@Migrated", release { BySnapshot.Ledger(actorSystem: $0) }),
            ("cannot write the keyed map", release { InPlace.Ledger(actorSystem: $0) }),
            ("\"bank\"", release { WrongInverse.Ledger(actorSystem: $0) }),
            ("property euros", release { WrongType.Ledger(actorSystem: $0) }),
        ]
        try await withTestCluster(of: 1, durable: true) { cluster in
            let members = try await Members(of: cluster, shards: 4, running: inEuros)
            try await members.pay(through: "a")
            try await members["a"].takeSnapshots()
            for (words, wrong) in releases {
                await expectRefusal(saying: words) { try await members.restartAll(in: wrong) }
            }
            try await members.restartAll(in: inEuros)
            try await members.expectBalances()
        }
    }

    @Test("A member is refused if the other members could not read its entries")
    func refusedByTheMembers() async throws {
        try await withTestCluster(of: 3) { cluster in
            let members = try await Members(of: cluster, shards: 2, isDurable: false, running: inEuros)
            try await members.pay(through: "a")
            await expectRefusal(saying: "has no `down`") { try await members.restart("c", in: inMills) }
            await expectRefusal(saying: "@Migrated") {
                try await members.restart("c", in: release { BySnapshot.Ledger(actorSystem: $0) })
            }
            try await members.restart("c", in: inEuros)
            try await members.expectBalances()
        }
    }

    @Test("A value that `down` would change waits for the end of the upgrade, and arrives unchanged")
    func wrongInverse() async throws {
        try await withTestCluster(of: 3) { cluster in
            // The members send the messages of the shards in turn, and the second member those of the second shard.
            let sender = try cluster["a"].membership.view.members[1].name
            let wrong = release { WrongInverse.Ledger(actorSystem: $0) }
            let members = try await Members(of: cluster, shards: 2, isDurable: false) { node, shards, options in
                try await (node.configuration.name == sender ? wrong : inEuros)(node, shards, options)
            }
            let ledger = try #require(members.handles[sender] as? WrongInverse.Ledger.Sharded)
            async let transfer: Void = ledger.transfer(5, from: "b", to: "a")
            let lender = try await ledger.shards.shard(0)
            while try await lender.group.status().timers == 0 { try await Task.sleep(for: .milliseconds(10)) }
            for name in cluster.names where name != sender { try await members.restart(name, in: inCents) }
            try await transfer
            try await members.restart(sender, in: inCents)
            #expect(try await members[sender].balances(of: ["a", "b"]) == [5, -5])
        }
    }

    @Test("Migrated entries wait for a shard that a member of the old release still hosts")
    func unevenLevels() async throws {
        try await withTestCluster(of: 3) { cluster in
            let members = try await Members(of: cluster, shards: 2, isDurable: false, running: inEuros)
            try await members["a"].transfer(5, from: "b", to: "a")
            try await cluster["c"].leave()
            try await cluster.start(["c"])
            var options = GroupOptions()
            options.poller = 1
            let straggler = try await cluster["c"].host(
                "ledger/1", placement: .replicas(3, atLeast: 1), options: options
            ) {
                try Shard.make(1, of: "ledger", ShardTuning(), in: $0) { InEuros.Ledger(actorSystem: $0) }
            }
            for name in ["a", "b"] { try await members.restart(name, in: inCents) }
            let ledger = try members["a"]
            async let transfer: Void = ledger.transfer(2, from: "b", to: "a")
            while try await straggler.group.status().timers == 0 { try await Task.sleep(for: .milliseconds(10)) }
            #expect(try await straggler.balances(of: ["a"]) == [5])
            try await cluster["c"].leave()
            try await transfer
            #expect(try await ledger.balances(of: ["a", "b"]) == [7, -7])
        }
    }

    @Test(
        "The state of each shard is migrated from its snapshots, through a pause and a restart of all",
        arguments: [1, 3])
    func savedState(shards: Int) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let second = release { WithNames.Prices(actorSystem: $0) }
            let members = try await Members(
                of: cluster, shards: shards, running: release { WithOwner.Prices(actorSystem: $0) })
            let old = try #require(members.handles["b"] as? WithOwner.Prices.Sharded)
            try await old.all.set(euros: 2, for: "bolt")
            for index in 0..<shards { try await old.shards.shard(index).group.takeSnapshot() }
            try await members.restart("a", in: second)
            try await members.pauseFirst { try await old.all.set(euros: 3, for: "nut") }
            try await members.restartAll(in: second)
            for handle in members.handles.values {
                let summaries = try await (handle as? WithNames.Prices.Sharded)?.all.summary()
                #expect(summaries == Array(repeating: "Lee, Ann: [200, 300]", count: shards))
            }
        }
    }
}
