import Synchronization

/// A point in the history of one replicated collection in this process. A snapshot keeps it, so that the next snapshot can write
/// only the elements that have changed. It keeps no element in memory.
@_documentation(visibility: internal)
public struct ReplicatedRevision: Sendable {
    /// A history without branches. Of two copies of a collection, the first that changes continues the lineage, and the other
    /// begins a new one.
    @usableFromInline
    final class Lineage: Sendable {
        let clock: Atomic<UInt64>

        init(_ clock: UInt64) { self.clock = Atomic(clock) }
    }

    /// Nil while the collection is so small that snapshots write it whole.
    @usableFromInline var lineage: Lineage?
    /// The number of changes since the collection was created.
    @usableFromInline var clock: UInt64 = 0
    /// The number of elements that were removed from the front of an array, less those that were added there.
    @usableFromInline var front = 0

    @inlinable init() {}

    /// Counts a change, and returns its stamp.
    @usableFromInline
    mutating func advance(isTracked: Bool) -> UInt32 {
        clock += 1
        if lineage?.clock.compareExchange(expected: clock - 1, desired: clock, ordering: .relaxed).exchanged != true {
            lineage = isTracked ? Lineage(clock) : nil
        }
        return UInt32(truncatingIfNeeded: clock)
    }

    /// The stamps of the changes between two revisions.
    struct Changes {
        fileprivate let first: UInt32
        fileprivate let count: UInt32

        /// Stamps repeat after 2³² changes. An old entry may then count as changed, which does no harm.
        func contains(_ stamp: UInt32) -> Bool { stamp &- first < count }
    }

    /// Returns the changes since an earlier revision; nil unless this revision descends from it.
    func changes(since earlier: ReplicatedRevision) -> Changes? {
        guard lineage != nil, lineage === earlier.lineage, let count = UInt32(exactly: clock &- earlier.clock) else {
            return nil
        }
        return Changes(first: UInt32(truncatingIfNeeded: earlier.clock + 1), count: count)
    }
}
