import Distributed
@_spi(Services) import LockstepShards

/// The actor of a simulation of shards. Each key has the list of the calls that have named it, in the order in which they have run.
@Replicated
distributed actor KeyedChronicle: SplitChronicle {
    typealias Change = UInt64

    private var lists = KeyedMap<String, [UInt64]>()

    /// Adds a call to the lists of its keys, and returns its position in each.
    @Keyed(by: "keys")
    distributed func add(_ call: UInt64, to keys: [String]) -> [Int] {
        publish(call)
        return keys.map { key in
            append(call, to: key)
            return lists[key, default: []].count - 1
        }
    }

    /// Lets a timer add a call, or a call from this shard to the whole actor. The timer or the call belongs to `owners`.
    @Keyed(by: "owners")
    distributed func addLater(_ number: UInt64, to keys: [String], from owners: [String], byTimer: Bool) -> EffectID {
        if byTimer {
            timer("\(number)", after: .milliseconds(5)).add(number, to: keys)
        } else {
            call(KeyedChronicle.Sharded(named: ShardWorkload.family)).add(number, to: keys)
        }
    }

    @Keyed(by: "owners")
    distributed func withdraw(_ number: UInt64, of owners: [String]) -> Bool { cancelTimer("\(number)") }

    @Keyed(by: "keys") @Query
    distributed func read(_ keys: [String]) -> [[UInt64]] { keys.map { lists[$0] ?? [] } }

    @Query distributed func keys() -> [String] { Array(lists.keys) }

    func length(ofLocal key: String) throws -> Int { try withLocalKeys { _ in lists[key]?.count ?? 0 } }

    private func append(_ call: UInt64, to key: String) { lists[key, default: []].append(call) }

    func append(_ call: UInt64, toLocal key: String) throws {
        try withLocalKeys { _ in
            append(call, to: key)
            withOwner(key) { publish(call) }
        }
    }
}

/// The release to which a simulation upgrades its nodes.
enum SecondRelease {
    /// The chronicle with each list in the reverse order. Both forms have one encoding, so only the checkers notice a missed migration.
    @Replicated(level: 2)
    distributed actor KeyedChronicle: SplitChronicle {
        typealias Change = UInt64

        @Migrated(from: "lists", at: 2, up: Self.reversed, down: Self.reversed)
        private var latestFirst = KeyedMap<String, [UInt64]>()

        private static func reversed(_ calls: [UInt64]) -> [UInt64] { calls.reversed() }

        @Keyed(by: "keys")
        distributed func add(_ call: UInt64, to keys: [String]) -> [Int] {
            publish(call)
            return keys.map { key in
                append(call, to: key)
                return latestFirst[key, default: []].count - 1
            }
        }

        @Keyed(by: "owners")
        distributed func addLater(_ number: UInt64, to keys: [String], from owners: [String], byTimer: Bool) -> EffectID
        {
            if byTimer {
                timer("\(number)", after: .milliseconds(5)).add(number, to: keys)
            } else {
                call(KeyedChronicle.Sharded(named: ShardWorkload.family)).add(number, to: keys)
            }
        }

        @Keyed(by: "owners")
        distributed func withdraw(_ number: UInt64, of owners: [String]) -> Bool { cancelTimer("\(number)") }

        @Keyed(by: "keys") @Query
        distributed func read(_ keys: [String]) -> [[UInt64]] { keys.map { Self.reversed(latestFirst[$0] ?? []) } }

        @Query distributed func keys() -> [String] { Array(latestFirst.keys) }

        func length(ofLocal key: String) throws -> Int { try withLocalKeys { _ in latestFirst[key]?.count ?? 0 } }

        private func append(_ call: UInt64, to key: String) { latestFirst[key, default: []].insert(call, at: 0) }

        func append(_ call: UInt64, toLocal key: String) throws {
            try withLocalKeys { _ in
                append(call, to: key)
                withOwner(key) { publish(call) }
            }
        }
    }
}

/// The handle of either release.
protocol ChronicleHandle: ShardedHandle
where Replica.Sharded == Self, Replica.Effect == Never, Replica.Change == UInt64 {
    nonisolated(nonsending) func beginAdding(_ call: UInt64, to keys: [String]) async throws -> Call<[Int]>
    nonisolated(nonsending) func addLater(_ number: UInt64, to keys: [String], from owners: [String], byTimer: Bool)
        async throws -> EffectID
    nonisolated(nonsending) func withdraw(_ number: UInt64, of owners: [String]) async throws -> Bool
    nonisolated(nonsending) func read(_ keys: [String]) async throws -> [[UInt64]]
    nonisolated(nonsending) func keysOfAllShards() async throws -> [[String]]
}

extension KeyedChronicle.Sharded: ChronicleHandle {
    nonisolated(nonsending) func beginAdding(_ call: UInt64, to keys: [String]) async throws -> Call<[Int]> {
        try await pipeline.add(call, to: keys)
    }

    nonisolated(nonsending) func keysOfAllShards() async throws -> [[String]] { try await all.keys() }
}

extension SecondRelease.KeyedChronicle.Sharded: ChronicleHandle {
    nonisolated(nonsending) func beginAdding(_ call: UInt64, to keys: [String]) async throws -> Call<[Int]> {
        try await pipeline.add(call, to: keys)
    }

    nonisolated(nonsending) func keysOfAllShards() async throws -> [[String]] { try await all.keys() }
}
