/// A node of a ``Tree``: a leaf with entries, or an inner node with children.
///
/// A node is a value that lies in its parent's array. So the arrays' copy-on-write shares all that two trees have in common, and
/// a lookup reads one block of memory on each level.
@usableFromInline
struct TreeNode<Key: Sendable, Value: Sendable>: Sendable {
    /// The most entries or children of a node. An update of a shared tree copies a node of this size on each level.
    @inlinable static var sizeMax: Int { 64 }
    /// The fewest entries or children of any node but the root.
    @inlinable static var sizeMin: Int { sizeMax / 4 }

    @usableFromInline
    struct Entry: Sendable {
        @usableFromInline let key: Key
        /// Nil only while a caller changes the value, which has left the tree so that the change needs no copy.
        @usableFromInline var value: Value?
        /// The low bits of the tree's clock at the last change of this entry, or at the removal of a neighbor.
        @usableFromInline var stamp: UInt32

        @inlinable
        init(_ key: Key, _ value: consuming Value, stamp: UInt32) {
            self.key = key
            self.value = .some(value)
            self.stamp = stamp
        }
    }

    @usableFromInline
    struct Child: Sendable {
        /// A lower bound of the child's keys. That of a node's first child is not used.
        @usableFromInline let bound: Key
        /// The number of entries below the child.
        @usableFromInline var count: Int
        @usableFromInline var node: TreeNode

        /// Makes a child of a node that is not empty.
        @inlinable
        init(_ node: TreeNode) {
            bound = node.isLeaf ? node.entries[0].key : node.children[0].bound
            count = node.count
            self.node = node
        }
    }

    @usableFromInline var entries: ContiguousArray<Entry>
    @usableFromInline var children: ContiguousArray<Child>

    @inlinable
    init(entries: ContiguousArray<Entry> = [], children: ContiguousArray<Child> = []) {
        self.entries = entries
        self.children = children
    }

    @inlinable var isLeaf: Bool { children.isEmpty }

    /// The number of the node's own entries or children.
    @inlinable var size: Int { entries.count + children.count }

    /// The number of entries below the node.
    @inlinable var count: Int { children.reduce(entries.count) { $0 + $1.count } }

    // MARK: - Entries

    /// Returns the result of `body` for the leaf and the slot in which an entry is, or would be inserted.
    @inlinable
    func read<Result>(
        at locator: inout some Locator<Key>, _ body: (ContiguousArray<Entry>, _ slot: Int, _ isPresent: Bool) -> Result
    ) -> Result {
        guard !isLeaf else {
            let (slot, isPresent) = locator.slot(in: entries)
            return body(entries, slot, isPresent)
        }
        return children[locator.descend(in: children)].node.read(at: &locator, body)
    }

    /// Returns the value of an entry, or nil if there is no such entry, and the entry's place.
    @inlinable
    func find(at locator: inout some Locator<Key>) -> (value: Value?, path: ByPath<Key>) {
        guard !isLeaf else {
            let (slot, isPresent) = locator.slot(in: entries)
            return (isPresent ? entries[slot].value : nil, ByPath(slot: slot, isPresent: isPresent))
        }
        let slot = locator.descend(in: children)
        var found = children[slot].node.find(at: &locator)
        found.path.prepend(slot)
        return found
    }

    /// Changes an entry if it exists, and returns its place.
    @inlinable @discardableResult
    mutating func change(at locator: inout some Locator<Key>, _ body: (inout Entry) -> Void) -> ByPath<Key> {
        guard !isLeaf else {
            let (slot, isPresent) = locator.slot(in: entries)
            if isPresent { body(&entries[slot]) }
            return ByPath(slot: slot, isPresent: isPresent)
        }
        let slot = locator.descend(in: children)
        var path = children[slot].node.change(at: &locator, body)
        path.prepend(slot)
        return path
    }

    /// Inserts an entry. Returns false, and inserts nothing, if the locator finds an equal key.
    @inlinable
    mutating func insert(_ entry: consuming Entry, at locator: inout some Locator<Key>) -> Bool {
        guard !isLeaf else {
            let (slot, isPresent) = locator.slot(in: entries)
            guard !(isPresent && locator.findsKeys) else { return false }
            // Doubling the capacity would leave a third of a tree's memory unused.
            if entries.count == entries.capacity { entries.reserveCapacity(entries.count + entries.count / 4 + 1) }
            entries.insert(entry, at: slot)
            return true
        }
        let slot = locator.descend(in: children)
        guard children[slot].node.insert(entry, at: &locator) else { return false }
        children[slot].count += 1
        splitIfNeeded(at: slot)
        return true
    }

    /// Adds an entry after all others, as a snapshot does. Returns false, and adds nothing, unless its key is the greatest.
    @inlinable
    mutating func append(_ entry: Entry) -> Bool where Key: Comparable {
        guard !isLeaf else {
            guard entries.isEmpty || entries[entries.count - 1].key < entry.key else { return false }
            if entries.count >= Self.sizeMin { entries.reserveCapacity(Self.sizeMax + 1) }
            entries.append(entry)
            return true
        }
        let slot = children.count - 1
        guard children[slot].node.append(entry) else { return false }
        children[slot].count += 1
        splitIfNeeded(at: slot)
        return true
    }

    /// Removes an entry, which must exist, and stamps a neighbor.
    @inlinable
    mutating func remove(at locator: inout some Locator<Key>, stamp: UInt32) -> Entry {
        guard !isLeaf else {
            let slot = locator.slot(in: entries).slot
            if entries.count > 1 { entries[slot == 0 ? 1 : slot - 1].stamp = stamp }
            return entries.remove(at: slot)
        }
        let slot = locator.descend(in: children)
        let entry = children[slot].node.remove(at: &locator, stamp: stamp)
        children[slot].count -= 1
        mergeIfNeeded(at: slot)
        return entry
    }

    /// Visits the leaves in their order.
    func forEachLeaf(_ body: (ContiguousArray<Entry>) -> Void) {
        if isLeaf { body(entries) } else { for child in children { child.node.forEachLeaf(body) } }
    }

    // MARK: - Balance

    /// Splits a child in halves if it is too large.
    @inlinable
    mutating func splitIfNeeded(at slot: Int) {
        guard children[slot].node.size > Self.sizeMax else { return }
        let right = Child(
            TreeNode(entries: children[slot].node.entries.split(), children: children[slot].node.children.split()))
        children[slot].count -= right.count
        children.insert(right, at: slot + 1)
    }

    /// Merges a child with a neighbor if it is too small, and splits the result if that is too large.
    @inlinable
    mutating func mergeIfNeeded(at slot: Int) {
        guard children[slot].node.size < Self.sizeMin else { return }
        let slot = min(slot, children.count - 2)
        let right = children.remove(at: slot + 1)
        children[slot].node.entries += right.node.entries
        children[slot].node.children += right.node.children
        children[slot].count += right.count
        splitIfNeeded(at: slot)
    }
}

extension ContiguousArray {
    /// Removes and returns the second half of the elements. Neither half keeps spare capacity.
    @inlinable
    mutating func split() -> ContiguousArray {
        guard !isEmpty else { return [] }
        defer { self = takeLast(count) }
        return takeLast(count - count / 2)
    }

    /// Moves the last elements into a new array. A copy would retain and release each of them.
    @inlinable
    mutating func takeLast(_ count: Int) -> ContiguousArray {
        var taken = ContiguousArray()
        taken.reserveCapacity(count)
        for _ in 0..<count { taken.append(removeLast()) }
        taken.reverse()
        return taken
    }
}
