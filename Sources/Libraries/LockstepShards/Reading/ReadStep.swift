/// One query of an optimistic read. The read copies the keys of all shards but one, validates the copies, and then runs in that one shard.
@Wire
struct ReadStep: Codable, Sendable {
    @Wire
    enum Work: Codable, Sendable {
        case copy(EncodedCall)
        case stamp
        /// Runs the query, unless the shard's own keys were written since the stamp.
        case run(EncodedCall, [Copy], RecentWrites.Stamp)
        case validate(RecentWrites.Stamp)
    }

    /// All that a query needs of some keys.
    @Wire
    struct Copy: Codable, Sendable {
        let keys: [UInt64]
        let stamp: RecentWrites.Stamp
        /// The level that a group needs to understand the copy.
        var level: Int
        var entries: [MapEntries] = []
        /// The reports in place of the entries, if the query is split.
        var reports: SlotBytes?

        var byteCount: Int { entries.reduce(reports?.byteCount ?? 0) { $0 + $1.bytes.count } }
    }

    @Wire
    enum Answer: Codable, Sendable {
        case copy(Copy)
        case stamp(RecentWrites.Stamp)
        case outcome(EncodedOutcome)
        case valid
        /// The read must begin again. The slots in `moved` are in other shards.
        case conflict(moved: [Int: Int])
    }

    /// The keys that the asked shard is believed to have.
    let keys: [UInt64]
    let work: Work
}
