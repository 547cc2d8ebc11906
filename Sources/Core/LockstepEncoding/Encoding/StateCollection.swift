/// A collection for large replicated state, which keeps its own hash up to date. `LockstepCollections` has such types.
///
/// Lockstep hashes a conforming value by its ``digest`` alone, also inside another value. A snapshot or a state transfer writes
/// a property of such a type element by element. The encoding is that of the standard collection of the same ``shape``, so
/// either type can read what the other has written. Later snapshots write only the elements that have changed.
@_documentation(visibility: internal)
public protocol StateCollection: RandomAccessCollection, WireCodable, Sendable {
    /// The part of an element that identifies it: the key in a map, the element of a set, or the index in an array.
    associatedtype Key: Encodable
    /// A point in the history of a collection. It should keep no element in memory.
    associatedtype Revision: Sendable

    /// The standard collection whose encoding this type has.
    static var shape: StateCollectionShape { get }

    /// A hash of all elements, which is the same in every process for equal collections. Reading it takes constant time.
    /// ``StateHasher/digest(seed:_:)`` hashes one element.
    var digest: UInt64 { get }

    /// The present point in the collection's history. Reading it takes constant time.
    var revision: Revision { get }

    /// Creates an empty collection.
    init()

    /// Returns the elements that the collection had at a revision too, in ascending order; nil if it cannot tell.
    func unchangedRuns(since revision: Revision) -> [UnchangedRun]?

    /// Returns the key of the element that has `offset` elements before it.
    static func key(of element: Element, at offset: Int) -> Key

    /// Writes an element as one value; for a map, as a key and then a value.
    static func write(_ element: Element, to writer: inout WireWriter) throws

    /// Reads an element and adds it. Returns false if a set or a map has that element or key already.
    mutating func add(from reader: inout WireReader) throws -> Bool
}

/// Consecutive elements of a ``StateCollection`` that had the same values, and were consecutive, at an earlier revision.
@_documentation(visibility: internal)
public struct UnchangedRun: Sendable, Equatable {
    /// The offsets of the elements from the start of the collection. The range is not empty.
    public let offsets: Range<Int>
    /// The offset that the first element had then, in an array. The elements of a map or a set are found by their keys.
    public let formerOffset: Int?

    /// Creates a run.
    public init(_ offsets: Range<Int>, formerOffset: Int? = nil) {
        self.offsets = offsets
        self.formerOffset = formerOffset
    }
}

/// The encoded form of a ``StateCollection``, with the types of its contents.
@_documentation(visibility: internal)
public enum StateCollectionShape {
    /// The form of an `Array`.
    case array(Any.Type)
    /// The form of a `Set`.
    case set(Any.Type)
    /// The form of a `Dictionary`.
    case map(key: Any.Type, value: Any.Type)

    package var tag: WireTag {
        switch self {
        case .array: .array
        case .set: .set
        case .map: .map
        }
    }
}

extension StateCollection {
    /// A function that writes the element at an offset.
    public typealias ElementWriter = (_ offset: Int, inout WireWriter) throws -> Void

    /// Returns the element that has `offset` elements before it.
    @inlinable
    package func element(at offset: Int) -> Element { self[index(startIndex, offsetBy: offset)] }

    /// Returns a writer that the compiler specializes for the caller's types. It is fastest for ascending offsets from 0 on.
    @inlinable
    public func makeElementWriter() -> ElementWriter {
        makeWriter { element, _, writer in try Self.write(element, to: &writer) }
    }

    @inlinable
    func makeWriter(_ write: @escaping (Element, _ offset: Int, inout WireWriter) throws -> Void) -> ElementWriter {
        var elements = makeIterator()
        var nextOffset = 0
        return { offset, writer in
            guard offset == nextOffset, let next = elements.next() else {
                return try write(element(at: offset), offset, &writer)
            }
            nextOffset += 1
            try write(next, offset, &writer)
        }
    }

