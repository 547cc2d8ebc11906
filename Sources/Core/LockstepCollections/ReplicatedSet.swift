import LockstepEncoding

/// A set for large replicated state. Snapshots, audits and state transfers never make an update copy it whole.
///
/// Finding, inserting or removing an element takes logarithmic time. The elements come in the same order on every replica, and
/// are the same if their encodings are, as the keys of a ``ReplicatedMap``.
public struct ReplicatedSet<Element: Hashable & Codable & Sendable>: Sendable {
    @usableFromInline var entries = KeyedTree<HashedKey<Element>, Bool>()

    /// Creates an empty set.
    @inlinable public init() {}
}

extension ReplicatedSet: RandomAccessCollection {
    /// The position of the first element.
    @inlinable public var startIndex: ReplicatedIndex { ReplicatedIndex(rank: 0) }

    /// The position after the last element.
    @inlinable public var endIndex: ReplicatedIndex { ReplicatedIndex(rank: entries.tree.count) }

    /// Whether the set has no element.
    @inlinable public var isEmpty: Bool { entries.tree.count == 0 }

    /// The element at a position, which must be valid. Finding it takes logarithmic time.
    @inlinable public subscript(position: ReplicatedIndex) -> Element { entries.tree[rank: position.rank].key.base }

    /// Returns an iterator, which is faster than a walk by positions.
    @inlinable public func makeIterator() -> Iterator { Iterator(entries.tree) }

    /// Visits the elements that the set had when the iteration began.
    public struct Iterator: IteratorProtocol {
        @usableFromInline var base: Tree<HashedKey<Element>, Bool>.Iterator

        @inlinable init(_ tree: Tree<HashedKey<Element>, Bool>) { base = Tree.Iterator(tree) }

        /// Returns the next element; nil at the end.
        @inlinable public mutating func next() -> Element? { base.next()?.key.base }
    }
}

extension ReplicatedSet: SetAlgebra {
    /// Returns whether an element is in the set.
    @inlinable public func contains(_ element: Element) -> Bool { entries[HashedKey(element)] != nil }

    /// Adds an element unless it is present. Returns whether it was added, and the element that the set now has.
    @inlinable @discardableResult
    public mutating func insert(_ element: Element) -> (inserted: Bool, memberAfterInsert: Element) {
        let key = HashedKey(element)
        if let present = entries.tree.read(at: ByKey(key), { $0.key }) { return (false, present.base) }
        return (entries.insert(true, for: key), element)
    }

    /// Removes an element, and returns it; nil if it was absent.
    @inlinable @discardableResult
    public mutating func remove(_ element: Element) -> Element? { entries.remove(HashedKey(element))?.key.base }

    /// Adds an element, and returns the equal one that it replaces; nil if there was none.
    @inlinable @discardableResult
    public mutating func update(with element: Element) -> Element? {
        defer { insert(element) }
        return remove(element)
    }

    /// Removes all elements.
    @inlinable public mutating func removeAll() { self = Self() }

    /// Returns a set of the elements for which `isIncluded` returns true.
    @inlinable
    public func filter(_ isIncluded: (Element) throws -> Bool) rethrows -> Self {
        var result = Self()
        for element in self where try isIncluded(element) { result.insert(element) }
        return result
    }

    /// Adds the elements of another set.
    @inlinable public mutating func formUnion(_ other: Self) { for element in other { insert(element) } }

    /// Removes the elements of another set.
    @inlinable public mutating func subtract(_ other: Self) { for element in other { remove(element) } }

    /// Keeps only the elements that another set has too.
    @inlinable public mutating func formIntersection(_ other: Self) { self = intersection(other) }

    /// Removes the elements that another set has too, and adds its other elements.
    @inlinable
    public mutating func formSymmetricDifference(_ other: Self) {
        for element in other where remove(element) == nil { insert(element) }
    }

    /// Returns the elements that are in either set.
    @inlinable
    public func union(_ other: Self) -> Self {
        var result = self
        result.formUnion(other)
        return result
    }

    /// Returns the elements that are in both sets.
    @inlinable public func intersection(_ other: Self) -> Self { filter(other.contains) }

    /// Returns the elements that are in exactly one of the two sets.
    @inlinable
    public func symmetricDifference(_ other: Self) -> Self {
        var result = self
        result.formSymmetricDifference(other)
        return result
    }
}

extension ReplicatedSet: Hashable, CustomStringConvertible {
    /// Returns whether two sets have the same elements.
    public static func == (one: Self, other: Self) -> Bool { one.digest == other.digest && one.elementsEqual(other) }

    /// Hashes the set in constant time, by its digest.
    public func hash(into hasher: inout Hasher) { hasher.combine(digest) }

    /// The elements, in the form of an array literal.
    public var description: String { Array(self).description }
}

extension ReplicatedSet: StateCollection {
    /// The standard collection whose encoding this set shares.
    public static var shape: StateCollectionShape { .set(Element.self) }

    /// A hash of all elements, which is the same in every process for equal sets.
    @_documentation(visibility: internal)
    @inlinable public var digest: UInt64 { entries.digest }

    /// The present point in the set's history.
    @_documentation(visibility: internal)
    public var revision: ReplicatedRevision { entries.tree.revision }

    /// Returns the elements that were in the set at a revision too; nil if the set does not descend from it.
    @_documentation(visibility: internal)
    public func unchangedRuns(since revision: ReplicatedRevision) -> [UnchangedRun]? {
        entries.unchangedRuns(since: revision)
    }

    /// Returns an element, which is its own key.
    @inlinable public static func key(of element: Element, at offset: Int) -> Element { element }

    /// Writes one element for a snapshot.
    @inlinable
    public static func write(_ element: Element, to writer: inout WireWriter) throws { try writer.write(element) }

    /// Reads one element of a snapshot and adds it. Returns false if it was already present.
    @inlinable
    public mutating func add(from reader: inout WireReader) throws -> Bool {
        entries.insert(true, for: HashedKey(try reader.read(Element.self)))
    }

    /// Encodes the elements as an array does.
    public func encode(to encoder: any Encoder) throws { try Array(self).encode(to: encoder) }

    /// Decodes the elements from an array.
    public init(from decoder: any Decoder) throws { self.init(try [Element](from: decoder)) }
}
