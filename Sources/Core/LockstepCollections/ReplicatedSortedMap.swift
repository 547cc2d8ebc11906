import LockstepEncoding

/// A dictionary for large replicated state whose entries are sorted by key. It finds ranges of keys, and entries by their rank.
///
/// ```swift
/// let orders: ReplicatedSortedMap = [30: "bolt", 10: "nut", 20: "screw"]
/// orders[15..<35].map(\.value)     // ["screw", "bolt"]
/// orders[rank: 0].key              // 10
/// orders.rank(of: 20)              // 1
/// ```
///
/// Each operation on one entry takes logarithmic time. The keys' `<` must be a strict order that is the same on every replica.
/// All keys that do not equal themselves, such as NaN, count as one key, which comes last. Keys and values must be structs or enums.
public struct ReplicatedSortedMap<Key: Comparable & Codable & Sendable, Value: Codable & Sendable>:
    ReplicatedMapProtocol
{
    /// A key and its value.
    public typealias Element = (key: Key, value: Value)

    @usableFromInline var entries = KeyedTree<SortedKey<Key>, Value>()

    /// Creates an empty map.
    @inlinable public init() {}

    /// The value of a key; nil if there is none. Assigning nil removes the key.
    @inlinable
    public subscript(key: Key) -> Value? {
        get { entries[SortedKey(key)] }
        _modify { yield &entries[SortedKey(key)] }
    }

    /// The value of a key, or `value` if there is none. A change through this subscript adds the key.
    @inlinable
    public subscript(key: Key, default value: @autoclosure () -> Value) -> Value {
        get { self[key] ?? value() }
        _modify { yield &entries[SortedKey(key), default: value] }
    }

    /// Removes a key, and returns its value; nil if there was none.
    @inlinable @discardableResult
    public mutating func removeValue(forKey key: Key) -> Value? { entries.remove(SortedKey(key))?.value }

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
        return entries.insert(try reader.read(Value.self), for: SortedKey(key))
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
        @usableFromInline var base: Tree<SortedKey<Key>, Value>.Iterator

        @inlinable init(_ tree: Tree<SortedKey<Key>, Value>) { base = Tree.Iterator(tree) }

        /// Returns the next entry; nil at the end.
        @inlinable public mutating func next() -> (key: Key, value: Value)? {
            base.next().map { ($0.key.base, $0.value) }
        }
    }
}

extension ReplicatedSortedMap: Equatable where Value: Equatable {}

// MARK: - Ranks and ranges

extension ReplicatedSortedMap {
    /// The entry that has `rank` entries before it. The rank must be below `count`.
    @inlinable public subscript(rank rank: Int) -> Element { self[ReplicatedIndex(rank: rank)] }

    /// Returns the number of keys below a key, which need not be in the map.
    @inlinable public func rank(of key: Key) -> Int { index(from: key).rank }

    /// Returns the position of the first key that is not below `key`.
    @inlinable
    public func index(from key: Key) -> ReplicatedIndex {
        ReplicatedIndex(rank: entries.tree.rank(of: SortedKey(key)).rank)
    }

    /// Returns the position of the first key that is above `key`.
    @inlinable
    public func index(above key: Key) -> ReplicatedIndex {
        let (rank, isPresent) = entries.tree.rank(of: SortedKey(key))
        return ReplicatedIndex(rank: isPresent ? rank + 1 : rank)
    }

    /// The entries whose keys are in a range.
    @inlinable
    public subscript(keys: Range<Key>) -> Slice<Self> {
        self[index(from: keys.lowerBound)..<index(from: keys.upperBound)]
    }

    /// The entries whose keys are in a range, including its upper bound.
    @inlinable
    public subscript(keys: ClosedRange<Key>) -> Slice<Self> {
        self[index(from: keys.lowerBound)..<index(above: keys.upperBound)]
    }

    /// The entries from a key on.
    @inlinable public subscript(keys: PartialRangeFrom<Key>) -> Slice<Self> {
        self[index(from: keys.lowerBound)..<endIndex]
    }

    /// The entries below a key.
    @inlinable public subscript(keys: PartialRangeUpTo<Key>) -> Slice<Self> {
        self[startIndex..<index(from: keys.upperBound)]
    }

    /// The entries up to a key, including that key.
    @inlinable
    public subscript(keys: PartialRangeThrough<Key>) -> Slice<Self> { self[startIndex..<index(above: keys.upperBound)] }
}
