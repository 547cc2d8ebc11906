import Glibc
import LockstepShards

/// An immutable sequence of bytes: a key, a field, an element or an argument. Up to 22 bytes need no allocation.
///
/// This type, ``HeapBytes`` and ``PackedStrings`` hold the unsafe memory of the store's values.
package struct ByteString: Sendable {
    private struct Inline: Equatable {
        static let capacity = 22

        // The unused bytes are zero, so equal strings have equal fields.
        var first: UInt64 = 0
        var second: UInt64 = 0
        var third: UInt32 = 0
        var fourth: UInt16 = 0
        var count: UInt8 = 0
    }

    private enum Storage {
        case inline(Inline)
        case heap(HeapBytes)
    }

    private let storage: Storage

    /// Creates a string of `count` bytes, all of which `fill` must write.
    package init(count: Int, fill: (UnsafeMutableRawBufferPointer) -> Void) {
        if count <= Inline.capacity {
            var inline = Inline()
            inline.count = UInt8(count)
            withUnsafeMutableBytes(of: &inline) { fill(UnsafeMutableRawBufferPointer(rebasing: $0[..<count])) }
            storage = .inline(inline)
        } else {
            storage = .heap(HeapBytes(count: count, fill: fill))
        }
    }

    package init(copying bytes: UnsafeRawBufferPointer) { self.init(count: bytes.count) { $0.copyMemory(from: bytes) } }

    package init(_ bytes: [UInt8]) { self = bytes.withUnsafeBytes(Self.init(copying:)) }

    package init(_ text: String) {
        var text = text
        self = text.withUTF8 { Self(copying: UnsafeRawBufferPointer($0)) }
    }

    /// Creates the decimal digits of a number.
    package init(_ number: Int) {
        var digits = 1
        var rest = number.magnitude
        while rest >= 10 {
            rest /= 10
            digits += 1
        }
        self.init(count: digits + (number < 0 ? 1 : 0)) { bytes in
            var rest = number.magnitude
            for index in bytes.indices.reversed() {
                bytes[index] = UInt8(ascii: "0") + UInt8(rest % 10)
                rest /= 10
            }
            if number < 0 { bytes[0] = UInt8(ascii: "-") }
        }
    }

    init(_ heap: HeapBytes) {
        storage = heap.count > Inline.capacity ? .heap(heap) : heap.withBytes(Self.init(copying:)).storage
    }

    /// The same bytes in the form that takes one word of an entry.
    var onHeap: HeapBytes {
        if case .heap(let heap) = storage { heap } else { withBytes(HeapBytes.init(copying:)) }
    }

    /// Returns the result of `body` for the bytes, which are valid only until `body` returns.
    @inline(__always)
    package func withBytes<Value>(_ body: (UnsafeRawBufferPointer) throws -> Value) rethrows -> Value {
        switch storage {
        case .inline(let inline):
            try withUnsafeBytes(of: inline) { try body(UnsafeRawBufferPointer(rebasing: $0[..<Int(inline.count)])) }
        case .heap(let heap): try heap.withBytes(body)
        }
    }

    package var bytes: [UInt8] { withBytes { Array($0) } }

    /// The string with its ASCII letters in upper case.
    package var uppercased: ByteString {
        withBytes { bytes in
            ByteString(count: bytes.count) { copy in
                for (index, byte) in bytes.enumerated() { copy[index] = byte &- 97 < 26 ? byte - 32 : byte }
            }
        }
    }

    /// Returns a copy of the bytes in a range.
    package func part(_ range: Range<Int>) -> ByteString {
        withBytes { ByteString(copying: UnsafeRawBufferPointer(rebasing: $0[range])) }
    }

    /// The beginning of the string as text of one line, for an error message.
    package var excerpt: String { part(0..<Swift.min(count, 128)).description }

    /// Returns the string as `redis-cli` reads it between double quotes. Three dots stand for the bytes after `bytesMax`.
    package func escaped(bytesMax: Int) -> String {
        var text = ""
        for byte in prefix(bytesMax) { text += Self.escapes[Int(byte)] }
        return count > bytesMax ? text + "..." : text
    }

    private static let escapes = (UInt8.min ... .max).map { byte -> String in
        switch Unicode.Scalar(byte) {
        case "\\", "\"", "\n", "\r", "\t": Unicode.Scalar(byte).escaped(asASCII: true)
        case " "..."~": String(Unicode.Scalar(byte))
        default: "\\x\(ByteString(hexadecimal: [byte]))"
        }
    }
}

extension ByteString: RandomAccessCollection {
    package var startIndex: Int { 0 }

    package var endIndex: Int {
        switch storage {
        case .inline(let inline): Int(inline.count)
        case .heap(let heap): heap.count
        }
    }

    package subscript(index: Int) -> UInt8 {
        precondition(indices.contains(index), "an index must be in range")
        return withBytes { $0[index] }
    }
}

extension ByteString: Hashable, Comparable {
    package static func == (one: Self, other: Self) -> Bool {
        if case .inline(let one) = one.storage, case .inline(let other) = other.storage { return one == other }
        return one.count == other.count && one.order(other) == 0
    }

    package static func < (one: Self, other: Self) -> Bool { one.order(other) < 0 }

    private func order(_ other: ByteString) -> Int {
        withBytes { own in
            other.withBytes { other in
                guard let start = own.baseAddress, let otherStart = other.baseAddress else {
                    return own.count - other.count
                }
                let difference = Int(memcmp(start, otherStart, Swift.min(own.count, other.count)))
                return difference != 0 ? difference : own.count - other.count
            }
        }
    }

    package func hash(into hasher: inout Hasher) { withBytes { hasher.combine(bytes: $0) } }
}

extension ByteString: ExpressibleByStringLiteral, CustomStringConvertible {
    package init(stringLiteral text: StaticString) {
        self = text.withUTF8Buffer { Self(copying: UnsafeRawBufferPointer($0)) }
    }

    /// The bytes as UTF-8, with replacement characters for invalid sequences.
    package var description: String { withBytes { String(decoding: $0, as: UTF8.self) } }
}

extension ByteString: ShardKey, WireCodable {
    package static var hasOneEncoding: Bool { true }
    package var keyBytes: [UInt8] { bytes }

    package var keyPosition: KeyPosition { withBytes(KeyPosition.init(ofKeyBytes:)) }

    package init(wire reader: inout WireReader) throws { self = try reader.readBytes(Self.init(copying:)) }

    package func write(to writer: inout WireWriter) throws {
        if case .heap(let heap) = storage { return try heap.write(to: &writer) }
        try withBytes { try writer.write(bytes: $0) }
    }

    package init(from decoder: any Decoder) throws {
        self.init(try decoder.singleValueContainer().decode([UInt8].self))
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(bytes)
    }
}
