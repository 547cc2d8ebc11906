/// A B+tree with value semantics that knows the rank of each entry, and the entries that have changed since a revision. A copy
/// shares all nodes, and a change copies the shared nodes on the path to one leaf.
@usableFromInline
struct Tree<Key: Sendable, Value: Sendable>: Sendable {
    @usableFromInline typealias Node = TreeNode<Key, Value>
    @usableFromInline typealias Element = (key: Key, value: Value)

    @usableFromInline var root = Node()
    @usableFromInline var count = 0
    @usableFromInline var revision = ReplicatedRevision()

    @inlinable init() {}

    /// Returns the result of `body` for an entry; nil if there is no such entry.
    @inlinable
    func read<Result>(at locator: some Locator<Key>, _ body: (Node.Entry) -> Result?) -> Result? {
        var locator = locator
        return root.read(at: &locator) { entries, slot, isPresent in isPresent ? body(entries[slot]) : nil }
    }

    @inlinable
    subscript(rank rank: Int) -> Element {
        guard let element = read(at: ByRank(rank), { entry in entry.value.map { (entry.key, $0) } }) else {
            preconditionFailure("an index must be in range")
        }
        return element
    }

    /// Takes a value out of its entry, until ``replace(with:at:)`` or ``remove(at:)``. The element is nil if there is no such entry.
    @inlinable
    mutating func take(at locator: some Locator<Key>) -> (element: Element?, path: ByPath<Key>) {
        var locator = locator
        var element: Element?
        let path = root.change(at: &locator) { entry in element = entry.value.take().map { (entry.key, $0) } }
        return (element, path)
    }

    /// Sets the value of an entry, which must exist. Returns the former value, unless that was taken.
    @inlinable @discardableResult
    mutating func replace(with value: consuming Value, at locator: some Locator<Key>) -> Value? {
        var locator = locator
        var value = Optional(value)
        let stamp = tick()
        root.change(at: &locator) { entry in
            swap(&entry.value, &value)
            entry.stamp = stamp
        }
        return value
    }

    /// Inserts an entry at the place that `locator` finds. Returns false, and inserts nothing, if it finds an equal key.
    @inlinable @discardableResult
    mutating func insert(_ value: consuming Value, for key: Key, at locator: some Locator<Key>) -> Bool {
        var locator = locator
        guard root.insert(Node.Entry(key, value, stamp: tick()), at: &locator) else { return false }
        noteInsertion()
        return true
    }

    /// Adds an entry without a search. Returns false, and adds nothing, unless its key is the greatest.
    @inlinable
    mutating func append(_ value: consuming Value, for key: Key) -> Bool where Key: Comparable {
        guard root.append(Node.Entry(key, value, stamp: tick())) else { return false }
        noteInsertion()
        return true
    }

    @inlinable
    mutating func noteInsertion() {
        count += 1
        guard root.size > Node.sizeMax else { return }
        root = Node(children: [Node.Child(root)])
        root.splitIfNeeded(at: 0)
    }

    /// Removes the entry that `locator` finds, which must exist. Returns its value, unless that was taken.
    @inlinable @discardableResult
    mutating func remove(at locator: some Locator<Key>) -> Value? {
        var locator = locator
        let entry = root.remove(at: &locator, stamp: tick())
        count -= 1
        if root.children.count == 1 { root = root.children[0].node }
        return entry.value
    }

    /// Returns the number of keys that meet a condition. They must all come before the other keys.
    @inlinable
    func prefixLength(where isBefore: (Key) -> Bool) -> Int {
        var node = root
        var rank = 0
        while !node.isLeaf {
            var slot = 0
            while slot + 1 < node.children.count, isBefore(node.children[slot + 1].bound) {
                rank = rank + node.children[slot].count
                slot += 1
            }
            node = node.children[slot].node
        }
        var slot = 0
        while slot < node.entries.count, isBefore(node.entries[slot].key) { slot += 1 }
        return rank + slot
    }

    /// Begins the next revision, and returns its stamp.
    @inlinable mutating func tick() -> UInt32 { revision.advance(isTracked: !root.isLeaf) }

    /// Returns the ranks of the entries that were neighbors at an earlier revision too, and have not changed since. Returns nil if
    /// the tree does not descend from that revision.
    func unchangedRuns(since earlier: ReplicatedRevision) -> [Range<Int>]? {
        guard let changes = revision.changes(since: earlier) else { return nil }
        var runs = [Range<Int>]()
        var start = 0
        var rank = 0
        root.forEachLeaf { entries in
            for slot in entries.indices where changes.contains(entries[slot].stamp) {
                if start < rank + slot { runs.append(start..<rank + slot) }
                start = rank + slot + 1
            }
            rank += entries.count
        }
        return start < rank ? runs + [start..<rank] : runs
    }

    /// Visits the entries in their order. It descends from the root once for each leaf.
    @usableFromInline
    struct Iterator: IteratorProtocol {
        @usableFromInline let root: Node
        @usableFromInline var leaf: ContiguousArray<Node.Entry> = []
        /// The index of the next entry in ``leaf``.
        @usableFromInline var slot = 0
        /// The rank of the next entry in the whole tree.
        @usableFromInline var rank = 0

        @inlinable init(_ tree: Tree) { root = tree.root }

        @inlinable
        mutating func next() -> Element? {
            if slot == leaf.count {
                var locator = ByRank<Key>(rank)
                (leaf, slot) = root.read(at: &locator) { entries, slot, _ in (entries, slot) }
            }
            guard slot < leaf.count, let value = leaf[slot].value else { return nil }
            defer {
                slot += 1
                rank += 1
            }
            return (leaf[slot].key, value)
        }
    }
}

extension Tree where Key: TreeKey {
    /// Returns the number of keys below a key, and whether the tree has that key.
    @inlinable
    func rank(of key: Key) -> (rank: Int, isPresent: Bool) {
        var locator = ByKey(key)
        var node = root
        var rank = 0
        while !node.isLeaf {
            let slot = locator.descend(in: node.children)
            rank += (0..<slot).reduce(0) { $0 + node.children[$1].count }
            node = node.children[slot].node
        }
        let (slot, isPresent) = locator.slot(in: node.entries)
        return (rank + slot, isPresent)
    }
}
