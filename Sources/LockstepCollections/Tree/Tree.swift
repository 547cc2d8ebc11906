/// A B+tree with value semantics that knows the rank of each entry. A copy shares all nodes, and a change copies the shared
/// nodes on the path to one leaf.
///
/// `@unchecked Sendable`: a node is changed only while one tree alone holds it.
@usableFromInline
struct Tree<Key: Sendable, Value: Sendable>: @unchecked Sendable {
    @usableFromInline typealias Node = TreeNode<Key, Value>
    @usableFromInline typealias Element = (key: Key, value: Value)

    @usableFromInline var root = Node()
    @usableFromInline var count = 0

    @inlinable init() {}

    /// Returns the leaf and the slot of an entry; nil if there is no such entry.
    @inlinable
    func find(_ locator: some Locator<Key>) -> (leaf: Node, index: Int)? {
        var (locator, node) = (locator, root)
        while !node.isLeaf { node = node.children[locator.descend(in: node)].node }
        let (index, isPresent) = locator.slot(in: node)
        return isPresent ? (node, index) : nil
    }

    /// Returns the leaf and the slot of an entry whose value may be changed; nil if there is no such entry.
    @inlinable
    mutating func findUnique(_ locator: some Locator<Key>) -> (leaf: Node, index: Int)? {
        Node.makeUnique(&root)
        var (locator, node) = (locator, root)
        while !node.isLeaf { node = node.uniqueChild(at: locator.descend(in: node)) }
        let (index, isPresent) = locator.slot(in: node)
        return isPresent ? (node, index) : nil
    }

    @inlinable
    subscript(rank rank: Int) -> Element {
        guard rank >= 0, let (leaf, index) = find(ByRank(rank)) else {
            preconditionFailure("an index must be in range")
        }
        return (leaf.keys[index], leaf.values[index])
    }

    /// Inserts an entry at the place that `locator` finds.
    @inlinable
    mutating func insert(_ entry: consuming Element, at locator: some Locator<Key>) {
        Node.makeUnique(&root)
        var locator = locator
        Self.insert(entry, at: &locator, below: root)
        count += 1
        guard root.keys.count > Node.sizeMax else { return }
        root = Node(keys: [root.keys[0]], children: [(root, count)])
        root.splitIfNeeded(at: 0)
    }

    @inlinable
    static func insert(_ entry: consuming Element, at locator: inout some Locator<Key>, below node: Node) {
        guard !node.isLeaf else {
            let index = locator.slot(in: node).index
            node.keys.insertSparingly(entry.key, at: index)
            return node.values.insertSparingly(entry.value, at: index)
        }
        let slot = locator.descend(in: node)
        insert(entry, at: &locator, below: node.uniqueChild(at: slot))
        node.children[slot].count += 1
        node.splitIfNeeded(at: slot)
    }

    /// Removes the entry that `locator` finds, which must exist.
    @inlinable @discardableResult
    mutating func remove(at locator: some Locator<Key>) -> Element {
        Node.makeUnique(&root)
        var locator = locator
        let entry = Self.remove(at: &locator, below: root)
        count -= 1
        if root.children.count == 1 { root = root.children[0].node }
        return entry
    }

    @inlinable
    static func remove(at locator: inout some Locator<Key>, below node: Node) -> Element {
        guard !node.isLeaf else {
            let index = locator.slot(in: node).index
            return (node.keys.remove(at: index), node.values.remove(at: index))
        }
        let slot = locator.descend(in: node)
        let entry = remove(at: &locator, below: node.uniqueChild(at: slot))
        node.children[slot].count -= 1
        node.mergeIfNeeded(at: slot)
        return entry
    }

    /// Visits the entries in their order. It descends from the root once for each leaf.
    @usableFromInline
    struct Iterator: IteratorProtocol {
        @usableFromInline let tree: Tree
        @usableFromInline var place: (leaf: Node, index: Int)?
        @usableFromInline var rank = 0

        @inlinable init(_ tree: Tree) { self.tree = tree }

        @inlinable
        mutating func next() -> Element? {
            if place?.index == place?.leaf.keys.count { place = tree.find(ByRank(rank)) }
            guard let (leaf, index) = place else { return nil }
            (place, rank) = ((leaf, index + 1), rank + 1)
            return (leaf.keys[index], leaf.values[index])
        }
    }
}

extension Tree where Key: Comparable {
    /// Returns the number of keys below a key, and whether the tree has that key.
    @inlinable
    func rank(of key: Key) -> (rank: Int, isPresent: Bool) {
        var (node, rank) = (root, 0)
        while !node.isLeaf {
            let slot = ByKey(key).descend(in: node)
            rank += node.children[..<slot].reduce(0) { $0 + $1.count }
            node = node.children[slot].node
        }
        let (index, isPresent) = ByKey(key).slot(in: node)
        return (rank + index, isPresent)
    }
}
