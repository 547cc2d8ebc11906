@_spi(Services) import LockstepShards

/// A key that a node may choose to evict. The key is evicted only if it still has this version.
@Wire
package struct EvictionCandidate: Codable, Sendable {
    /// The number of keys in a sample.
    fileprivate static let sampleCount = 1024

    package let key: Key
    /// The time of the last change, in nanoseconds since 1970.
    package let version: Int64
    package let deadline: Int
    package let bytes: Int
}

extension Keyspace {
    /// Returns consecutive keys from a random place on. Their order has nothing to do with their age.
    func evictionCandidates(needingDeadline: Bool, seed: UInt64, _ local: LocalKeys) -> [EvictionCandidate] {
        func sample<Name, Value>(_ map: KeyedMap<Name, Value>, of total: Int) -> [Name] {
            guard !map.isEmpty else { return [] }
            let count = min(map.count, 1 + EvictionCandidate.sampleCount * map.count / total)
            let round = [Int(seed % UInt64(map.count)), 0].lazy.flatMap { map.entries(from: ReplicatedIndex(rank: $0)) }
            return Array(round.prefix(count).map(\.key))
        }
        let total = keyCount
        let sampled: [Key] =
            needingDeadline
            ? sample(state.agenda, of: state.agenda.count).map(state.order.key)
            : state.databases.enumerated().flatMap { database, map in
                sample(map, of: total).map { Key($0, in: database) }
            }
        return sampled.compactMap { key in
            guard !isImporting, local.contains(key.keyPosition), let entry = state.databases[key.database][key.name],
                !needingDeadline || entry.deadline != Entry.noDeadline
            else { return nil }
            return EvictionCandidate(
                key: key, version: entry.version, deadline: entry.deadline,
                bytes: key.name.count + entry.value.estimatedBytes())
        }
    }
}
