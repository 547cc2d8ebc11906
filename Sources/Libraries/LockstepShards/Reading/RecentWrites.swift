/// The keys that a replica has changed since an optimistic read has begun. This is not replicated state.
struct RecentWrites {
    /// The number of writes after which the record ends. So it costs nothing while no such reads come.
    private static let writesMax = 4096

    /// A point in the life of a replica.
    @Wire
    struct Stamp: Codable, Sendable {
        /// The version of the group, which any replica can compare.
        let version: UInt64
        let record: UInt64
        let writes: Int
    }

    private let id = randomNumber()
    private var writes = 0
    /// The number of the last write of each key. The first position of a slot stands for all keys of that slot.
    private var keys: [UInt64: Int] = [:]

    var isFull: Bool { writes >= Self.writesMax }

    mutating func note(_ key: UInt64) {
        writes += 1
        keys[key] = writes
        keys[KeyPosition(firstIn: Slot.of(digest: key)).rawValue] = writes
    }

    func stamp(at version: UInt64) -> Stamp { Stamp(version: version, record: id, writes: writes) }

    /// Returns true if the stamp is of this record, and none of the keys was written since.
    func lacks(_ wanted: [UInt64], since stamp: Stamp) -> Bool {
        stamp.record == id && wanted.allSatisfy { keys[$0, default: 0] <= stamp.writes }
    }
}
