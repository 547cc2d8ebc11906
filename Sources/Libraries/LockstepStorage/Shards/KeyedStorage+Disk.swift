import LockstepShards

extension GroupOptions.KeyedStorage {
    /// The entries are on disk, and recently used entries are also in a cache. See <doc:LockstepStorage>.
    ///
    /// ```swift
    /// var options = GroupOptions(durability: .everyMember)
    /// options.keyedStorage = .disk
    /// ```
    ///
    /// A data directory whose shards were in memory is converted when they are hosted. There is no way back.
    public static let disk = Self(NodeModule(Maker()))

    private struct Maker: KeyedRowsMaker {
        func makeRows<Key: ShardKey, Value: Codable & Sendable>() -> any KeyedRows<Key, Value> {
            SlotRows<Key, Value>()
        }
    }
}
