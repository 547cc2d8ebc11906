/// The way from the root of a ``Tree`` to one entry.
@usableFromInline
protocol Locator<Key> {
    associatedtype Key: Sendable

    /// True if the locator looks for a key, which a tree has only once.
    var findsKeys: Bool { get }

    /// Returns the slot of the child that has the entry, or would have it.
    mutating func descend<Value>(in children: ContiguousArray<TreeNode<Key, Value>.Child>) -> Int

    /// Returns the slot of the entry in a leaf, or the slot at which it would be inserted.
    func slot<Value>(in entries: ContiguousArray<TreeNode<Key, Value>.Entry>) -> (slot: Int, isPresent: Bool)
}

/// Locates the entry with a key.
@usableFromInline
struct ByKey<Key: TreeKey>: Locator {
    @usableFromInline let key: Key
    /// The bounds of the digests in the present node, for keys that are ordered by their digests; nil at an edge of the tree.
    @usableFromInline var low: UInt64?
    @usableFromInline var high: UInt64?
    /// The number of entries below the present node, from its parent. Reading it from a leaf would be a cache miss of its own.
    @usableFromInline var count: Int?

    @inlinable init(_ key: Key) { self.key = key }

    @inlinable var findsKeys: Bool { true }

    /// Returns the first slot in a range that has a key above ``key``, or the end of the range.
    @inlinable @inline(__always)
    func bisect(_ slots: Range<Int>, isAbove: (Int) -> Bool) -> Int {
        var start = slots.lowerBound
        var end = slots.upperBound
        while start < end {
            let middle = (start + end) / 2
            if isAbove(middle) { end = middle } else { start = middle + 1 }
        }
        return start
    }

    /// Returns the first slot in a range that has a digest above that of ``key``, or the end of the range.
    ///
    /// Digests are spread evenly, so interpolation is a few slots off. A binary search would miss the cache at each step.
    @inlinable @inline(__always)
    func interpolate(_ slots: Range<Int>, digest: (Int) -> UInt64) -> Int {
        guard !slots.isEmpty else { return slots.upperBound }
        // The tree may have only a part of all digests: those of one shard, or those that a snapshot has added so far.
        let low = low ?? digest(slots.lowerBound)
        let high = high ?? digest(slots.upperBound - 1)
        let wanted = key.digest
        guard wanted >= low else { return slots.lowerBound }
        let fraction = Double(wanted - low) / (Double(high - low) + 1)
        var slot = slots.lowerBound + Int(min(fraction, 1) * Double(slots.count))
        while slot < slots.upperBound, digest(slot) <= wanted { slot += 1 }
        while slot > slots.lowerBound, digest(slot - 1) > wanted { slot -= 1 }
        return slot
    }

    @inlinable
    mutating func descend<Value>(in children: ContiguousArray<TreeNode<Key, Value>.Child>) -> Int {
        guard Key.isOrderedByDigest else { return bisect(1..<children.count) { key < children[$0].bound } - 1 }
        var end = interpolate(1..<children.count) { children[$0].bound.digest }
        while end > 1, children[end - 1].bound.digest == key.digest, key < children[end - 1].bound { end -= 1 }
        if end > 1 { low = children[end - 1].bound.digest }
        if end < children.count { high = children[end].bound.digest }
        count = children[end - 1].count
        return end - 1
    }

    @inlinable
    func slot<Value>(in entries: ContiguousArray<TreeNode<Key, Value>.Entry>) -> (slot: Int, isPresent: Bool) {
        guard Key.isOrderedByDigest else {
            let end = bisect(entries.indices) { key < entries[$0].key }
            return end > 0 && entries[end - 1].key == key ? (end - 1, true) : (end, false)
        }
        var end = interpolate(0..<(count ?? entries.count)) { entries[$0].key.digest }
        while end > 0, entries[end - 1].key.digest == key.digest {
            if entries[end - 1].key == key { return (end - 1, true) }
            guard key < entries[end - 1].key else { break }
            end -= 1
        }
        return (end, false)
    }
}

/// Locates the place that another locator has found, without a search. A path is valid until an entry is added or removed.
@usableFromInline
struct ByPath<Key: Sendable>: Locator {
    /// One byte for the slot on each level, with the root's in the lowest byte.
    @usableFromInline var slots: UInt128
    /// False if the place is where a missing entry would be inserted.
    @usableFromInline let isPresent: Bool

    /// Creates the path within a leaf.
    @inlinable
    init(slot: Int, isPresent: Bool) {
        slots = UInt128(truncatingIfNeeded: slot)
        self.isPresent = isPresent
    }

    /// Lets the path begin one level higher, at a slot of the parent.
    @inlinable mutating func prepend(_ slot: Int) { slots = slots &<< 8 | UInt128(truncatingIfNeeded: slot) }

    @inlinable var findsKeys: Bool { false }

    @inlinable
    mutating func descend<Value>(in children: ContiguousArray<TreeNode<Key, Value>.Child>) -> Int {
        defer { slots &>>= 8 }
        return Int(UInt8(truncatingIfNeeded: slots))
    }

    @inlinable
    func slot<Value>(in entries: ContiguousArray<TreeNode<Key, Value>.Entry>) -> (slot: Int, isPresent: Bool) {
        (Int(truncatingIfNeeded: slots), isPresent)
    }
}

/// Locates the entry that has `rank` entries before it.
@usableFromInline
struct ByRank<Key: Sendable>: Locator {
    @usableFromInline var rank: Int

    @inlinable init(_ rank: Int) { self.rank = rank }

    @inlinable var findsKeys: Bool { false }

    @inlinable
    mutating func descend<Value>(in children: ContiguousArray<TreeNode<Key, Value>.Child>) -> Int {
        var slot = 0
        while slot < children.count - 1, rank >= children[slot].count {
            rank -= children[slot].count
            slot += 1
        }
        return slot
    }

    @inlinable
    func slot<Value>(in entries: ContiguousArray<TreeNode<Key, Value>.Entry>) -> (slot: Int, isPresent: Bool) {
        (rank, entries.indices.contains(rank))
    }
}

/// Locates the place after the last entry, without counting entries.
@usableFromInline
struct AtEnd<Key: Sendable>: Locator {
    @inlinable init() {}

    @inlinable var findsKeys: Bool { false }

    @inlinable func descend<Value>(in children: ContiguousArray<TreeNode<Key, Value>.Child>) -> Int {
        children.count - 1
    }

    @inlinable
    func slot<Value>(in entries: ContiguousArray<TreeNode<Key, Value>.Entry>) -> (slot: Int, isPresent: Bool) {
        (entries.count, false)
    }
}
