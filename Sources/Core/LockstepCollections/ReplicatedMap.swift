import LockstepEncoding

/// A dictionary for large replicated state. Snapshots, audits and state transfers never make an update copy it whole.
///
/// ```swift
/// private var balances = ReplicatedMap<String, Int>()
///
/// distributed func deposit(_ amount: Int, to account: String) { balances[account, default: 0] += amount }
/// ```
///
/// A lookup or a change takes logarithmic time, and a change hashes the entry's value. The entries come in the same order on
/// every replica, which depends on the keys alone, so an update may iterate over them.
///
/// Two keys are the same if their encodings are. Unlike in a `Dictionary`, the two Unicode forms of "é" are different keys.
/// Keys and values must be structs or enums: the map does not notice a change inside an object.
public struct ReplicatedMap<Key: Hashable & Codable & Sendable, Value: Codable & Sendable>: ReplicatedMapProtocol {
    /// A key and its value.
    public typealias Element = (key: Key, value: Value)

    @usableFromInline var entries = KeyedTree<HashedKey<Key>, Value>()

    /// Creates an empty map.
    @inlinable public init() {}

    /// The value of a key; nil if there is none. Assigning nil removes the key.
    @inlinable
    public subscript(key: Key) -> Value? {
        get { entries[HashedKey(key)] }
        _modify { yield &entries[HashedKey(key)] }
    }

    /// The value of a key, or `value` if there is none. A change through this subscript adds the key.
    @inlinable
    public subscript(key: Key, default value: @autoclosure () -> Value) -> Value {
        get { self[key] ?? value() }
        _modify { yield &entries[HashedKey(key), default: value] }
    }

    /// Removes a key, and returns its value; nil if there was none.
    @inlinable @discardableResult
    public mutating func removeValue(forKey key: Key) -> Value? { entries.remove(HashedKey(key))?.value }

    /// A hash of all entries, which is the same in every process for equal maps.
    @_documentation(visibility: internal)
    @inlinable public var digest: UInt64 { entries.digest }

    /// The present point in the map's history.
    @_documentation(visibility: internal)
    public var revision: ReplicatedRevision { entries.tree.revision }

    /// Returns the entries that have not changed since a revision; nil if the map does not descend from it.
    @_documentation(visibility: internal)
    public func unchangedRuns(since revision: ReplicatedRevision) -> [UnchangedRun]? {
        entries.unchangedRuns(since: revision)
    }

    /// Reads one entry of a snapshot and adds it. Returns false if its key was already present.
    @inlinable
    public mutating func add(from reader: inout WireReader) throws -> Bool {
        let key = try reader.read(Key.self)
        return entries.insert(try reader.read(Value.self), for: HashedKey(key))
    }

    /// The position after the last entry.
    @inlinable public var endIndex: ReplicatedIndex { ReplicatedIndex(rank: entries.tree.count) }

    /// The entry at a position, which must be valid. Finding it takes logarithmic time.
    @inlinable
    public subscript(position: ReplicatedIndex) -> Element {
        let (key, value) = entries.tree[rank: position.rank]
        return (key.base, value)
    }

    /// Returns an iterator, which is faster than a walk by positions.
    @inlinable public func makeIterator() -> Iterator { Iterator(entries.tree) }

    /// Visits the entries that the map had when the iteration began.
    public struct Iterator: IteratorProtocol {
        @usableFromInline var base: Tree<HashedKey<Key>, Value>.Iterator

        @inlinable init(_ tree: Tree<HashedKey<Key>, Value>) { base = Tree.Iterator(tree) }

        /// Returns the next entry; nil at the end.
        @inlinable public mutating func next() -> (key: Key, value: Value)? {
            base.next().map { ($0.key.base, $0.value) }
        }
    }
}

extension ReplicatedMap: Equatable where Value: Equatable {}

// A map whose owner chooses the digest of each key, and so the order of the entries. It must use no method that takes a key alone.
extension ReplicatedMap {
    @inlinable
    package subscript(key: Key, digest digest: UInt64) -> Value? {
        get { entries[HashedKey(key, digest: digest)] }
        set { put(newValue, at: take(key, digest: digest).place) }
    }

    /// The entry of a value that has left the map for a change.
    @usableFromInline
    package struct Place {
        @usableFromInline let base: KeyedTree<HashedKey<Key>, Value>.Place

        @inlinable init(_ base: KeyedTree<HashedKey<Key>, Value>.Place) { self.base = base }
    }

    /// Takes a value out of the map until ``put(_:at:)``, which must be the next change.
    @inlinable
    package mutating func take(_ key: Key, digest: UInt64) -> (place: Place, value: Value?) {
        let (place, value) = entries.take(HashedKey(key, digest: digest))
        return (Place(place), value)
    }

    /// Sets the value of a key after ``take(_:digest:)``; nil removes the entry.
    @inlinable
    package mutating func put(_ value: consuming Value?, at place: Place) { entries.put(value, at: place.base) }

    /// The place at which ``find(_:digest:)`` has found a key.
    @usableFromInline
    package struct Finding {
        @usableFromInline let base: KeyedTree<HashedKey<Key>, Value>.Finding

        @inlinable init(_ base: KeyedTree<HashedKey<Key>, Value>.Finding) { self.base = base }
    }

    /// Returns the value of a key, and a finding with which ``set(_:for:digest:after:)`` needs no second search.
    @inlinable
    package func find(_ key: Key, digest: UInt64) -> (value: Value?, finding: Finding) {
        let (value, finding) = entries.find(HashedKey(key, digest: digest))
        return (value, Finding(finding))
    }

    /// Sets the value of a key. The map may have changed since the finding, but must not have been replaced by another map.
    @inlinable
    package mutating func set(_ value: consuming Value, for key: Key, digest: UInt64, after finding: Finding) {
        entries.set(value, for: HashedKey(key, digest: digest), after: finding.base)
    }

    /// Adds an entry; returns false, and changes nothing, if the key is present.
    @inlinable
    package mutating func insert(_ value: Value, for key: Key, digest: UInt64) -> Bool {
        entries.insert(value, for: HashedKey(key, digest: digest), isLikelyLast: true)
    }

    @inlinable
    package func entry(at rank: Int) -> (digest: UInt64, key: Key, value: Value) {
        let (key, value) = entries.tree[rank: rank]
        return (key.digest, key.base, value)
    }

    /// Returns the ranks of the entries whose digests are in a range.
    @inlinable
    package func ranks(ofDigests digests: ClosedRange<UInt64>) -> Range<Int> {
        let start = entries.tree.prefixLength { $0.digest < digests.lowerBound }
        return start..<entries.tree.prefixLength { $0.digest <= digests.upperBound }
    }
}
