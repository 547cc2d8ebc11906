import FoundationEssentials

/// A type that writes itself as one value of the format, without the detour through `Encodable`.
///
/// The bytes must match the output of the type's `Encodable` conformance. A type with fields writes them in the order
/// of their names: shorter names first, names of one length as their UTF-8 sorts, and no fields that are nil.
///
/// ```swift
/// struct Item: WireCodable {
///     var id: Int
///     var note: String?
///
///     func write(to writer: inout WireWriter) throws {
///         try writer.writeFields(note == nil ? 1 : 2) { writer in
///             try writer.writeField("id", id)
///             try writer.writeField("note", note)
///         }
///     }
///
///     init(wire reader: inout WireReader) throws {
///         var fields = try reader.readFields()
///         let id: Int = try fields.read("id", from: &reader)
///         let note: String? = try fields.read("note", from: &reader)
///         try fields.finish(&reader)
///         self.init(id: id, note: note)
///     }
/// }
/// ```
///
/// Setting all properties at the end, where nothing can throw any more, saves copies of the values read so far. The
/// macro `Wire()` writes all this.
@_documentation(visibility: internal)
public protocol WireWritable: Encodable {
    /// Appends exactly one value.
    func write(to writer: inout WireWriter) throws

    /// The size of the encoded value in bytes; nil if computing it is as much work as writing the value.
    var encodedSize: Int? { get }
}

extension WireWritable {
    /// Nil by default: the size is unknown until the value is written.
    @inlinable public var encodedSize: Int? { nil }
}

/// A type that reads itself from one value of the format, without the detour through `Decodable`.
@_documentation(visibility: internal)
public protocol WireReadable: Decodable {
    /// Reads exactly one value, and reads it once: a snapshot frees the bytes of a long collection while they are read.
    init(wire reader: inout WireReader) throws
}

/// A type with the fast path in both directions.
@_documentation(visibility: internal)
public typealias WireCodable = WireReadable & WireWritable

// The path is chosen by the static type, never by the value: `as? any WireWritable` on a value would look through an
// optional, and find different conformances for nil and for a present value.
//
// Where the compiler sees that a type has the fast path, it picks one of the more specific overloads, which cast
// nothing. All of them write the same bytes.

extension WireWriter {
    /// Appends any value. An error that the value's own `encode(to:)` throws passes through.
    @inlinable
    public mutating func write<T: Encodable>(_ value: T) throws {
        guard let type = T.self as? any WireWritable.Type else { return try writeTree(value) }
        try write(value, as: type)
    }

    /// Appends a value of a type with the fast path.
    @inlinable @inline(__always)
    public mutating func write<T: WireWritable>(_ value: T) throws { try value.write(to: &self) }

    /// Appends an array of elements with the fast path.
    @inlinable
    public mutating func write<T: WireWritable>(_ elements: [T]) throws {
        if T.self == UInt8.self { return try elements.write(to: &self) }
        try writeContainer(.array, count: elements.count) { writer in
            if T.self == Int.self { return writer.writeIntegers(unsafeBitCast(elements, to: [Int].self)) }
            for element in elements { try element.write(to: &writer) }
        }
    }

    /// Appends nil or a value with the fast path.
    @inlinable
    public mutating func write<T: WireWritable>(_ value: T?) throws {
        guard let value else { return writeTag(.absent) }
        let start = count
        try value.write(to: &self)
        markPresent(from: start)
    }

    @inlinable
    mutating func write<T, W: WireWritable>(_ value: T, as type: W.Type) throws {
        // W is T: it was cast from it.
        try unsafeBitCast(value, to: W.self).write(to: &self)
    }

    /// Writes a value through its `encode(to:)`.
    @usableFromInline
    mutating func writeTree<T: Encodable>(_ value: T) throws {
        guard calls < WireLimit.calls else { throw WireError.tooDeep(limit: WireLimit.calls) }
        if try writeData(value) { return }
        let snapshot = calls == 0 && !isHashing ? DeferredCollections.current : nil
        let placeholders = snapshot?.count
        let node = TreeNode(TreeStore(nestedIn: self), depth: depth)
        try value.encode(to: TreeEncoder(node: node, calls: calls + 1, codingPath: []))
        let start = count
        try node.emit(to: &self)
        // A value with a placeholder is not complete yet.
        if let snapshot, snapshot.checksDecoding, snapshot.count == placeholders {
            try checkDecoding(T.self, at: start)
        }
    }

    /// Throws unless the last value can be decoded. Its `init(from:)` may refuse what its `encode(to:)` has written.
    private func checkDecoding(_ type: Any.Type, at start: Int) throws {
        guard let type = type as? any Decodable.Type else { return }
        try withBytes { bytes in
            var reader = WireReader(.init(rebasing: bytes[start...]))
            _ = try reader.read(type)
        }
    }

    /// Writes Foundation's `Data` without a copy in a tree. Returns false for any other value, and for empty data.
    private mutating func writeData<T>(_ value: T) throws -> Bool {
        guard T.self == Data.self, let data = value as? Data, !data.isEmpty else { return false }
        try data.withUnsafeBytes { try write(bytes: $0) }
        return true
    }

