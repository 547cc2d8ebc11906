import FoundationEssentials
import LockstepEncoding

/// A key as a ``KeyedTree`` stores it.
@usableFromInline
protocol TreeKey: Comparable, Sendable {
    /// True if keys with different digests are in the order of those digests.
    static var isOrderedByDigest: Bool { get }

    /// The hash of the key's encoding.
    var digest: UInt64 { get }
}

/// A key that is ordered by the hash of its encoding. Keys are the same if their encodings are.
@usableFromInline
struct HashedKey<Base: Hashable & Encodable & Sendable>: TreeKey {
    @usableFromInline let digest: UInt64
    @usableFromInline let base: Base

    @inlinable init(_ base: Base) {
        digest = LockstepCollections.digest(of: base)
        self.base = base
    }

    @inlinable init(_ base: Base, digest: UInt64) {
        self.digest = digest
        self.base = base
    }

    @inlinable static var isOrderedByDigest: Bool { true }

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
        // A comparison cannot throw. A key that cannot be encoded is reported when its collection is written.
        try? writer.write(base)
        return writer.bytes
    }
}

/// A key that is ordered by its own `<`. Keys that have no place in that order, such as NaN, are one key after all others.
@usableFromInline
struct SortedKey<Base: Comparable & Encodable & Sendable>: TreeKey {
    @usableFromInline let base: Base

    @inlinable init(_ base: Base) { self.base = base }

    @inlinable static var isOrderedByDigest: Bool { false }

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
        if Value.self == UUID.self, let id = value as? UUID { return try writer.write(id) }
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
    static func digest(_ key: Key, _ value: Value) -> UInt64 { LockstepCollections.digest(of: value, seed: key.digest) }

    @inlinable
    subscript(key: Key) -> Value? {
        get { tree.read(at: ByKey(key)) { $0.value } }
        _modify {
            var (place, value) = take(key)
            defer { put(value.take(), at: place) }
            yield &value
        }
    }

    /// The value of a key, or `initial` if there is none. A change adds the key.
    @inlinable
    subscript(key: Key, default initial: () -> Value) -> Value {
        get { self[key] ?? initial() }
        _modify {
            var (place, taken) = take(key)
            var value = taken.take() ?? initial()
            defer { put(value, at: place) }
            yield &value
        }
    }

    /// The entry of a value that has left the tree for a change, with its key as the tree has it.
    @usableFromInline typealias Place = (key: Key, path: ByPath<Key>)

    /// Takes a value out of the tree until ``put(_:at:)``, which must be the next change.
    @inlinable
    mutating func take(_ key: Key) -> (place: Place, value: Value?) {
        let (element, path) = tree.take(at: ByKey(key))
        guard let (stored, value) = element else { return ((key, path), nil) }
        digest &-= Self.digest(stored, value)
        return ((stored, path), .some(value))
    }

    /// Sets the value of a key after ``take(_:)``; nil removes the entry.
    @inlinable
    mutating func put(_ value: consuming Value?, at place: Place) {
        let (key, path) = place
        guard let value else {
            if path.isPresent { tree.remove(at: path) }
            return
        }
        digest &+= Self.digest(key, value)
        if path.isPresent { tree.replace(with: value, at: path) } else { tree.insert(value, for: key, at: path) }
    }

    /// The place at which ``find(_:)`` has found a key. It is valid as long as the tree keeps its clock.
    @usableFromInline typealias Finding = (path: ByPath<Key>, clock: UInt64)

    /// Returns the value of a key, and a finding with which ``set(_:for:after:)`` needs no second search.
    @inlinable
    func find(_ key: Key) -> (value: Value?, finding: Finding) {
        var locator = ByKey(key)
        let (value, path) = tree.root.find(at: &locator)
        return (value, (path, tree.revision.clock))
    }

    /// Sets the value of a key that was searched in this tree before.
    @inlinable
    mutating func set(_ value: consuming Value, for key: Key, after finding: Finding) {
        guard finding.path.isPresent, finding.clock == tree.revision.clock else { return self[key] = .some(value) }
        digest &+= Self.digest(key, value)
        guard let former = tree.replace(with: value, at: finding.path) else {
            preconditionFailure("an unchanged tree has the entry that was found")
        }
        digest &-= Self.digest(key, former)
    }

    /// Adds an entry; returns false, and changes nothing, if the key is present.
    @inlinable
    mutating func insert(_ value: Value, for key: Key, isLikelyLast: Bool = false) -> Bool {
        guard isLikelyLast && tree.append(value, for: key) || tree.insert(value, for: key, at: ByKey(key)) else {
            return false
        }
        digest &+= Self.digest(key, value)
        return true
    }

    /// Removes an entry. A missing key copies nothing.
    @inlinable
    mutating func remove(_ key: Key) -> (key: Key, value: Value)? {
        guard let present = tree.read(at: ByKey(key), { $0.key }), let value = tree.remove(at: ByKey(key)) else {
            return nil
        }
        digest &-= Self.digest(present, value)
        return (present, value)
    }

    /// Returns the entries that have not changed since a revision; nil if the tree does not descend from it.
    @usableFromInline
    func unchangedRuns(since revision: ReplicatedRevision) -> [UnchangedRun]? {
        tree.unchangedRuns(since: revision)?.map { UnchangedRun($0) }
    }
}
