import Foundation
import LockstepCoreTesting
import LockstepFabric
import LockstepLog
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

enum NextRelease {
    @Replicated
    distributed actor Vault {
        private var value = Data()
        private var calls = 0

        distributed func store(_ value: Data) { self.value = value }
    }
}

@Suite("Values that travel in parts", .timeLimit(.minutes(2)))
struct LargeValueTests {
    /// Returns bytes in which no part equals another.
    private func value(_ count: Int, seed: UInt8 = 0) -> Data {
        var data = Data(count: count)
        for offset in stride(from: 0, to: count, by: 509) { data[offset] = UInt8(offset / 509 % 251) &+ seed }
        return data
    }

    private func withClient(of node: Node, _ body: (Vault.Handle) async throws -> Void) async throws {
        var configuration = ClientConfiguration(cluster: node.configuration.cluster)
        configuration.key = node.configuration.key
        let client = try await Client.connect(configuration)
        try await body(try await client.group(Vault.self, "vault"))
        await client.close()
    }

    /// Lets a large update take thousands of parts through the ring, between which a test can act.
    @Sendable private func useShortParts(_ configuration: inout NodeConfiguration) {
        configuration.ringBytes = 4096
        configuration.bufferPoolBytes = 0
    }

    private func partBytes(of vault: Vault.Handle) async throws -> Int {
        try await vault.group.channel.onActor { $0.resources.first { $0.kind == .parts }?.used ?? -1 } ?? -1
    }

    @Test("An argument and a result of 100 MB need no setting, on a member or in a client")
    func hundredMegabytes() async throws {
        try await withCluster(of: 2) { nodes in
            let vaults = try await hostEverywhere("vault", on: nodes) { Vault(actorSystem: $0) }
            let large = value(100_000_000)
            try await vaults[0].put(large)
            try await withClient(of: nodes[0]) { client throws in #expect(try await client.put(large) == large) }
            #expect(try await vaults[1].has(large))
        }
    }

    @Test("Calls to one member and to all members carry long arguments and results")
    func members() async throws {
        try await withCluster(of: 3) { nodes in
            let vaults = try await hostEverywhere("vault", on: nodes) { Vault(actorSystem: $0) }
            let large = value(3_000_000)
            #expect(try await vaults[0].all.put(large).allSatisfy { try $0.value.isEmpty })
            try await withClient(of: nodes[0]) { client throws in
                for vault in [vaults[1], client] {
                    #expect(try await vault.all.get().map { try $0.value } == [large, large, large])
                    #expect(try await vault.all.has(large).allSatisfy { try $0.value })
                    for member in vaults[0].group.members {
                        async let got = vault.on(member).get()
                        async let has = vault.on(member).has(large)
                        #expect(try await got == large)
                        #expect(try await has)
                    }
                }
            }
        }
    }

    @Test("Long queries and answers of all members get no versions")
    func readsAreNoUpdates() async throws {
        try await withTestCluster(of: 2, durable: true) { cluster in
            let vault = try await cluster.host("vault") { Vault(actorSystem: $0) }["a"]
            #expect(try await vault.all.has(value(1_000_000)).map { try $0.value } == [false, false])
            #expect(try await vault.all.zeros(1_000_000).map { try $0.value.count } == [1_000_000, 1_000_000])
            _ = try await vault.count()
            #expect(try await vault.group.lastUpdate.version == 1)
        }
    }

    @Test("A client gets the large results of all its concurrent updates")
    func manyResults() async throws {
        try await withCluster(of: 1, configure: { $0.valueLimitBytes = 8 << 20 }) { nodes in
            _ = try await hostEverywhere("vault", on: nodes) { Vault(actorSystem: $0) }
            try await withClient(of: nodes[0]) { client in
                var calls: [Call<Data>] = []
                for _ in 0..<20 { calls.append(try await client.pipeline.make(7_000_000)) }
                for call in calls { #expect(try await call.value.count == 7_000_000) }
            }
        }
    }

    @Test("Each size around the limit of a part arrives whole")
    func sizes() async throws {
        try await withCluster(of: 2, configure: { $0.ringBytes = 4096 }) { nodes in
            let vaults = try await hostEverywhere("vault", on: nodes) { Vault(actorSystem: $0) }
            for size in [980...1000, 1910...1925].joined() {
                try await vaults[0].put(value(size))
                #expect(try await vaults[1].get() == value(size))
            }
        }
    }

    @Test("Small calls and other long calls run between the parts of a call")
    func interleaving() async throws {
        try await withCluster(of: 2, configure: useShortParts) { nodes in
            let vault = try await hostEverywhere("vault", on: nodes) { Vault(actorSystem: $0) }[0]
            // These are thousands of parts, which take seconds in a debug build. The two other calls need a few rounds.
            let long = Task { try await vault.put(value(10_000_000)) }
            while try await partBytes(of: vault) == 0 { try Task.checkCancellation() }
            #expect(try await vault.count() == 1)
            #expect(try await vault.put(value(5000, seed: 1)).isEmpty)
            #expect(try await long.value == value(5000, seed: 1))
        }
    }

    @Test("A sender that ends or is cancelled between two parts leaves nothing behind", arguments: [false, true])
    func senderEnds(crashes: Bool) async throws {
        try await withTestCluster(of: 3, durable: true, configure: useShortParts) { cluster in
            let vault = try await cluster.host("vault") { Vault(actorSystem: $0) }
            let long = Task { [sender = try vault["c"]] in try await sender.put(value(200_000_000)) }
            while try await partBytes(of: vault["a"]) == 0 { try Task.checkCancellation() }
            try await vault["a"].group.takeSnapshot()
            if crashes { try await cluster.crash(["c"]) } else { long.cancel() }
            await #expect(throws: (any Error).self) { try await long.value }
            while try await partBytes(of: vault["a"]) > 0 { try Task.checkCancellation() }
            try await cluster.restart()
            #expect(try await vault["a"].count() == 1)
            #expect(try await partBytes(of: vault["a"]) == 0)
        }
    }

    @Test("The parts into which a view change cuts a durable update take one ID, also for a member that joins")
    func extraParts() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let vault = try await cluster.host("vault") { Vault(actorSystem: $0) }["a"]
            let channel = try vault.group.channel
            func countForJoiners() async throws -> UInt64? {
                _ = try await vault.pipeline.count().value
                return try await channel.registry.on(channel.queue.poller) { loop in
                    (loop.groupTable.value[channel.queue.groupIndex]?.value.durable as? DurableReplica)?.ordered[0]
                }
            }
            let before = try #require(try await countForJoiners())
            let part = [UInt8](repeating: 0, count: 100).withUnsafeBytes { bytes in
                var part = MessagePart(id: 1, of: bytes).piece(0..<50)
                part.isExtra = true
                return part.message(of: CallHeader(.call))
            }
            try await channel.queue.send(part, for: .none)
            #expect(try await countForJoiners() == before + 1)
        }
    }

