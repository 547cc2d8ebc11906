import Lockstep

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
    @inlinable public var startIndex: ReplicatedIndex { ReplicatedIndex(rank: 0) }

    @inlinable public var endIndex: ReplicatedIndex { ReplicatedIndex(rank: entries.tree.count) }

    @inlinable public var isEmpty: Bool { entries.tree.count == 0 }

    @inlinable public subscript(position: ReplicatedIndex) -> Element { entries.tree[rank: position.rank].key.base }

    @inlinable public func makeIterator() -> Iterator { Iterator(entries.tree) }

    /// Visits the elements that the set had when the iteration began.
    public struct Iterator: IteratorProtocol {
        @usableFromInline var base: Tree<HashedKey<Element>, Bool>.Iterator

        @inlinable init(_ tree: Tree<HashedKey<Element>, Bool>) { base = Tree.Iterator(tree) }

        @inlinable public mutating func next() -> Element? { base.next()?.key.base }
    }
}

extension ReplicatedSet: SetAlgebra {
    @inlinable public func contains(_ element: Element) -> Bool { entries.tree.find(ByKey(HashedKey(element))) != nil }

    @inlinable @discardableResult
    public mutating func insert(_ element: Element) -> (inserted: Bool, memberAfterInsert: Element) {
        let key = HashedKey(element)
        if let (leaf, index) = entries.tree.find(ByKey(key)) { return (false, leaf.keys[index].base) }
        entries.insertNew(true, for: key)
        return (true, element)
    }

    @inlinable @discardableResult
    public mutating func remove(_ element: Element) -> Element? { entries.remove(HashedKey(element))?.key.base }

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

    @inlinable public mutating func formUnion(_ other: Self) { for element in other { insert(element) } }

    @inlinable public mutating func subtract(_ other: Self) { for element in other { remove(element) } }

    @inlinable public mutating func formIntersection(_ other: Self) { self = intersection(other) }

    @inlinable
    public mutating func formSymmetricDifference(_ other: Self) {
        for element in other where remove(element) == nil { insert(element) }
    }

    @inlinable
    public func union(_ other: Self) -> Self {
        var result = self
        result.formUnion(other)
        return result
    }

    @inlinable public func intersection(_ other: Self) -> Self { filter(other.contains) }

    @inlinable
    public func symmetricDifference(_ other: Self) -> Self {
        var result = self
        result.formSymmetricDifference(other)
        return result
    }
}

extension ReplicatedSet: Hashable, CustomStringConvertible {
    public static func == (one: Self, other: Self) -> Bool { one.digest == other.digest && one.elementsEqual(other) }

    public func hash(into hasher: inout Hasher) { hasher.combine(digest) }

    /// The elements, in the form of an array literal.
    public var description: String { Array(self).description }
}

extension ReplicatedSet: StateCollection {
    public static var shape: StateCollectionShape { .set(Element.self) }

    /// A hash of all elements, which is the same in every process for equal sets.
    @inlinable public var digest: UInt64 { entries.digest }

    public static func write(_ element: Element, to writer: inout WireWriter) throws { try writer.write(element) }

    @inlinable
    public mutating func add(from reader: inout WireReader) throws -> Bool {
        insert(try reader.read(Element.self)).inserted
    }

    public func encode(to encoder: any Encoder) throws { try Array(self).encode(to: encoder) }

    public init(from decoder: any Decoder) throws { self.init(try [Element](from: decoder)) }
}
