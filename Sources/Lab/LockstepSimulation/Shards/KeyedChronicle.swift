import Distributed
import LockstepShards

/// The actor of a simulation of shards. Each key has the list of the calls that have named it, in the order in which they have run.
@Replicated
distributed actor KeyedChronicle {
    static let family: GroupID = "keyed"

    private var lists = KeyedMap<String, [UInt64]>()

    /// Adds a call to the lists of its keys, and returns its position in each.
    @Keyed(by: "keys")
    distributed func add(_ call: UInt64, to keys: [String]) -> [Int] {
        keys.map { key in
            lists[key, default: []].append(call)
            return lists[key, default: []].count - 1
        }
    }

    /// Lets a timer add a call, or a call from this shard to the whole actor. `entry` only chooses the shard.
    @Keyed(by: "entry")
    distributed func addLater(_ number: UInt64, to keys: [String], from entry: String, byTimer: Bool) throws {
        if byTimer {
            try after(.milliseconds(5)).add(number, to: keys)
        } else {
            try call(ShardedReference<KeyedChronicle>(Self.family)).add(number, to: keys)
        }
    }

    @Keyed(by: "keys") @Query
    distributed func read(_ keys: [String]) -> [[UInt64]] { keys.map { lists[$0] ?? [] } }

    @Query distributed func keys() -> [String] { Array(lists.keys) }
}
