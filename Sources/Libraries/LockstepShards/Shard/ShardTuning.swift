/// The settings of shards that only tests and simulations change.
package struct ShardTuning: Sendable {
    /// The most entries in one part of a move. A shard runs nothing else while it encodes or decodes them.
    package var partEntries = 64
    /// The most slots that a shard gives up at once. The calls for these slots wait until their last part has arrived.
    package var partSlots = 256
    /// The most bytes of an entry that an update encodes for a move. A larger entry is left to another thread.
    package var inlineBytes = 2 << 20
    /// The bytes after which an update checks no further entry. Further entries of the same slot are left to another thread.
    var chunkBytes: Int { inlineBytes / 8 }
    /// The size of the pieces in which an entry above ``inlineBytes`` travels.
    package var pieceBytes = 1 << 20
    /// The time for which new members must have stayed before they get shards. Members that are started together then cause one resize.
    var growthDelay = Duration.seconds(10)
    /// The time for which members must have been gone before shards are merged. It outlasts the restart of a host.
    var shrinkDelay = Duration.seconds(600)
    /// True if no work is left to another thread, because the replicas are rebuilt too often to see its end.
    var worksInline = false
    /// Makes one in this many parts meet an entry that cannot move, until a time.
    package var obstacles: (oneIn: UInt64, until: Timestamp)?
    package var injectedBug: ShardBug?
    /// If set, a shard checks its invariants after each step of its protocol, and passes a violation to this function.
    package var reportViolation: (@Sendable (Shard.InvariantViolation) -> Void)?
    /// If set, a shard passes its index, its number of slots and the size of its waiting work to this function after each such step.
    package var reportSizes: (@Sendable (_ shard: Int, _ slots: Int, _ waiting: Int) -> Void)?

    package init() {}
}
