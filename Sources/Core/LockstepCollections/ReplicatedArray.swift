import LockstepEncoding

/// An array for large replicated state that is cheap at both ends, for logs and queues. Snapshots, audits and state transfers
/// never make an update copy it whole.
///
/// ```swift
/// private var jobs = ReplicatedArray<String>()
///
/// distributed func submit(_ job: String) { jobs.append(job) }
/// distributed func take() -> String? { jobs.popFirst() }
/// ```
///
/// Reading or changing any element, and adding or removing one at either end, take logarithmic time. An insertion or a removal
/// elsewhere takes time in proportion to its distance from the nearer end. Elements must be structs or enums.
public struct ReplicatedArray<Element: Codable & Sendable>: Sendable {
    @usableFromInline var tree = Tree<Void, Element>()
    /// The sum of each element's hash times ``base`` to the power of its index, which does not depend on the shape of the tree.
    @usableFromInline var sum: UInt64 = 0

    /// An odd number, and its inverse modulo 2⁶⁴.
    @inlinable static var base: UInt64 { 0x9E37_79B9_7F4A_7C15 }
    @inlinable static var inverseBase: UInt64 { 0xF1DE_83E1_9937_733D }

    /// Creates an empty array.
    @inlinable public init() {}

    /// Returns the part of ``sum`` that an element contributes at an index.
    @inlinable
    static func term(_ element: Element, at index: Int) -> UInt64 {
        var term = LockstepCollections.digest(of: element)
        var power = base
        var rest = index
        while rest > 0 {
            if rest & 1 == 1 { term &*= power }
            power = power &* power
            rest = rest >> 1
        }
        return term
    }

    /// Adds an element at the end.
    @inlinable
    public mutating func append(_ element: Element) {
        sum &+= Self.term(element, at: count)
        tree.insert(element, for: (), at: AtEnd())
    }

    /// Adds an element at the beginning.
    @inlinable
    public mutating func prepend(_ element: Element) {
        sum = sum &* Self.base &+ Self.term(element, at: 0)
        tree.insert(element, for: (), at: ByRank(0))
        tree.revision.front -= 1
    }

    /// Removes and returns the last element; nil if there is none.
    @inlinable
    public mutating func popLast() -> Element? {
        guard !isEmpty, let element = tree.remove(at: ByRank(count - 1)) else { return nil }
        sum &-= Self.term(element, at: count)
        return element
    }

    /// Removes and returns the first element; nil if there is none.
    @inlinable
    public mutating func popFirst() -> Element? {
        guard !isEmpty, let element = tree.remove(at: ByRank(0)) else { return nil }
        tree.revision.front += 1
        sum = (sum &- Self.term(element, at: 0)) &* Self.inverseBase
        return element
    }
}

extension ReplicatedArray: RandomAccessCollection, MutableCollection, RangeReplaceableCollection {
    /// The position of the first element.
    @inlinable public var startIndex: Int { 0 }

    /// The position after the last element.
    @inlinable public var endIndex: Int { tree.count }

    /// The element at a position, which must be valid. Finding it takes logarithmic time.
    @inlinable
    public subscript(position: Int) -> Element {
        get { tree[rank: position].value }
        _modify {
            var (taken, path) = tree.take(at: ByRank(position))
            guard var element = taken.take().map({ $0.value }) else {
                preconditionFailure("an index must be in range")
            }
            sum &-= Self.term(element, at: position)
            defer {
                sum &+= Self.term(element, at: position)
                tree.replace(with: element, at: path)
            }
            yield &element
        }
    }

    /// Replaces the elements in a range. The time grows with the distance of the range from the nearer end.
    @inlinable
    public mutating func replaceSubrange(_ range: Range<Int>, with elements: some Collection<Element>) {
        precondition(range.lowerBound >= 0 && range.upperBound <= count, "a range must be within the array")
        if range.lowerBound < count - range.upperBound {
            let front = (0..<range.upperBound).compactMap { _ in popFirst() }
            for element in (front[..<range.lowerBound] + elements).reversed() { prepend(element) }
        } else {
            let back = (range.lowerBound..<count).compactMap { _ in popLast() }
            for element in Array(elements) + back.reversed().dropFirst(range.count) { append(element) }
        }
    }

    /// Returns an iterator, which is faster than a walk by positions.
    @inlinable public func makeIterator() -> Iterator { Iterator(tree) }

    /// Visits the elements that the array had when the iteration began.
    public struct Iterator: IteratorProtocol {
        @usableFromInline var base: Tree<Void, Element>.Iterator

        @inlinable init(_ tree: Tree<Void, Element>) { base = Tree.Iterator(tree) }

        /// Returns the next element; nil at the end.
        @inlinable public mutating func next() -> Element? {
            // Code that is not specialized would make a key path anew for each element, which takes microseconds.
            base.next().map { $0.value }
        }
    }
}

extension ReplicatedArray: ExpressibleByArrayLiteral, CustomStringConvertible {
    /// Creates an array from a literal.
    public init(arrayLiteral elements: Element...) { self.init(elements) }

    /// The elements, in the form of an array literal.
    public var description: String { Array(self).description }
}

extension ReplicatedArray: Equatable where Element: Equatable {
    /// Returns whether two arrays have the same elements in the same order.
    public static func == (one: Self, other: Self) -> Bool { one.count == other.count && one.elementsEqual(other) }
}

extension ReplicatedArray: StateCollection {
    /// The standard collection whose encoding this array shares.
    public static var shape: StateCollectionShape { .array(Element.self) }

    /// A hash of all elements and their order, which is the same in every process for equal arrays.
    @_documentation(visibility: internal)
    @inlinable public var digest: UInt64 { sum }

    /// The present point in the array's history.
    @_documentation(visibility: internal)
    public var revision: ReplicatedRevision { tree.revision }

    /// Returns the elements that have not changed since a revision; nil if the array does not descend from it.
    @_documentation(visibility: internal)
    public func unchangedRuns(since earlier: ReplicatedRevision) -> [UnchangedRun]? {
        tree.unchangedRuns(since: earlier)?.map {
            UnchangedRun($0, formerOffset: $0.lowerBound + revision.front - earlier.front)
        }
    }

    /// Returns the index of an element.
    public static func key(of element: Element, at offset: Int) -> Int { offset }

    /// Writes one element for a snapshot.
    @inlinable
    public static func write(_ element: Element, to writer: inout WireWriter) throws { try writer.write(element) }

    /// Reads one element of a snapshot, appends it, and returns true.
    @inlinable
    public mutating func add(from reader: inout WireReader) throws -> Bool {
        append(try reader.read(Element.self))
        return true
    }

    /// Encodes the elements as an array does.
    public func encode(to encoder: any Encoder) throws { try Array(self).encode(to: encoder) }

    /// Decodes the elements from an array.
    public init(from decoder: any Decoder) throws { self.init(try [Element](from: decoder)) }
}
