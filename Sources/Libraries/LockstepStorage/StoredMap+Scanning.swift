extension StoredMap: Sequence {
    /// A key and its value.
    public typealias Element = (key: Key, value: Value)

    /// A range of the entries that a map had at one moment. They are read while they are visited.
    public struct Entries: Sequence, Sendable {
        let rows: Rows
        var range: RowRange

        /// Returns an iterator, which has read nothing yet.
        public func makeIterator() -> Iterator { Iterator(scan: RowScan(rows, in: range)) }

        /// Returns the same entries in the opposite order, and reads nothing.
        public func reversed() -> Entries {
            var entries = self
            entries.range.isReversed.toggle()
            return entries
        }

        /// The first entry; nil if there is none.
        public var first: Element? { first { _ in true } }
        /// The last entry; nil if there is none.
        public var last: Element? { reversed().first }
        /// True if there is no entry.
        public var isEmpty: Bool { first == nil }
        /// The keys.
        public var keys: some Sequence<Key> { lazy.map(\.key) }
        /// The values.
        public var values: some Sequence<Value> { lazy.map(\.value) }
    }

    /// Visits the entries that the map had when the iteration began.
    public struct Iterator: IteratorProtocol {
        var scan: RowScan

        /// Returns the next entry; nil at the end.
        public mutating func next() -> (key: Key, value: Value)? {
            let rows = scan.rows
            return rows.orAbandon { try scan.next().map { try ($0.key.decoded(), $0.value.decoded()) } }
        }
    }

    private func entries(in range: RowRange = RowRange()) -> Entries { Entries(rows: box.value, range: range) }

    /// Returns an iterator over all entries, in ascending order of their keys.
    public func makeIterator() -> Iterator { entries().makeIterator() }

    /// Returns all entries in descending order of their keys, and reads nothing.
    public func reversed() -> Entries { entries().reversed() }

    /// The entry with the least key; nil if the map is empty.
    public var first: Element? { entries().first }
    /// The entry with the greatest key; nil if the map is empty.
    public var last: Element? { entries().last }
    /// True if the map has no entry.
    public var isEmpty: Bool { entries().isEmpty }
    /// The keys, in ascending order.
    public var keys: some Sequence<Key> { entries().keys }
    /// The values, in the order of their keys.
    public var values: some Sequence<Value> { entries().values }

    /// The entries from a key on, also for keys that are not `Comparable`.
    public subscript(from key: Key) -> Entries { entries(in: RowRange(start: key.rowKey)) }

    /// The entries whose keys have the same first part.
    public subscript<First, Second>(first first: First) -> Entries where Key == KeyPair<First, Second> {
        entries(in: RowRange(start: first.rowKey, end: first.rowKey.endOfPrefix))
    }
}

extension StoredMap where Key: Comparable {
    /// The entries whose keys are in a range.
    public subscript(keys: Range<Key>) -> Entries {
        entries(in: RowRange(start: keys.lowerBound.rowKey, end: keys.upperBound.rowKey))
    }

    /// The entries whose keys are in a range, including its upper bound.
    public subscript(keys: ClosedRange<Key>) -> Entries {
        entries(in: RowRange(start: keys.lowerBound.rowKey, end: keys.upperBound.rowKey.successor))
    }

    /// The entries from a key on.
    public subscript(keys: PartialRangeFrom<Key>) -> Entries { self[from: keys.lowerBound] }

    /// The entries below a key.
    public subscript(keys: PartialRangeUpTo<Key>) -> Entries { entries(in: RowRange(end: keys.upperBound.rowKey)) }

    /// The entries up to a key, including that key.
    public subscript(keys: PartialRangeThrough<Key>) -> Entries {
        entries(in: RowRange(end: keys.upperBound.rowKey.successor))
    }
}
