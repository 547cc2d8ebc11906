import FoundationEssentials

extension Decimal: WireCodable {
    /// Writes the fields that `Codable` writes. Equal numbers, such as 0 and 0.00, get the same fields.
    public func write(to writer: inout WireWriter) throws {
        let parts = try DecimalParts.isLayoutKnown ? DecimalParts(inMemoryOf: self) : DecimalParts(encoding: self)
        try parts.write(to: &writer)
    }

    /// Reads any form of a number.
    public init(wire reader: inout WireReader) throws {
        let parts = try DecimalParts(wire: &reader)
        self = try DecimalParts.isLayoutKnown ? parts.inMemory : parts.decoded()
    }
}

/// A `Decimal` in its canonical form: the mantissa has as few trailing zeros as the exponent allows, and zero has the exponent 0.
///
/// A negative zero is NaN, as in Foundation.
struct DecimalParts: Equatable {
    private let isNegative: Bool
    private var exponent: Int8
    private var mantissa: UInt128

    /// The number of 16-bit words in a mantissa.
    private static let wordCount = 8

    /// Creates the canonical form of a number, of whose mantissa only the lowest `length` words count.
    private init(isNegative: Bool, exponent: Int8, words: UInt128, length: Int) {
        self.isNegative = isNegative
        mantissa = words & ~(UInt128.max << (16 * length))
        self.exponent = mantissa == 0 ? 0 : exponent
        while mantissa != 0, self.exponent < .max, mantissa.isMultiple(of: 10) {
            mantissa /= 10
            self.exponent += 1
        }
    }

    /// The number of words that the mantissa needs.
    private var length: Int { Self.wordCount - mantissa.leadingZeroBitCount / 16 }

    private var isCompact: Bool { mantissa != 0 }
}

// MARK: - The encoding

extension DecimalParts {
    func write(to writer: inout WireWriter) throws {
        try writer.writeFields(5) { writer in
            try writer.writeField("length", length)
            try writer.writeField("exponent", exponent)
            writer.writeName("mantissa")
            try writer.writeContainer(.array, count: Self.wordCount) { writer in
                for index in 0..<Self.wordCount {
                    UInt16(truncatingIfNeeded: mantissa >> (16 * index)).write(to: &writer)
                }
            }
            try writer.writeField("isCompact", isCompact)
            try writer.writeField("isNegative", isNegative)
        }
    }

    init(wire reader: inout WireReader) throws {
        let start = reader.offset
        var fields = try reader.readFields()
        let length: Int = try fields.read("length", from: &reader)
        let exponent: Int8 = try fields.read("exponent", from: &reader)
        try fields.require("mantissa", in: &reader)
        guard case .array(Self.wordCount) = try reader.readPresentHead(), (0...Self.wordCount).contains(length) else {
            throw WireError.unexpected(offset: start, found: "a mantissa of another length", expected: "a Decimal")
        }
        var words: UInt128 = 0
        for index in 0..<Self.wordCount { words |= UInt128(try UInt16(wire: &reader)) << (16 * index) }
        _ = try fields.read("isCompact", from: &reader, as: Bool.self)
        let isNegative: Bool = try fields.read("isNegative", from: &reader)
        try fields.finish(&reader)
        self.init(isNegative: isNegative, exponent: exponent, words: words, length: length)
    }
}

// MARK: - Through Codable

extension DecimalParts {
    /// Takes a number apart through its `encode(to:)`, which works with every Foundation.
    init(encoding number: Decimal) throws {
        var writer = WireWriter()
        try writer.writeTree(number)
        self = try writer.withBytes { bytes in
            var reader = WireReader(bytes)
            return try DecimalParts(wire: &reader)
        }
    }

    /// Returns the number through its `init(from:)`.
    func decoded() throws -> Decimal {
        var writer = WireWriter()
        try write(to: &writer)
        return try writer.withBytes { bytes in
            var reader = WireReader(bytes)
            return try reader.readTree(Decimal.self)
        }
    }
}

// MARK: - Through memory

// Foundation shows a mantissa only to an encoder, which takes many allocations. The layout in memory is private, and is therefore
// tried on some numbers before it is used.
extension DecimalParts {
    private static let flagsOffset = 1
    private static let mantissaOffset = 4
    private static let lengthShift: UInt8 = 4
    private static let negativeFlag: UInt8 = 8
    private static let compactFlag: UInt8 = 4

    /// True if this process's Foundation lays a `Decimal` out as expected.
    static let isLayoutKnown: Bool = {
        guard MemoryLayout<Decimal>.size == mantissaOffset + MemoryLayout<UInt128>.size else { return false }
        let numbers: [Decimal] = [0, .nan, 700, Decimal(-1) / 7, Decimal(UInt64.max), .greatestFiniteMagnitude]
        return numbers.allSatisfy { number in
            // The path through `Codable` reports the error.
            guard let parts = try? DecimalParts(encoding: number) else { return false }
            return withUnsafeBytes(of: parts.inMemory) { Array($0) } == withUnsafeBytes(of: number) { Array($0) }
        }
    }()

    init(inMemoryOf number: Decimal) {
        self = withUnsafeBytes(of: number) { bytes in
            let flags = bytes[Self.flagsOffset]
            return DecimalParts(
                isNegative: flags & Self.negativeFlag != 0, exponent: Int8(bitPattern: bytes[0]),
                words: bytes.loadUnaligned(fromByteOffset: Self.mantissaOffset, as: UInt128.self),
                length: Int(flags >> Self.lengthShift))
        }
    }

    var inMemory: Decimal {
        var flags = UInt8(length) << Self.lengthShift
        if isNegative { flags |= Self.negativeFlag }
        if isCompact { flags |= Self.compactFlag }
        var number = Decimal()
        withUnsafeMutableBytes(of: &number) { bytes in
            bytes[0] = UInt8(bitPattern: exponent)
            bytes[Self.flagsOffset] = flags
            bytes.storeBytes(of: mantissa, toByteOffset: Self.mantissaOffset, as: UInt128.self)
        }
        return number
    }
}
