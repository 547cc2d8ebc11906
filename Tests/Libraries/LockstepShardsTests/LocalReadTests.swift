import Dispatch
@_spi(Services) import LockstepShards
import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine

@Replicated(key: Int.self)
distributed actor Meter {
    private var count = 0

    distributed func tick() { count += 1 }

    @Query distributed func value() -> Int { count }

    @Query distributed func version() -> UInt64 { context.version }
}

/// Each update changes a property that the queries of all keys read.
@Replicated
distributed actor SharedMeters {
    @PerShard private var total = 0

    @Keyed(by: "key") distributed func tick(_ key: Int) { total += 1 }

    @Keyed(by: "key") @Query distributed func value(_ key: Int) -> Int { total }
}

/// Each update changes a key that it does not name.
@Replicated
distributed actor NeighborMeters: LocalKeysUser {
    private var counts = KeyedMap<Int, Int>()

    @Keyed(by: "key") distributed func tick(_ key: Int) throws {
        try withLocalKeys { _ in counts[key + 1, default: 0] += 1 }
    }

    @Keyed(by: "key") @Query distributed func value(_ key: Int) -> Int { counts[key] ?? 0 }
}

/// The disk of "b" pauses, so an update stays pending at "a". A cluster of two cannot demote a member.
@Suite("Queries by key while an update is pending", .timeLimit(.minutes(2)))
struct LocalReadTests {
    private let patience = Duration.milliseconds(300)

    /// Begins an update, and returns when the update is on the disk of the calling member.
    private func makePending<Replica, Value>(in shards: Shards<Replica>, _ begin: () async throws -> Call<Value>)
        async throws
    {
        let group = try await shards.shard(0).group
        let former = try await group.status().storage?.version
        _ = try await begin()
        try await waitUntil { try await group.status().storage?.version != former }
    }

    /// Returns when a query waits until its deadline.
    private func expectWaiting<Value>(_ query: () async throws -> Value) async throws {
        try await waitUntil { (try? await query()) == nil }
    }

    /// Returns the first answer to a query. An attempt may fail while the member renews its lease.
    private func answer<Value>(to query: () async throws -> Value) async throws -> Value {
        while true {
            if let value = try? await query() { return value }
            try Task.checkCancellation()
        }
    }

    @Test(
        "A query waits only for its own key, or if it reads the context",
        arguments: [GroupOptions.Execution.inline, .dedicatedThread], ["a", "b"])
    func otherKey(execution: GroupOptions.Execution, paused: String) async throws {
        // In one of the two cases, the client asks the member at which the update is pending.
        try await withTestCluster(of: 2, durable: true) { cluster in
            var options = GroupOptions(durability: .everyMember)
            options.execution = execution
            let all = try await cluster.host("meters", shards: 1, options: options) { Meter(actorSystem: $0) }
            let meters = try all[paused == "a" ? "b" : "a"]
            for name in cluster.names { try await all[name][2].tick() }
            let ofClient = try await cluster["a"].connectClient().shards(Meter.self, "meters")
            #expect(try await ofClient[2].value() == 2)
            try await meters[3].tick()
            let waiting = try await cluster[paused].withPausedDisk {
                try await makePending(in: meters.shards) { try await meters[1].pipeline.tick() }
                try await expectWaiting { try await meters.within(patience)[1].value() }
                let waiting = Task { try await meters[1].value() }
                for handle in [meters, try all[paused], ofClient] {
                    let value = try await answer { try await handle.within(patience)[2].value() }
                    #expect(value == 2)
                }
                try await expectWaiting { try await meters.within(patience)[2].version() }
                try await expectWaiting { try await meters.reading(.linearizable).within(patience)[2].value() }
                return waiting
            }
            #expect(try await waiting.value == 1)
        }
    }

    @Test("A local query of several shards waits for pending updates, because lagging replicas show no common moment")
    func localOfSeveralShards() async throws {
        try await withTestCluster(of: 2, durable: true) { cluster in
            let crates = try await cluster.host("crates", shards: 2) { Crates(actorSystem: $0) }["a"]
            for key in ["a", "b"] { try await crates.add([1], to: [key]) }
            let local = crates.reading(.local).within(patience)
            try await cluster["b"].withPausedDisk {
                try await makePending(in: crates.shards) { try await crates.pipeline.add([2], to: ["b"]) }
                #expect(try await answer { try await local.read(["b"]) } == [[1]])
                try await expectWaiting { try await local.read(["a", "b"]) }
            }
        }
    }

    @Test("A query waits for other keys if the actor's keys share state")
    func sharedState() async throws {
        try await withTestCluster(of: 2, durable: true) { cluster in
            let shared = try await cluster.host("shared", shards: 1) { SharedMeters(actorSystem: $0) }["a"]
            let neighbors = try await cluster.host("neighbors", shards: 1) { NeighborMeters(actorSystem: $0) }["a"]
            try await shared.tick(1)
            try await neighbors.tick(1)
            try await cluster["b"].withPausedDisk {
                _ = try await (shared.pipeline.tick(1), neighbors.pipeline.tick(1))
                try await expectWaiting { try await shared.within(patience).value(2) }
                try await expectWaiting { try await neighbors.within(patience).value(2) }
            }
        }
    }

    @Test("A replica that is discarded does not answer from a state without the updates that it has skipped")
    func discardedReplica() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            var options = GroupOptions(durability: .everyMember)
            options.execution = .dedicatedThread
            let meters = try await cluster.host("meters", shards: 1, options: options) { Meter(actorSystem: $0) }["a"]
            try await meters[1].tick()
            let channel = try cluster["a"].lifecycle.incarnation.registry.channel(to: "meters/0")
            let query = OutgoingQuery(content: .nothing, way: .leased, deadline: .max, reply: PendingReply())
            try await channel.onPoller { loop, groupIndex in
                let replica = loop.replica(groupIndex: groupIndex) as? DurableReplica
                let discarded = DispatchSemaphore(value: 0)
                replica?.runner.command { _ in discarded.wait() }
                replica?.answer([query])
                replica?.unload()
                discarded.signal()
                return ()
            }
            await #expect(throws: LockstepError.self) { try await query.reply.value(as: Void.self) }
        }
    }

    @Test("With ordered reads, a query waits for the updates of all keys")
    func orderedReads() async throws {
        try await withTestCluster(of: 2, durable: true, configure: { $0.reads = .ordered }) { cluster in
            let meters = try await cluster.host("meters", shards: 1) { Meter(actorSystem: $0) }["a"]
            try await meters[2].tick()
            try await cluster["b"].withPausedDisk {
                _ = try await meters[1].pipeline.tick()
                try await expectWaiting { try await meters.within(patience)[2].value() }
            }
        }
    }

    @Test("A member that was cut off does not answer with a value that the others have changed")
    func cutOff() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let meters = try await cluster.host("meters", shards: 1) { Meter(actorSystem: $0) }
            try await meters["c"][1].tick()
            try await cluster.partition(["c"])
            try await meters["a"][1].tick()
            await #expect(throws: LockstepError.self) { try await meters["c"].within(patience)[1].value() }
        }
    }
}