    @Test("A call whose first parts are in a snapshot runs after a restart, and is exported whole")
    func acrossSnapshot() async throws {
        try await withTestCluster(of: 1, durable: true, configure: useShortParts) { cluster in
            var options = GroupOptions(durability: .everyMember)
            options.snapshots.logBytes = 100_000
            options.snapshots.retention = .everything
            let vault = try await cluster.host("vault", options: options) { Vault(actorSystem: $0) }
            let large = value(1_000_000)
            try await vault["a"].put(large)
            let reader = try LogStore.open(LocalDisk(#require(try cluster["a"].configuration.dataDirectory)), .read)
                .reader(of: "vault")
            try await cluster.restart()
            #expect(try await vault["a"].get() == large)
            var calls: [String] = []
            try reader.export(reader.history.end.version...UInt64.max) {
                if $0.kind != "part" { calls.append("\($0.kind) \($0.arguments?.count ?? 0)") }
            }
            #expect(calls == ["call 1"])
        }
    }

    @Test(
        "A release that lacks the method of a long call is refused, also if the call's first parts are in the snapshot")
    func releaseWithoutMethod() async throws {
        try await DurableCluster.with { cluster in
            let node = try await cluster.start("a") { useShortParts(&$0) }[0]
            let vault = try await node.host("vault", options: DurableCluster.options) { Vault(actorSystem: $0) }
            let long = Task { try await vault.put(value(20_000_000)) }
            while try await partBytes(of: vault) == 0 { try Task.checkCancellation() }
            let version = try await vault.group.takeSnapshot()
            _ = try await long.value
            try #require(try await vault.group.status().updates > version)
            await cluster.crash()
            let next = try await cluster.start("a")[0]
            let error = await #expect(throws: LockstepError.self) {
                try await next.host("vault", options: DurableCluster.options) { NextRelease.Vault(actorSystem: $0) }
            }
            #expect(error?.message.contains("it lacks the method") == true)
        }
    }

    @Test(
        "A value beyond the limit is refused before it is encoded in full, and the error names the setting and the size"
    )
    func limit() async throws {
        try await withCluster(of: 2, configure: { $0.valueLimitBytes = 3_000_000 }) { nodes in
            let vaults = try await hostEverywhere("vault", on: nodes) { Vault(actorSystem: $0) }
            try await withClient(of: nodes[0]) { client in
                for vault in [vaults[0], client] {
                    let error = await #expect(throws: LockstepError.self) { try await vault.put(value(4_000_000)) }
                    #expect(error?.code == .messageTooLarge)
                    #expect(error?.message.contains(/at least 40000\d\d bytes.*`valueLimitBytes` is 3000000/) == true)
                    let parcel = Parcel()
                    #expect(
                        await code { try await vault.put(parcels: Array(repeating: parcel, count: 1000)) }
                            == .messageTooLarge)
                    #expect(parcel.counter.encodings.load(ordering: .relaxed) == 3)
                    let other = vault.on(vaults[1].group.members[nodes[1].membership.view.rank])
                    let result = await #expect(throws: LockstepError.self) { try await other.zeros(4_000_000) }
                    #expect(result?.code == .resultTooLarge)
                    #expect(result?.message.contains("`valueLimitBytes` is 3000000") == true)
                }
            }
            #expect(try await vaults[1].count() == 1)
        }
    }

    @Test("Long calls wait for each other at the limit, in their order")
    func budget() async throws {
        let budget = PartBudget(ValueLimit(bytes: 100))
        try await budget.take(60, by: .max)
        #expect(await code { try await budget.take(60, by: Duration.milliseconds(1).deadline) } == .notExecuted)
        try await budget.take(40, by: .max)
        let waiting = Task { try await budget.take(100, by: .max) }
        budget.giveBack(60)
        budget.giveBack(40)
        try await waiting.value
    }
}
