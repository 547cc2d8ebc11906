/// The way from the root of a ``Tree`` to one entry.
@usableFromInline
protocol Locator<Key> {
    associatedtype Key

    /// Returns the slot of the child that has the entry, or would have it.
    mutating func descend<Value>(in node: TreeNode<Key, Value>) -> Int

    /// Returns the slot of the entry in a leaf, or the slot at which it would be inserted.
    func slot<Value>(in leaf: TreeNode<Key, Value>) -> (index: Int, isPresent: Bool)
}

/// Locates the entry with a key.
@usableFromInline
struct ByKey<Key: Comparable>: Locator {
    @usableFromInline let key: Key

    @inlinable init(_ key: Key) { self.key = key }

    /// Returns the index of the first key after `start` that is greater than ``key``.
    @inlinable
    func upperBound(in keys: ContiguousArray<Key>, from start: Int) -> Int {
        var (low, high) = (start, keys.count)
        while low < high {
            let middle = (low + high) / 2
            if key < keys[middle] { high = middle } else { low = middle + 1 }
        }
        return low
    }

    @inlinable
    func descend<Value>(in node: TreeNode<Key, Value>) -> Int { upperBound(in: node.keys, from: 1) - 1 }

    @inlinable
    func slot<Value>(in leaf: TreeNode<Key, Value>) -> (index: Int, isPresent: Bool) {
        let end = upperBound(in: leaf.keys, from: 0)
        return end > 0 && leaf.keys[end - 1] == key ? (end - 1, true) : (end, false)
    }
}

/// Locates the entry that has `rank` entries before it.
@usableFromInline
struct ByRank<Key>: Locator {
    @usableFromInline var rank: Int

    @inlinable init(_ rank: Int) { self.rank = rank }

    @inlinable
    mutating func descend<Value>(in node: TreeNode<Key, Value>) -> Int {
        var slot = 0
        while slot < node.children.count - 1, rank >= node.children[slot].count {
            rank -= node.children[slot].count
            slot += 1
        }
        return slot
    }

    @inlinable
    func slot<Value>(in leaf: TreeNode<Key, Value>) -> (index: Int, isPresent: Bool) { (rank, rank < leaf.keys.count) }
}
