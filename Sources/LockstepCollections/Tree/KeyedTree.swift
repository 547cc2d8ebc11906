import Lockstep

/// A key as a ``KeyedTree`` stores it.
@usableFromInline
protocol TreeKey: Comparable, Sendable {
    /// The hash of the key's encoding.
    var digest: UInt64 { get }
}

/// A key that is ordered by the hash of its encoding. Keys are the same if their encodings are.
@usableFromInline
struct HashedKey<Base: Hashable & Encodable & Sendable>: TreeKey {
    @usableFromInline let digest: UInt64
    @usableFromInline let base: Base

    @inlinable init(_ base: Base) { (digest, self.base) = (LockstepCollections.digest(of: base), base) }

    @inlinable
    static func == (one: Self, other: Self) -> Bool {
        one.digest == other.digest && (one.base == other.base || one.bytes == other.bytes)
    }

    @inlinable
    static func < (one: Self, other: Self) -> Bool {
        guard one.digest == other.digest else { return one.digest < other.digest }
        return one.base != other.base && one.bytes.lexicographicallyPrecedes(other.bytes)
    }

    /// The encoding, which orders keys whose hashes collide.
    @usableFromInline
    var bytes: [UInt8] {
        var writer = WireWriter()
        try? writer.write(base)
        return writer.bytes
    }
}

/// A key that is ordered by its own `<`. Keys that have no place in that order, such as NaN, are one key after all others.
@usableFromInline
struct SortedKey<Base: Comparable & Encodable & Sendable>: TreeKey {
    @usableFromInline let base: Base

    @inlinable init(_ base: Base) { self.base = base }

    @inlinable var digest: UInt64 { LockstepCollections.digest(of: base) }

    @inlinable var isUnordered: Bool { base != base }

    @inlinable
    static func == (one: Self, other: Self) -> Bool { one.base == other.base || one.isUnordered && other.isUnordered }

    @inlinable
    static func < (one: Self, other: Self) -> Bool { !one.isUnordered && (one.base < other.base || other.isUnordered) }
}

/// Returns the hash of a value's encoding.
@inlinable
func digest<Value: Encodable>(of value: Value, seed: UInt64 = 0) -> UInt64 {
    StateHasher.digest(seed: seed) { writer in
        // The usual keys are written without looking up a conformance, which would take longer than the rest.
        if Value.self == String.self, let text = value as? String { return try writer.write(text) }
        if Value.self == Int.self, let number = value as? Int { return try writer.write(number) }
        try writer.write(value)
    }
}

/// The entries of a map or a set, with the sum of their hashes. A sum depends neither on the shape of the tree, which differs
/// between a restored replica and one that has run every update, nor on the order of the changes.
@usableFromInline
struct KeyedTree<Key: TreeKey, Value: Encodable & Sendable>: Sendable {
    @usableFromInline var tree = Tree<Key, Value>()
    @usableFromInline var digest: UInt64 = 0

    @inlinable init() {}

    @inlinable
    static func digest(at index: Int, of leaf: TreeNode<Key, Value>) -> UInt64 {
        LockstepCollections.digest(of: leaf.values[index], seed: leaf.keys[index].digest)
    }

    @inlinable
    subscript(key: Key) -> Value? {
        get { tree.find(ByKey(key)).map { $0.leaf.values[$0.index] } }
        _modify {
            guard let (leaf, index) = tree.findUnique(ByKey(key)) else {
                var value: Value?
                defer { if let value { insertNew(value, for: key) } }
                yield &value
                return
            }
            digest &-= Self.digest(at: index, of: leaf)
            // The value leaves the leaf, so that the caller changes it without a copy.
            leaf.values.swapAt(index, leaf.values.count - 1)
            var value: Value? = leaf.values.removeLast()
            defer { putBack(value.take(), at: index, of: leaf, for: key) }
            yield &value
        }
    }

    /// Returns a value to the slot from which it was taken; nil removes the entry.
    @inlinable
    mutating func putBack(_ value: consuming Value?, at index: Int, of leaf: TreeNode<Key, Value>, for key: Key) {
        guard let value else {
            // The tree removes whole entries only, so a neighbor's value stands in. An only entry has none.
            guard let standIn = leaf.values.last else { return self = KeyedTree() }
            leaf.values.append(standIn)
            leaf.values.swapAt(index, leaf.values.count - 1)
            tree.remove(at: ByKey(key))
            return
        }
        leaf.values.append(value)
        leaf.values.swapAt(index, leaf.values.count - 1)
        endChange(at: index, of: leaf)
    }

    /// Returns the place of a value that may be changed until ``endChange(at:of:)``. A missing key is added first.
    @inlinable
    mutating func beginChange(of key: Key, default value: () -> Value) -> (leaf: TreeNode<Key, Value>, index: Int) {
        if let (leaf, index) = tree.findUnique(ByKey(key)) {
            digest &-= Self.digest(at: index, of: leaf)
            return (leaf, index)
        }
        tree.insert((key, value()), at: ByKey(key))
        guard let place = tree.find(ByKey(key)) else { preconditionFailure("a key must equal itself") }
        return place
    }

    @inlinable
    mutating func endChange(at index: Int, of leaf: TreeNode<Key, Value>) {
        digest &+= Self.digest(at: index, of: leaf)
    }

    @inlinable
    mutating func insertNew(_ value: Value, for key: Key) {
        digest &+= LockstepCollections.digest(of: value, seed: key.digest)
        tree.insert((key, value), at: ByKey(key))
    }

    /// Removes an entry. A missing key copies nothing.
    @inlinable
    mutating func remove(_ key: Key) -> (key: Key, value: Value)? {
        guard let hash = tree.find(ByKey(key)).map({ Self.digest(at: $0.index, of: $0.leaf) }) else { return nil }
        digest &-= hash
        return tree.remove(at: ByKey(key))
    }
}
