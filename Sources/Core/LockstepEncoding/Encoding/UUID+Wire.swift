import FoundationEssentials

extension UUID: WireCodable {
    /// Writes the text form in uppercase, as `Codable` does.
    public func write(to writer: inout WireWriter) { withText(isUppercase: true) { writer.writeString($0) } }

    /// Reads the text form in either case.
    public init(wire reader: inout WireReader) throws {
        let start = reader.offset
        switch try reader.readPresentHead() {
        case .string(let count):
            guard let id = UUID(text: try reader.readRaw(count)) else {
                throw WireError.unexpected(offset: start, found: "another String", expected: "a UUID")
            }
            self = id
        case let head: throw reader.unexpected(head, expected: "a UUID", at: start)
        }
    }

    /// Always 37.
    public var encodedSize: Int? { 1 + Self.textCount }
}

extension UUID {
    /// The length of the text form: 32 digits and 4 hyphens.
    private static let textCount = 36
    private static let hyphen = UInt8(ascii: "-")
    /// The position in the text of the two digits of each byte.
    private static let digitPositions = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34]
    private static let hyphenPositions = [8, 13, 18, 23]
    /// The value of each hexadecimal digit, and 255 for other bytes. Branches on random digits would be mispredicted.
    private static let digitValues = (0...UInt8.max).map { UInt8(Character(Unicode.Scalar($0)).hexDigitValue ?? 255) }

    /// Creates a UUID from its first and its last eight bytes, most significant first.
    package init(high: UInt64, low: UInt64) {
        self.init(uuid: unsafeBitCast((high.bigEndian, low.bigEndian), to: uuid_t.self))
    }

    private init?(text: UnsafeRawBufferPointer) {
        guard text.count == Self.textCount, Self.hyphenPositions.allSatisfy({ text[$0] == Self.hyphen }) else {
            return nil
        }
        let values = Self.digitValues
        var bits: UInt128 = 0
        for position in Self.digitPositions {
            let upper = values[Int(text[position])]
            let lower = values[Int(text[position + 1])]
            guard upper | lower < 16 else { return nil }
            bits = bits << 8 | UInt128(upper << 4 | lower)
        }
        self.init(high: UInt64(bits >> 64), low: UInt64(truncatingIfNeeded: bits))
    }

    /// Calls `body` with the text form, without an allocation.
    package func withText<Result>(isUppercase: Bool, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        let digits: StaticString = isUppercase ? "0123456789ABCDEF" : "0123456789abcdef"
        return withUnsafeTemporaryAllocation(byteCount: Self.textCount, alignment: 1) { text in
            text.initializeMemory(as: UInt8.self, repeating: Self.hyphen)
            withUnsafeBytes(of: uuid) { bytes in
                for (byte, position) in zip(bytes, Self.digitPositions) {
                    text[position] = digits.utf8Start[Int(byte >> 4)]
                    text[position + 1] = digits.utf8Start[Int(byte & 0xF)]
                }
            }
            return body(UnsafeRawBufferPointer(text))
        }
    }
}
