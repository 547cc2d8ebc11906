/// Reads the big-endian numbers, strings and arrays of Kafka's formats.
package struct ByteReader {
    /// The error for bytes that end early, or have an impossible length.
    package struct Malformed: Error { package init() {} }

    /// The most elements of all arrays together, because an element takes far more memory than its bytes in a request.
    private static let elementsMax = 200_000

    /// The bytes that have not been read.
    package private(set) var rest: ArraySlice<UInt8>
    private var elementsLeft = ByteReader.elementsMax

    package init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

    package mutating func take(_ count: Int) throws(Malformed) -> ArraySlice<UInt8> {
        guard count >= 0, count <= rest.count else { throw Malformed() }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    /// Passes over a field whose value does not matter. `field` is its name in the specification, for readers of the code.
    package mutating func skip<Number: FixedWidthInteger>(_ type: Number.Type, _ field: StaticString) throws(Malformed)
    {
        _ = try take(MemoryLayout<Number>.size)
    }

    private mutating func byte() throws(Malformed) -> UInt8 {
        guard let byte = rest.popFirst() else { throw Malformed() }
        return byte
    }

    package mutating func int8() throws(Malformed) -> Int { Int(Int8(bitPattern: try byte())) }
    package mutating func int16() throws(Malformed) -> Int { try int8() << 8 | Int(byte()) }
    package mutating func int32() throws(Malformed) -> Int { try int16() << 16 | int16() & 0xFFFF }
    package mutating func int64() throws(Malformed) -> Int { try int32() << 32 | int32() & 0xFFFF_FFFF }

    /// Reads a number in zigzag encoding, with seven bits in each byte. A number of 64 bits takes at most ten bytes.
    mutating func varint() throws(Malformed) -> Int {
        let bits = try unsignedVarint()
        return Int(bits >> 1) ^ -Int(bits & 1)
    }

    package mutating func unsignedVarint() throws(Malformed) -> UInt {
        var bits: UInt = 0
        for shift in stride(from: 0, to: 70, by: 7) {
            let byte = try byte()
            bits |= UInt(byte & 127) << shift
            if byte < 128 { return bits }
        }
        throw Malformed()
    }

    /// Reads the bytes after a length; nil for the length −1.
    private mutating func take(orNull count: Int) throws(Malformed) -> ArraySlice<UInt8>? {
        count == -1 ? nil : try take(count)
    }

    /// Reads bytes after a length in the encoding of ``varint()``; nil for null.
    mutating func varintBytes() throws(Malformed) -> ArraySlice<UInt8>? { try take(orNull: varint()) }

    /// Reads bytes. Null is read as no bytes.
    package mutating func bytes() throws(Malformed) -> [UInt8] { Array(try take(orNull: int32()) ?? []) }

    /// Reads a string. Null is read as the empty string.
    package mutating func string() throws(Malformed) -> String {
        String(decoding: try take(orNull: int16()) ?? [], as: UTF8.self)
    }

    /// Counts the elements of an array against the limit of all arrays.
    package mutating func admit(elements count: Int) throws(Malformed) {
        guard count >= 0, count <= elementsLeft else { throw Malformed() }
        elementsLeft -= count
    }

    /// Reads an array. Null is read as the empty array.
    mutating func array<Element>(_ element: (inout ByteReader) throws -> Element) throws -> [Element] {
        let count = try max(0, int32())
        try admit(elements: count)
        return try (0..<count).map { _ in try element(&self) }
    }
}
