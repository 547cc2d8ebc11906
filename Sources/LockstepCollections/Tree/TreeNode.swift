/// A node of a ``Tree``: a leaf with entries, or an inner node with children. Only a tree that alone holds a node changes it.
@usableFromInline
final class TreeNode<Key, Value> {
    /// The most entries or children of a node. An update copies a node of this size on each level.
    @inlinable static var sizeMax: Int { 32 }
    /// The fewest entries or children of any node but the root.
    @inlinable static var sizeMin: Int { sizeMax / 4 }

    /// The keys of a leaf. An inner node has a lower bound of the keys of each child, of which it does not use the first.
    @exclusivity(unchecked) @usableFromInline var keys: ContiguousArray<Key>
    /// The values of a leaf; none in an inner node.
    @exclusivity(unchecked) @usableFromInline var values: ContiguousArray<Value>
    /// The children of an inner node, each with its number of entries; none in a leaf.
    @exclusivity(unchecked) @usableFromInline var children: ContiguousArray<Child>

    @usableFromInline typealias Child = (node: TreeNode, count: Int)

    @inlinable
    init(keys: ContiguousArray<Key> = [], values: ContiguousArray<Value> = [], children: ContiguousArray<Child> = []) {
        (self.keys, self.values, self.children) = (keys, values, children)
    }

    @inlinable var isLeaf: Bool { children.isEmpty }

    /// The node with its number of entries.
    @inlinable var asChild: Child { (self, isLeaf ? keys.count : children.reduce(0) { $0 + $1.count }) }

    /// Replaces a node by a copy if another tree holds it too. The copy shares each array until that array changes.
    @inlinable
    static func makeUnique(_ node: inout TreeNode) {
        if !isKnownUniquelyReferenced(&node) {
            node = TreeNode(keys: node.keys, values: node.values, children: node.children)
        }
    }

    /// Returns a child that may be changed.
    @inlinable
    func uniqueChild(at slot: Int) -> TreeNode {
        Self.makeUnique(&children[slot].node)
        return children[slot].node
    }

    /// Splits a child in halves if it is too large.
    @inlinable
    func splitIfNeeded(at slot: Int) {
        let left = children[slot].node
        guard left.keys.count > Self.sizeMax else { return }
        let half = left.keys.count / 2
        let right = TreeNode(
            keys: left.keys.split(at: half), values: left.values.split(at: half),
            children: left.children.split(at: half))
        children[slot] = left.asChild
        children.insert(right.asChild, at: slot + 1)
        keys.insert(right.keys[0], at: slot + 1)
    }

    /// Merges a child with a neighbor if it is too small, and splits the result if that is too large.
    @inlinable
    func mergeIfNeeded(at slot: Int) {
        guard children[slot].node.keys.count < Self.sizeMin else { return }
        let slot = min(slot, children.count - 2)
        let (left, right) = (uniqueChild(at: slot), children.remove(at: slot + 1))
        keys.remove(at: slot + 1)
        left.keys += right.node.keys
        left.values += right.node.values
        left.children += right.node.children
        children[slot].count += right.count
        splitIfNeeded(at: slot)
    }
}

extension ContiguousArray {
    /// Removes and returns the elements from an index on. Neither part keeps spare capacity.
    @inlinable
    mutating func split(at index: Int) -> ContiguousArray {
        guard !isEmpty else { return [] }
        defer { self = ContiguousArray(self[..<index]) }
        return ContiguousArray(self[index...])
    }

    /// Inserts an element. The capacity grows in small steps, since doubling it would leave a third of a tree's memory unused.
    @inlinable
    mutating func insertSparingly(_ element: consuming Element, at index: Int) {
        if count == capacity { reserveCapacity(count + 4) }
        insert(element, at: index)
    }
}
