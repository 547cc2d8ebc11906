import Lockstep

/// The changes that a cleaner has worked out for some batches. Replicas never compress, because their libraries may differ.
@Wire
struct CleanedRange: Codable, Sendable {
    @Wire
    struct Replacement: Codable, Sendable {
        /// The offset after the batch.
        let end: Int
        /// Nil if the batch is removed.
        let bytes: [UInt8]?
    }

    /// The result of a whole pass.
    @Wire
    struct Completion: Codable, Sendable {
        /// The offset before which the pass has cleaned.
        var end: Int
        /// The offset before which the keys have replaced their earlier records; nil if the pass has only removed tombstones.
        var indexedEnd: Int?
        /// The former size of the batches that are no longer dirty.
        var cleanedBytes = 0
        var tombstones: Partition.Tombstones?
    }

    /// The ``Partition/Cleaning/count`` at which the batches were read.
    let count: Int
    var replacements: [Replacement] = []
    /// The offset after the last expired tombstone that the pass has removed, with these replacements or before.
    var endOfRemovedTombstones: Int?
    var completion: Completion?
}
