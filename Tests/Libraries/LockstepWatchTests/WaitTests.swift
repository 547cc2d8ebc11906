import LockstepTesting
import Synchronization
import Testing

@testable import LockstepShards

/// An actor that publishes nothing, so that only its updates can end a wait.
@Replicated(key: String.self)
private distributed actor Purse {
    private var coins = 0

    distributed func add(_ count: Int) { coins += count }

    @Keyed(by: "other")
    distributed func give(_ count: Int, to other: String) {
        coins -= count
        withActor(other) { $0.coins += count }
    }

    distributed func addLater(_ count: Int) { timer(after: .seconds(3600)).add(count) }

    distributed func close() { delete() }

    @Query distributed func count() -> Int { coins }
}

@Replicated
private distributed actor Jar {
    private var coins = 0

    distributed func add(_ count: Int) { coins += count }

    @Query distributed func count() -> Int { coins }
}

/// Counts how often the conditions of a test are checked.
private final class Checks: Sendable {
    private let counter = Atomic(0)

    var count: Int { counter.load(ordering: .relaxed) }

    func counting<Value>(_ value: Value) -> Value {
        counter.add(1, ordering: .relaxed)
        return value
    }
}

/// With two or four shards, the keys "a" and "b" are in different shards.
@Suite("Waiting for a state, with and without a key", .timeLimit(.minutes(2)))
struct WaitTests {
    private let long = Duration.seconds(100)

    /// Returns the number of queries that wait at the replicas of some groups.
    private func waiting<Replica>(at groups: [Group<Replica>]) -> Int {
        groups.compactMap(\.memberChannel).reduce(0) { $0 + $1.queue.waiters.count }
    }

    private func waitUntil<Replica>(_ count: Int, waitAt groups: [Group<Replica>]) async throws {
        while waiting(at: groups) != count { try await Task.sleep(for: .milliseconds(2)) }
    }

    private func groups(of purses: TestGroup<Purse.Sharded>, in cluster: TestCluster) async throws -> [Group<Purse>] {
        var groups: [Group<Purse>] = []
        for name in cluster.names {
            for shard in try await 0..<purses[name].shards.count {
                groups.append(try await purses[name].shards.shard(shard).group)
            }
        }
        return groups
    }