    /// Writes all elements. The elements of a set or a map are sorted by their bytes, like those of the standard types.
    @inlinable
    public func write(to writer: inout WireWriter) throws {
        guard !writer.isHashing else { return try [UInt64(count), digest].write(to: &writer) }
        try write(to: &writer, by: makeElementWriter()) { makeWriter { try $2.write(Self.key(of: $0, at: $1)) } }
    }

    /// Writes all elements, or leaves them to the ``DeferredCollections`` of a snapshot.
    @usableFromInline
    func write(
        to writer: inout WireWriter, by writeElement: @escaping ElementWriter, makeKeyWriter: () -> ElementWriter
    ) throws {
        guard let deferred = DeferredCollections.current else {
            _ = try write(to: &writer, within: .max, by: writeElement)
            return
        }
        let start = writer.count
        let number = deferred.count
        if try write(to: &writer, within: DeferredCollections.longBytes, by: writeElement) { return }
        writer.truncate(to: start)
        let collection = DeferredCollection(
            type: Self.self, count: count, elementWriter: writeElement, keyWriter: makeKeyWriter(),
            nesting: (writer.depth + 1, writer.calls))
        deferred.add(collection, as: number, to: &writer)
    }

    /// Returns false, and leaves the encoding incomplete, as soon as the elements exceed some bytes.
    private func write(to writer: inout WireWriter, within bytesMax: Int, by writeElement: ElementWriter) throws -> Bool
    {
        guard Self.shape.tag != .array else {
            let start = writer.count
            try writer.writeContainer(.array, count: count) { writer in
                for offset in 0..<count {
                    try writer.writeCountedElement { try writeElement(offset, &$0) }
                    if writer.count - start > bytesMax { return }
                }
            }
            return writer.count - start <= bytesMax
        }
        // No encoded key is the beginning of another, so entries sort as their keys do.
        var sorter = try WireSorter(writer, count: count)
        for offset in 0..<count {
            try sorter.add(key: { try $0.writeCountedElement { try writeElement(offset, &$0) } })
            if sorter.byteCount > bytesMax { return false }
        }
        try sorter.append(to: &writer, as: Self.shape.tag, type: Self.self)
        return true
    }

    /// Reads a collection of this type's shape.
    @inlinable
    public init(wire reader: inout WireReader) throws { try self.init(wire: &reader) { try $0.add(from: &$1) } }

    /// Reads a collection with a form of ``add(from:)`` that the compiler has specialized for the caller's types.
    @usableFromInline
    package init(wire reader: inout WireReader, adding addNext: (inout Self, inout WireReader) throws -> Bool) throws {
        self.init()
        let start = reader.offset
        switch (try reader.readPresentHead(), Self.shape) {
        case (.array(let count), .array), (.set(let count), .set), (.map(let count), .map):
            try reader.readContents { reader in
                var unconsumed = reader.offset
                for _ in 0..<count {
                    try addNew(from: &reader, with: addNext)
                    reader.consume(from: &unconsumed)
                }
            }
        case (.bytes(let count), .array): for byte in try reader.readRaw(count) { try add(byte: byte) }
        case (let head, let shape):
            throw reader.unexpected(head, expected: "a value of the kind \(shape.tag)", at: start)
        }
    }

    /// Adds the next element, and throws if the collection has it already.
    package mutating func addNew(
        from reader: inout WireReader,
        with addNext: (inout Self, inout WireReader) throws -> Bool = { try $0.add(from: &$1) }
    ) throws {
        let start = reader.offset
        guard try addNext(&self, &reader) else { throw WireError.unordered(offset: start) }
    }

    /// Adds an element of a standard array of bytes, in which elements have no heads.
    mutating func add(byte: UInt8) throws {
        try WireWriter.bytes(of: byte).withUnsafeBytes { bytes in
            var reader = WireReader(bytes)
            try addNew(from: &reader)
        }
    }
}
