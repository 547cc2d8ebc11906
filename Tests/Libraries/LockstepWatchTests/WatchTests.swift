import LockstepTesting
import Testing

@testable import LockstepShards

struct IsClosed: Error, Codable {}

@Replicated(key: String.self)
distributed actor Room {
    typealias Change = Int

    private var moves = 0

    distributed func move() {
        moves += 1
        publish(moves)
    }

    @Keyed(by: "other")
    distributed func move(with other: String) {
        move()
        withActor(other) { $0.move() }
    }

    /// Publishes some changes, and leaves no state.
    distributed func flash(_ count: Int) { for _ in 0..<count { publish(0) } }

    @Query distributed func count() -> Int { moves }

    @Keyed(by: "other")
    @Query distributed func counts(with other: String) -> [Int] { [moves, withActor(other) { $0.moves }] }

    @Query distributed func fail() throws -> Int { throw IsClosed() }
}

@Replicated
distributed actor Board {
    typealias Change = Int

    private var moves = 0

    distributed func move() {
        moves += 1
        publish(moves)
    }

    @Query distributed func count() -> Int { moves }
}

extension TestCluster {
    func withClient(_ body: (Client) async throws -> Void) async throws {
        let node = try self["a"].configuration
        var configuration = ClientConfiguration(cluster: node.cluster)
        configuration.key = node.key
        configuration.seeds = node.seeds
        configuration.security = .plaintext
        let client = try await Client.connect(configuration)
        do { try await body(client) } catch { Issue.record(error) }
        await client.close()
    }
}

extension AsyncSequence where Element == Changes<Int>.Element {
    /// Returns the first changes, with nil for a gap.
    func first(_ count: Int) async throws -> [Int?] {
        try await prefix(count).reduce(into: []) { list, news in
            if case .change(let change, _) = news { list.append(change) } else { list.append(nil) }
        }
    }
}

/// With two or four shards, the keys "a" and "b" are in different shards.
@Suite("Pushed watches that begin with a snapshot", .timeLimit(.minutes(2)))
struct WatchTests {
    /// Runs `body` while another task repeats an update.
    private func during(_ update: @escaping @Sendable () async throws -> Void, _ body: () async throws -> Void)
        async throws
    {
        let updates = Task { while !Task.isCancelled { try await update() } }
        defer { updates.cancel() }
        try await body()
    }

    /// Returns the number of queries that wait at the replicas of a shard.
    private func waiting(in rooms: TestGroup<Room.Sharded>, of cluster: TestCluster, shard: Int = 0) async throws
        -> [Int]
    {
        var counts: [Int] = []
        for name in cluster.names {
            counts.append(try await rooms[name].shards.shard(shard).group.memberChannel?.queue.waiters.count ?? 0)
        }
        return counts
    }

    private func waitUntil(_ condition: () async throws -> Bool) async throws {
        while try await !condition() { try await Task.sleep(for: .milliseconds(2)) }
    }

