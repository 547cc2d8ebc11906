/// The entries of a ``KeyedMap`` on disk. `LockstepStorage` implements this, so that shards in memory need no RocksDB.
///
/// The entries have the same order and the same ranks as in memory. So each member may choose for itself where it keeps them.
package protocol KeyedRows<Key, Value>: Sendable {
    associatedtype Key: ShardKey
    associatedtype Value: Codable & Sendable
    typealias Entry = (digest: UInt64, key: Key, value: Value)

    var count: Int { get }

    func count(in digests: ClosedRange<UInt64>) -> Int

    func value(for key: Key, digest: UInt64) -> Value?

    /// Returns nil if the answer would need the disk.
    func cachedValue(for key: Key, digest: UInt64) -> Value??

    func entries(in digests: ClosedRange<UInt64>) -> AnyIterator<Entry>

    func entries(fromRank rank: Int) -> AnyIterator<Entry>

    mutating func set(_ value: Value?, for key: Key, digest: UInt64, wasPresent: Bool)

    mutating func removeAll()

    /// Hides the entries of all other slots, for a query. The map must not change afterwards.
    mutating func showOnly(slots: RangeSet<Int>)

    func hash(into hasher: inout StateHasher, named name: String)

    func write(to writer: inout StateWriter, named name: String)

    /// Replaces the entries by those of a snapshot, if the snapshot has the property.
    mutating func read(_ name: String, from reader: StateReader) throws
}

/// The code behind `GroupOptions.KeyedStorage.disk`.
package protocol KeyedRowsMaker: Sendable {
    func makeRows<Key: ShardKey, Value: Codable & Sendable>() -> any KeyedRows<Key, Value>
}
