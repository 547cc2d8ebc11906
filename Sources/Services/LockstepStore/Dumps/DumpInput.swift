import CLZF

/// Reads the numbers and strings of RDB. For any bytes, it returns a value or throws.
struct DumpInput {
    /// The memory that an element takes beside its bytes.
    static let elementBytes = 32

    /// Returns further bytes; none at the end.
    private let refill: () throws -> [UInt8]
    private var buffer: [UInt8]
    private var offset = 0
    private var passed = (count: 0, checksum: CRC64())
    /// The memory that the strings may still take. Compression lets a short input stand for much data.
    var bytesLeft = Int.max

    init(_ bytes: [UInt8] = [], refill: @escaping () throws -> [UInt8] = { [] }) {
        buffer = bytes
        self.refill = refill
    }

    /// The number of bytes that were read.
    var position: Int { passed.count + offset }

    /// Returns the checksum of the bytes that were read.
    mutating func checksum() -> UInt64 {
        passed.checksum.add(buffer[..<offset])
        passed.count += offset
        buffer.removeFirst(offset)
        offset = 0
        return passed.checksum.value
    }

    mutating func charge(_ bytes: Int) throws {
        guard bytes <= bytesLeft - Self.elementBytes else {
            throw DumpError("The value is too large for one command. Use `lockstep store import`.")
        }
        bytesLeft -= bytes + Self.elementBytes
    }

    /// Passes some bytes, and returns their place in the buffer.
    private mutating func take(_ count: Int) throws -> Range<Int> {
        while buffer.count - offset < count {
            let more = try refill()
            guard !more.isEmpty else { throw DumpError.cut }
            _ = checksum()
            buffer += more
        }
        offset += count
        return offset - count..<offset
    }

    mutating func byte() throws -> UInt8 { UInt8(try bigEndian(1)) }

    mutating func bigEndian(_ size: Int) throws -> UInt64 { try take(size).reduce(0) { $0 << 8 | UInt64(buffer[$1]) } }

    mutating func littleEndian(_ size: Int) throws -> UInt64 { try bigEndian(size).byteSwapped >> (64 - 8 * size) }

    /// Reads a little-endian number with a sign.
    mutating func signed(_ size: Int) throws -> Int {
        Int(truncatingIfNeeded: try bigEndian(size).byteSwapped) >> (64 - 8 * size)
    }

    mutating func bytes(_ count: Int) throws -> ByteString {
        try checkSize(count)
        let range = try take(count)
        return buffer[range].withUnsafeBytes(ByteString.init(copying:))
    }

    private mutating func checkSize(_ count: Int) throws {
        guard count <= StringValue.bytesMax else {
            throw DumpError("A string has \(count) bytes; the limit is \(StringValue.bytesMax).")
        }
        try charge(count)
    }

    /// Reads a number in the encoding of lengths.
    mutating func number() throws -> UInt64 { try number(after: byte()) }

    private mutating func number(after first: UInt8) throws -> UInt64 {
        switch first {
        case ..<0x40: UInt64(first)
        case ..<0x80: try UInt64(first & 0x3F) << 8 | bigEndian(1)
        case 0x80: try bigEndian(4)
        case 0x81: try bigEndian(8)
        default: throw DumpError.damaged("length")
        }
    }

    /// Reads a number that is far from overflowing.
    mutating func count() throws -> Int { min(Int(clamping: try number()), Interpreter.statedCountMax) }

    mutating func string() throws -> ByteString {
        let first = try byte()
        switch first {
        case 0xC0...0xC2:
            try charge(0)
            return ByteString(try signed(1 << Int(first & 3)))
        case 0xC3: return try decompress(count(), to: count())
        default: return try bytes(Int(clamping: number(after: first)))
        }
    }

    private mutating func decompress(_ compressedSize: Int, to size: Int) throws -> ByteString {
        let compressed = try bytes(compressedSize)
        try checkSize(size)
        guard compressedSize > 0, size > 0 else { throw DumpError.damaged("compressed string") }
        var written: UInt32 = 0
        let string = ByteString(count: size) { output in
            written = compressed.withBytes {
                lzf_decompress($0.baseAddress, UInt32($0.count), output.baseAddress, UInt32(size))
            }
        }
        guard written == size else { throw DumpError.damaged("compressed string") }
        return string
    }
}