    @Test(
        "The first change of a key follows its snapshot, also while updates of two shards borrow the key",
        arguments: [false, true])
    func snapshotOfKey(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let rooms = try await cluster.host("rooms", shards: 2) { Room(actorSystem: $0) }
            try await cluster.withClient { client in
                let handles = [try rooms["b"], try await client.shards(Room.self, "rooms")]
                try await during({ try await rooms["a"]["a"].move(with: "b") }) {
                    for (handle, key) in (0..<20).map({ (handles[$0 % 2], $0 % 4 < 2 ? "a" : "b") }) {
                        let (count, changes) = try await handle[key].watch { try await $0.count() }
                        #expect(try await changes.first(2) == [count + 1, count + 2])
                        let (counts, later) = try await handle[key].watch {
                            try await $0.counts(with: key == "a" ? "b" : "a")
                        }
                        #expect(try await later.first(1) == [counts[1] + 1])
                    }
                }
            }
        }
    }

    @Test("The first change of a group follows its snapshot, on a member and in a client", arguments: [false, true])
    func snapshotOfGroup(durable: Bool) async throws {
        try await withTestCluster(of: 3, durable: durable) { cluster in
            let board = try await cluster.host("board") { Board(actorSystem: $0) }
            try await cluster.withClient { client in
                let handles = [try board["b"], try await client.group(Board.self, "board")]
                try await during({ try await board["a"].move() }) {
                    for handle in (0..<20).map({ handles[$0 % 2] }) {
                        let (count, changes) = try await handle.watch { try await $0.count() }
                        #expect(try await changes.first(2) == [count + 1, count + 2])
                    }
                }
            }
        }
    }

    @Test("A watch passes on its query's error, and refuses a closure that is not one query of the watched actor")
    func misuse() async throws {
        try await withTestCluster(of: 1) { cluster in
            let rooms = try await cluster.host("rooms") { Room(actorSystem: $0) }["a"]
            await #expect(throws: IsClosed.self) { try await rooms["a"].watch { try await $0.fail() } }
            let closures: [@Sendable (Room.KeyHandle) async throws -> Void] = [
                { _ in }, { try await $0.move() }, { _ = try await $0.pipeline.move() },
                { _ = try await $0.count() + $0.count() },
                { _ in _ = try await rooms["b"].count() },
            ]
            for closure in closures {
                let error = await #expect(throws: LockstepError.self) {
                    try await rooms["a"].watch { try await closure($0) }
                }
                #expect(error?.code == .invalid)
            }
            #expect(try await rooms["a"].count() == 0)
        }
    }

    @Test(
        "Watchers wait at a replica, more of them than a client or a member without a replica may have calls in flight")
    func manyWatchers() async throws {
        try await withTestCluster(of: 3) { cluster in
            let rooms = try await cluster.host("rooms", shards: 1, placement: .replicas(1)) { Room(actorSystem: $0) }
            try await cluster.withClient { client in
                let handles = try cluster.names.map { try rooms[$0] } + [try await client.shards(Room.self, "rooms")]
                let keys = (0..<300).map { "room-\($0)" }
                try await withThrowingTaskGroup(of: [Int?].self) { watchers in
                    for handle in handles {
                        for key in keys {
                            let changes = try await handle[key].changes(after: ChangeCursor(version: 0, index: 0))
                            watchers.addTask { try await changes.first(1) }
                        }
                    }
                    try await waitUntil {
                        try await waiting(in: rooms, of: cluster).reduce(0, +) == handles.count * keys.count
                    }
                    for (place, key) in keys.enumerated() {
                        #expect(try await handles[place % handles.count][key].count() == 0)
                        try await handles[place % handles.count][key].move()
                    }
                    // A change ends the wait of its watchers in its own update.
                    _ = try await handles[0]["other"].count()
                    #expect(try await waiting(in: rooms, of: cluster) == [0, 0, 0])
                    for try await changes in watchers { #expect(changes == [1]) }
                }
            }
        }
    }

    @Test("A watcher gets the first change of its key, although the shard has forgotten other keys during the wait")
    func quietKey() async throws {
        try await withTestCluster(of: 1) { cluster in
            let rooms = try await cluster.host("rooms", shards: 1) { Room(actorSystem: $0) }
            async let seen = rooms["a"]["quiet"].changes.first(1)
            try await waitUntil { try await waiting(in: rooms, of: cluster) == [1] }
            try await rooms["a"]["gone"].flash(1)
            // These changes push the change above out of the log, and new keys then make the shard forget its key.
            try await rooms["a"]["busy"].flash(1 << 14)
            for key in 0..<4 { try await rooms["a"]["new-\(key)"].flash(1) }
            #expect(try await waiting(in: rooms, of: cluster) == [1])
            try await rooms["a"]["quiet"].move()
            let changes = try await seen
            #expect(changes == [1])
        }
    }

    @Test("A query without news is answered after half of its time, and leaves nothing at the replica")
    func timeout() async throws {
        try await withTestCluster(of: 1) { cluster in
            let rooms = try await cluster.host("rooms", shards: 1) { Room(actorSystem: $0) }
            let follower = try KeyFollower(of: "a", in: rooms["a"].shards)
            let answer = try await follower.keptChanges(after: nil, waitingUpTo: .seconds(4))
            #expect(answer.changes.isEmpty && !answer.hasLagged)
            #expect(try await waiting(in: rooms, of: cluster) == [0])
        }
    }

    @Test("A watcher that waits follows its key into another shard")
    func resize() async throws {
        try await withTestCluster(of: 3) { cluster in
            let rooms = try await cluster.host("rooms", shards: 1) { Room(actorSystem: $0) }
            async let first = rooms["b"]["a"].changes.first(1)
            async let second = rooms["b"]["b"].changes.first(1)
            try await waitUntil { try await waiting(in: rooms, of: cluster) == [0, 2, 0] }
            try await cluster.resize(rooms, to: 2)
            _ = try await rooms["b"].reading(.linearizable).count
            #expect(try await waiting(in: rooms, of: cluster).reduce(0, +) <= 1)
            try await waitUntil { try await waiting(in: rooms, of: cluster, shard: 1) == [0, 1, 0] }
            try await rooms["a"]["a"].move(with: "b")
            #expect(try await first + second == [1, 1])
        }
    }

    @Test("A client's watcher misses no change when the member at which it waits crashes")
    func crash() async throws {
        try await withTestCluster(of: 3) { cluster in
            let rooms = try await cluster.host("rooms", shards: 1) { Room(actorSystem: $0) }
            try await cluster.withClient { client in
                let changes = try await client.shards(Room.self, "rooms")["a"].changes
                async let seen = changes.first(2)
                try await waitUntil { try await waiting(in: rooms, of: cluster).contains(1) }
                let place = try #require(await waiting(in: rooms, of: cluster).firstIndex(of: 1))
                try await cluster.crash([cluster.names[place]])
                for _ in 1...2 { try await rooms[cluster.names[(place + 1) % 3]]["a"].move() }
                #expect(try await seen == [1, 2])
            }
        }
    }
}