    @Test(
        "The waiters of a key stay at a replica during the updates of other keys, and the key's own update ends their wait",
        arguments: [false, true])
    func key(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let purses = try await cluster.host("purses", shards: 1, placement: .replicas(2)) { Purse(actorSystem: $0) }
            let groups = try await groups(of: purses, in: cluster)
            try await cluster.withClient { client in
                let handles = try cluster.names.map { try purses[$0] } + [try await client.shards(Purse.self, "purses")]
                let checks = Checks()
                try await withThrowingTaskGroup(of: Void.self) { waiters in
                    for handle in handles {
                        waiters.addTask {
                            try await handle["a"].wait(timeout: long) { try await checks.counting($0.count()) == 5 }
                        }
                    }
                    try await waitUntil(handles.count, waitAt: groups)
                    let before = checks.count
                    for _ in 0..<50 { try await handles[0]["b"].add(1) }
                    #expect(checks.count == before)
                    try await handles[0]["a"].add(5)
                    for handle in handles { _ = try await handle["a"].count() }
                    #expect(waiting(at: groups) == 0)
                    try await waiters.waitForAll()
                }
            }
        }
    }

    @Test(
        "The next update of a group ends the wait of a replica, of a spare and of a client", arguments: [false, true])
    func group(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let jar = try await cluster.host("jar", placement: .replicas(2)) { Jar(actorSystem: $0) }
            let groups = try cluster.names.map { try jar[$0].group }
            try await cluster.withClient { client in
                let handles = try cluster.names.map { try jar[$0] } + [try await client.group(Jar.self, "jar")]
                try await withThrowingTaskGroup(of: Int.self) { waiters in
                    for handle in handles {
                        waiters.addTask {
                            try await handle.wait(timeout: long) {
                                let count = try await $0.count()
                                return count > 1 ? count : nil
                            }
                        }
                    }
                    try await waitUntil(handles.count, waitAt: groups)
                    try await handles[0].add(5)
                    for handle in handles { _ = try await handle.count() }
                    #expect(waiting(at: groups) == 0)
                    for try await count in waiters { #expect(count == 5) }
                }
            }
        }
    }

    @Test("An update of two shards, a timer and a deletion each end a wait at once", arguments: [1, 2])
    func otherUpdates(shards: Int) async throws {
        try await withTestCluster(of: 1) { cluster in
            let purses = try await cluster.host("purses", shards: shards) { Purse(actorSystem: $0) }
            let groups = try await groups(of: purses, in: cluster)
            let handle = try purses["a"]
            try await handle["a"].addLater(10)
            let steps: [(coins: Int, update: () async throws -> Void)] = [
                (3, { try await handle["b"].give(3, to: "a") }), (2, { try await handle["a"].give(1, to: "b") }),
                (12, { try await cluster.advanceClock(by: .seconds(3601)) }), (0, { try await handle["a"].close() }),
            ]
            for (coins, update) in steps {
                async let wait: Void = handle["a"].wait(timeout: long) { try await $0.count() == coins }
                try await waitUntil(1, waitAt: groups)
                try await update()
                #expect(try await handle["a"].count() == coins)
                // A waiter that has seen the key on loan may have asked again, and then gets its answer without waiting.
                #expect(waiting(at: groups) == 0)
                try await wait
            }
        }
    }

    @Test("The waits of a client continue through a resize and through the crash of each member")
    func failures() async throws {
        try await withTestCluster(of: 3) { cluster in
            let purses = try await cluster.host("purses", shards: 1) { Purse(actorSystem: $0) }
            let jar = try await cluster.host("jar") { Jar(actorSystem: $0) }
            try await cluster.withClient { client in
                let ownPurses = try await client.shards(Purse.self, "purses")
                let ownJar = try await client.group(Jar.self, "jar")
                try await withThrowingTaskGroup(of: Void.self) { waiters in
                    for key in ["a", "b"] {
                        waiters.addTask { try await ownPurses[key].wait(timeout: long) { try await $0.count() == 1 } }
                    }
                    waiters.addTask { try await ownJar.wait(timeout: long) { try await $0.count() == 1 } }
                    try await waitUntil(2, waitAt: groups(of: purses, in: cluster))
                    try await cluster.resize(purses, to: 4)
                    for name in cluster.names {
                        try await cluster.crash([name])
                        try await cluster.start([name])
                    }
                    for key in ["a", "b"] { try await purses["a"][key].add(1) }
                    try await jar["a"].add(1)
                    try await waiters.waitForAll()
                }
            }
        }
    }

    @Test("A wait ends at its timeout, at its cancellation, and when its node has left")
    func ends() async throws {
        try await withTestCluster(of: 3) { cluster in
            let purses = try await cluster.host("purses", shards: 1) { Purse(actorSystem: $0) }["a"]
            let jar = try await cluster.host("jar") { Jar(actorSystem: $0) }["a"]
            let waits: [@Sendable (Duration) async throws -> Void] = [
                { try await purses["a"].wait(timeout: $0) { try await $0.count() == 1 } },
                { try await jar.wait(timeout: $0) { try await $0.count() == 1 } },
            ]
            for wait in waits {
                let error = await #expect(throws: LockstepError.self) { try await wait(.milliseconds(50)) }
                #expect(error?.code == .timedOut)
                let cancelled = Task { try await wait(long) }
                cancelled.cancel()
                await #expect(throws: CancellationError.self) { try await cancelled.value }
            }
            let open = waits.map { wait in Task { try await wait(long) } }
            try await cluster["a"].leave()
            for task in open {
                let error = await #expect(throws: LockstepError.self) { try await task.value }
                #expect(error?.code != .timedOut)
            }
        }
    }

    @Test("A wait with `try?` does not take `false` for a value, and a condition's own error is not retried")
    func conditions() async throws {
        try await withTestCluster(of: 1) { cluster in
            let purse = try await cluster.host("purses") { Purse(actorSystem: $0) }["a"]["a"]
            let jar = try await cluster.host("jar") { Jar(actorSystem: $0) }["a"]
            // The waits are meant to end with the coin, which the first check adds.
            try? await purse.wait(timeout: long) {
                let count = try await $0.count()
                if count == 0 { Task.detached { try await purse.add(1) } }
                return count > 0
            }
            try? await jar.wait(timeout: long) {
                let count = try await $0.count()
                if count == 0 { Task.detached { try await jar.add(1) } }
                return count > 0
            }
            #expect(try await purse.count() > 0)
            #expect(try await jar.count() > 0)
            let error = await #expect(throws: LockstepError.self) {
                try await jar.wait(
                    timeout: long, until: { _ in throw LockstepError(.overloaded, "The condition has failed.") })
            }
            #expect(error?.code == .overloaded)
        }
    }

    @Test("A member's wait ends when its group is deleted")
    func deletion() async throws {
        try await withTestCluster(of: 2) { cluster in
            let jar = try await cluster.host("jar") { Jar(actorSystem: $0) }["b"]
            let wait = Task { try await jar.wait(timeout: long) { try await $0.count() == 1 } }
            try await waitUntil(1, waitAt: [jar.group])
            try await cluster["a"].delete("jar")
            let error = await #expect(throws: LockstepError.self) { try await wait.value }
            #expect(error?.code == .groupDeleted)
        }
    }

    @Test("A client's query by key ends at its own deadline while no session with its shard can be opened")
    func closedShard() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await cluster.host("purses", shards: 2) { Purse(actorSystem: $0) }
            try await cluster.withClient { client in
                let purses = try await client.shards(Purse.self, "purses")
                #expect(try await purses["a"].count() == 0)
                try await cluster.crash(cluster.names)
                let error = await #expect(throws: LockstepError.self) {
                    try await purses.within(.milliseconds(50))["b"].count()
                }
                #expect(error?.message.contains("was not reached before its deadline") == true)
            }
        }
    }

    @Test("A wait passes on its query's error, and refuses a condition whose truth could change unnoticed")
    func misuse() async throws {
        try await withTestCluster(of: 1) { cluster in
            let rooms = try await cluster.host("rooms") { Room(actorSystem: $0) }["a"]
            await #expect(throws: IsClosed.self) { try await rooms["a"].wait { (try? await $0.fail()) != nil } }
            let conditions: [@Sendable (Room.KeyHandle) async throws -> Bool] = [
                { _ in false }, { try await $0.count() + $0.count() > 0 }, { try await $0.counts(with: "b").isEmpty },
                { _ in try await rooms["b"].count() > 0 },
            ]
            for condition in conditions {
                let error = await #expect(throws: LockstepError.self) {
                    try await rooms["a"].wait { try await condition($0) }
                }
                #expect(error?.code == .invalid)
            }
        }
    }
}
