/// The form in which Redis keeps a few strings and integers.
struct Listpack {
    private static let headerBytes = 6
    private static let end: UInt8 = 0xFF

    private(set) var body: [UInt8] = []
    private var count = 0

    /// Returns the size of the length that follows an element, for walks from the end.
    private static func backlenSize(of size: Int) -> Int {
        1 + (1...4).count { size >> (7 * $0) > 0 }
    }

    /// Returns false for a string after which the releases of Redis and Valkey expect lengths of different sizes.
    static func isPortable(_ string: ByteString) -> Bool {
        let size = 5 + string.count
        return size < 128 || backlenSize(of: size) == backlenSize(of: size + 1)
    }

    /// Reads a string that holds a listpack, and returns its elements. Integers become their digits.
    static func elements(in outer: inout DumpInput) throws -> [ByteString] {
        let bytes = try outer.string().bytes
        var input = DumpInput(bytes)
        var elements: [ByteString] = []
        let totalBytes = try input.littleEndian(4)
        let count = try input.littleEndian(2)
        while case let start = input.position, case let first = try input.byte(), first != end {
            try outer.charge(0)
            elements.append(try element(after: first, in: &input))
            let size = backlenSize(of: input.position - start)
            // Some releases begin some lengths with a zero.
            _ = try input.bigEndian(input.byte() == 0 ? size : size - 1)
        }
        let hasCount = count == elements.count || count == UInt16.max
        guard totalBytes == bytes.count, input.position == bytes.count, hasCount else {
            throw DumpError.damaged("listpack")
        }
        return elements
    }

    private static func element(after first: UInt8, in input: inout DumpInput) throws -> ByteString {
        switch first {
        case ..<0x80: return ByteString(Int(first))
        case ..<0xC0: return try input.bytes(Int(first & 0x3F))
        case ..<0xE0:
            let bits = try Int(first & 0x1F) << 8 | Int(input.byte())
            return ByteString(bits < 4096 ? bits : bits - 8192)
        case ..<0xF0: return try input.bytes(Int(first & 0x0F) << 8 | Int(input.byte()))
        case 0xF0: return try input.bytes(Int(input.littleEndian(4)))
        case 0xF1...0xF4: return ByteString(try input.signed([2, 3, 4, 8][Int(first - 0xF1)]))
        default: throw DumpError.damaged("listpack")
        }
    }

    mutating func append(_ number: Int) {
        let start = body.count
        if (0..<128).contains(number) {
            body.append(UInt8(number))
        } else {
            let isShort = Int32(exactly: number) != nil
            body.append(isShort ? 0xF3 : 0xF4)
            body.append(littleEndian: number, size: isShort ? 4 : 8)
        }
        endElement(from: start)
    }

    mutating func append(_ string: ByteString) {
        let start = body.count
        body.append(string.count < 64 ? 0x80 | UInt8(string.count) : 0xF0)
        if string.count >= 64 { body.append(littleEndian: string.count, size: 4) }
        string.withBytes { body += $0 }
        endElement(from: start)
    }

    private mutating func endElement(from start: Int) {
        let size = body.count - start
        let groups = Self.backlenSize(of: size)
        for group in (0..<groups).reversed() {
            body.append(UInt8(size >> (7 * group) & 127) | (group == groups - 1 ? 0 : 128))
        }
        count += 1
    }

    var string: ByteString {
        var header: [UInt8] = []
        header.append(littleEndian: Self.headerBytes + body.count + 1, size: 4)
        header.append(littleEndian: UInt16(clamping: count), size: 2)
        return ByteString(header + body + [Self.end])
    }
}
