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
    /// The lower bound of the digests in the present node, for keys that are ordered by their digests.
    @usableFromInline var low: UInt64 = 0
    /// The upper bound of the digests in the present node.
    @usableFromInline var high = UInt64.max
    /// The number of entries below the present node, from its parent. Reading it from a leaf would be a cache miss of its own.
    @usableFromInline var count: Int?

    @inlinable init(_ key: Key) { self.key = key }

    @inlinable var findsKeys: Bool { true }

    /// Returns the first slot in a range that has a key above ``key``, or the end of the range.
    @inlinable @inline(__always)
    func upperBound(in slots: Range<Int>, isAbove: (Int) -> Bool) -> Int {
        var start = slots.lowerBound
        var end = slots.upperBound
        guard Key.isOrderedByDigest else {
            while start < end {
                let middle = (start + end) / 2
                if isAbove(middle) { end = middle } else { start = middle + 1 }
            }
            return start
        }
        // A snapshot adds its keys in ascending order, for which interpolation would be far off.
        if high == .max, start < end, !isAbove(end - 1) { return end }
        // Digests are spread evenly, so interpolation is a few slots off. A binary search would miss the cache at each step.
        let fraction = Double(key.digest &- low) / (Double(high &- low) + 1)
        var slot = start + Int(min(fraction, 1) * Double(end - start))
        while slot < end, !isAbove(slot) { slot += 1 }
        while slot > start, isAbove(slot - 1) { slot -= 1 }
        return slot
    }

    @inlinable
    mutating func descend<Value>(in children: ContiguousArray<TreeNode<Key, Value>.Child>) -> Int {
        let end = upperBound(in: 1..<children.count) { key < children[$0].bound }
        if Key.isOrderedByDigest {
            if end > 1 { low = children[end - 1].bound.digest }
            if end < children.count { high = children[end].bound.digest }
        }
        count = children[end - 1].count
        return end - 1
    }

    @inlinable
    func slot<Value>(in entries: ContiguousArray<TreeNode<Key, Value>.Entry>) -> (slot: Int, isPresent: Bool) {
        let end = upperBound(in: 0..<(count ?? entries.count)) { key < entries[$0].key }
        return end > 0 && entries[end - 1].key == key ? (end - 1, true) : (end, false)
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