    /// Writes the elements of an array, for which the path is chosen once.
    mutating func writeElements<T: Encodable>(_ elements: [T]) throws {
        // A type that the compiler knows is written many times faster.
        if T.self == Int.self { return writeIntegers(unsafeBitCast(elements, to: [Int].self)) }
        if let type = T.self as? any WireWritable.Type { return try writeElements(elements, as: type) }
        for element in elements { try writeTree(element) }
    }

    /// Integers that take a byte each are written together.
    @usableFromInline
    mutating func writeIntegers(_ integers: [Int]) {
        integers.withUnsafeBufferPointer { integers in
            var written = 0
            while written < integers.count {
                room.reserve(integers.count - written)
                written += room.storeShort(from: integers[written...])
                guard written < integers.count else { return }
                integers[written].writeLong(to: &self)
                written += 1
            }
        }
    }

    private mutating func writeElements<T, W: WireWritable>(_ elements: [T], as type: W.Type) throws {
        // W is T, as above.
        for element in unsafeBitCast(elements, to: [W].self) { try element.write(to: &self) }
    }
}

extension WireReader {
    /// Reads a value. An error that the type's own `init(from:)` throws passes through.
    @inlinable
    public mutating func read<T: Decodable>(_ type: T.Type = T.self) throws -> T {
        guard let type = T.self as? any WireReadable.Type else { return try readTree(T.self) }
        return try read(T.self, as: type)
    }

    /// Reads a value of a type with the fast path.
    @inlinable @inline(__always)
    public mutating func read<T: WireReadable>(_ type: T.Type = T.self) throws -> T { try T(wire: &self) }

    /// Reads bytes with code that is specialized in this module: a caller's would look up the array's type each time.
    @usableFromInline
    mutating func readByteArray() throws -> [UInt8] { try [UInt8](wire: &self) }

    /// Reads an array of elements with the fast path.
    @inlinable
    public mutating func read<T: WireReadable>(_ type: [T].Type = [T].self) throws -> [T] {
        if T.self == UInt8.self { return unsafeBitCast(try readByteArray(), to: [T].self) }
        guard peekByte() == WireTag.array.rawValue else { return try [T](wire: &self) }
        offset += 1
        let count = try readCount()
        return try readContents { reader in
            if T.self == Int.self { return unsafeBitCast(try reader.readIntegers(count), to: [T].self) }
            return try reader.readArray(count) { try T(wire: &$0) }
        }
    }

    /// Reads nil or a value with the fast path.
    @inlinable
    public mutating func read<T: WireReadable>(_ type: T?.Type = T?.self) throws -> T? {
        switch peekByte() {
        case WireTag.absent.rawValue:
            offset += 1
            return nil
        case WireTag.some.rawValue:
            offset += 1
        default: break
        }
        return try T(wire: &self)
    }

    @inlinable
    mutating func read<T, W: WireReadable>(_ type: T.Type, as wire: W.Type) throws -> T {
        // W is T: it was cast from it.
        unsafeBitCast(try W(wire: &self), to: T.self)
    }

    /// Reads a value through its `init(from:)`. The form is checked first, so that the type sees no malformed input.
    @usableFromInline
    mutating func readTree<T: Decodable>(_ type: T.Type) throws -> T {
        var end = self
        try end.skip()
        let value = try TreeDecoder(reader: self, codingPath: []).initialize(T.self)
        offset = end.offset
        return value
    }

    /// Reads `count` elements, for which the path is chosen once.
    mutating func readElements<T: Decodable>(_ count: Int, of type: T.Type) throws -> [T] {
        if T.self == Int.self { return unsafeBitCast(try readIntegers(count), to: [T].self) }
        if let type = T.self as? any WireReadable.Type { return try readElements(count, as: type) }
        return try readArray(count) { try $0.readTree(T.self) }
    }

    private mutating func readElements<T, W: WireReadable>(_ count: Int, as type: W.Type) throws -> [T] {
        // W is T, as above.
        unsafeBitCast(try readArray(count) { try W(wire: &$0) }, to: [T].self)
    }

    /// Integers that take a byte each are read together.
    @usableFromInline
    mutating func readIntegers(_ count: Int) throws -> [Int] {
        var integers: [Int] = []
        integers.reserveCapacity(min(count, WireLimit.reserved))
        while integers.count < count {
            let end = offset + min(count - integers.count, left)
            while offset < end {
                let byte = base.load(fromByteOffset: offset, as: UInt8.self)
                guard byte < WireTag.integerLimit else { break }
                integers.append(Int(byte))
                offset &+= 1
            }
            if integers.count < count { integers.append(try Int(wire: &self)) }
        }
        return integers
    }

    @inlinable
    mutating func readArray<T>(
        _ count: Int,
        element: (inout WireReader) throws -> T
    ) throws -> [T] {
        var elements: [T] = []
        elements.reserveCapacity(min(count, WireLimit.reserved))
        for _ in 0..<count { elements.append(try element(&self)) }
        return elements
    }
}
