@_spi(Services) import Lockstep

/// A value that names an actor by key, and decides which shard has that actor.
///
/// Strings, integers, `UUID`, `Date` and `Decimal` are keys. For a type of your own, declare the conformance: `struct OrderID: ShardKey { … }`.
public protocol ShardKey: Hashable, Codable, Sendable {
    /// The bytes that decide the key's ``slot``. Equal keys must have equal bytes, in every release.
    ///
    /// A string has its UTF-8, an integer has its decimal digits, and a `UUID` has its text in lowercase. Any other type has its
    /// encoding by default. `host` computes the bytes of some sample keys, and refuses a release that changes them. So this property
    /// must not trap for any key that can be decoded.
    var keyBytes: [UInt8] { get throws }

    /// The position of ``keyBytes``. A type implements this only to compute the same position without an array.
    var keyPosition: KeyPosition { get throws }

    /// True if equal keys with equal ``keyBytes`` have equal encodings. A shard on disk then finds a key with one lookup, and can cache its entry.
    static var hasOneEncoding: Bool { get }
}

extension ShardKey {
    /// False, because `==` may ignore a part of the key.
    public static var hasOneEncoding: Bool { false }

    /// The encoding of the key.
    public var keyBytes: [UInt8] { get throws { try WireWriter.bytes(of: self) } }

    /// The key's slot, from 0 to 16,383: the same as in Redis Cluster.
    ///
    /// It is the CRC-16/XMODEM of ``keyBytes``, modulo 16,384. If there are bytes between the first `{` and the next `}`, only those
    /// count. So `{ann}.savings` and `{ann}.checking` are always in one shard.
    public var slot: Int { get throws { Slot.of(digest: try digest) } }

    /// The position of ``keyBytes``.
    @inlinable public var keyPosition: KeyPosition {
        get throws {
            if Self.self == String.self, let text = self as? String { return Slot.position(of: text) }
            if Self.self == Int.self, let number = self as? Int { return Slot.position(of: String(number)) }
            return try keyBytes.withUnsafeBytes(KeyPosition.init(ofKeyBytes:))
        }
    }

    /// The number by which a ``KeyedMap`` is sorted.
    @inlinable var digest: UInt64 { get throws { try keyPosition.rawValue } }
}

extension ShardKey {
    /// The positions of those sample keys that the type can decode, by a hash of each sample's encoding.
    static var samplePositions: [String: UInt64] {
        let texts = ["Sample Key", " {tag}.é/1:a@b ", "3F2504E0-4F89-41D3-9A0C-0305E82C3301", "1234567"]
        let scalars = texts.map(WireWriter.bytes(ofPlain:)) + [7, -7, 1_234_567].map(WireWriter.bytes(ofPlain:))
        let samples = scalars + [TypeDescriber.sample(of: Self.self)].compactMap(\.self)
        return samples.reduce(into: [:]) { positions, sample in
            // A sample that is no key of this type shows nothing.
            positions[String(FNV1a.hash32(sample), radix: 16)] = try? (WireReader.value(in: sample) as Self).digest
        }
    }
}

extension ShardKey where Self: BinaryInteger {
    /// True.
    public static var hasOneEncoding: Bool { true }

    /// The decimal digits.
    public var keyBytes: [UInt8] { Array(String(self).utf8) }
}

extension String: ShardKey {
    /// True.
    public static var hasOneEncoding: Bool { true }

    /// The UTF-8 of the string.
    public var keyBytes: [UInt8] { Array(utf8) }
}

extension Int: ShardKey {}
extension Int32: ShardKey {}
extension Int64: ShardKey {}
extension UInt: ShardKey {}
extension UInt32: ShardKey {}
extension UInt64: ShardKey {}

/// The 16,384 parts of the key space, which move between shards whole.
@usableFromInline
enum Slot {
    static let count = 1 << 14
    static let all = 0..<count
    /// The number of bits below the slot in a digest, whose upper 14 bits are the slot.
    private static let shift: UInt64 = 50

    /// The table of CRC-16/XMODEM: the remainder of each byte for the polynomial 0x1021.
    private static let remainders = (0..<256).map { (byte: UInt16) in
        (0..<8).reduce(byte << 8) { crc, _ in crc & 0x8000 == 0 ? crc << 1 : crc << 1 ^ 0x1021 }
    }

    static func of(digest: UInt64) -> Int { Int(digest >> shift) }

    /// Returns the digests of the keys in some slots, of which there must be at least one.
    static func digests(in slots: Range<Int>) -> ClosedRange<UInt64> {
        UInt64(slots.lowerBound) << shift...(UInt64(slots.upperBound) << shift) &- 1
    }

    @usableFromInline
    static func position(of text: String) -> KeyPosition {
        var text = text
        return text.withUTF8 { KeyPosition(ofKeyBytes: UnsafeRawBufferPointer($0)) }
    }

    /// Returns the slot of a key in the upper bits, and a hash of the whole key in the other bits.
    static func digest(of bytes: UnsafeRawBufferPointer) -> UInt64 {
        // As in Redis Cluster, a key with a hash tag gets the slot of that tag.
        var hashed = bytes[...]
        if let open = bytes.firstIndex(of: UInt8(ascii: "{")),
            let close = bytes[open...].firstIndex(of: UInt8(ascii: "}")),
            close > open + 1
        {
            hashed = bytes[open + 1..<close]
        }
        let remainders = remainders
        let crc = hashed.reduce(0 as UInt16) { $0 << 8 ^ remainders[Int(UInt8(truncatingIfNeeded: $0 >> 8) ^ $1)] }
        return UInt64(Int(crc) % count) << shift | StableHash.of(bytes) >> (64 - shift)
    }
}
