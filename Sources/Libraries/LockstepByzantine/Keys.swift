import FoundationEssentials
import Lockstep
import LockstepCrypto

/// The public Ed25519 key of a party or a client (RFC 8032). Its text, and its `Codable` form, is 64 hexadecimal digits.
public struct PublicKey: Sendable, Hashable, Comparable, Codable, LosslessStringConvertible {
    package let bytes: [UInt8]

    package init(bytes: [UInt8]) { self.bytes = bytes }

    /// Reads a key's text; nil if it is not 64 hexadecimal digits.
    public init?(_ text: String) {
        guard let bytes = [UInt8](hexadecimal: text), bytes.count == Ed25519Key.byteCount else { return nil }
        self.bytes = bytes
    }

    /// The key as 64 hexadecimal digits.
    public var description: String { bytes.hexadecimal }

    /// Orders keys by their text, so that a machine can go through a set of them in one order.
    public static func < (one: Self, other: Self) -> Bool { one.bytes.lexicographicallyPrecedes(other.bytes) }

    /// Decodes the key from its text.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        // The description of a type's fields decodes an empty text.
        guard case let text = try container.decode(String.self), let key = text.isEmpty ? Self(bytes: []) : Self(text)
        else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: "A public key must be 64 hexadecimal digits.")
        }
        self = key
    }

    /// Encodes the key as its text.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(description)
    }
}

/// The private Ed25519 key of a party or a client. Printing the key shows only its public half.
public struct PrivateKey: Sendable, CustomStringConvertible, CustomReflectable {
    /// The key by which others check this key's signatures.
    public let publicKey: PublicKey
    fileprivate let key: Ed25519Key

    /// Creates a new random key.
    public init() { self.init(Ed25519Key()) }

    /// Reads a key from its ``secret``.
    ///
    /// - Throws: ``ByzantineError/Code/invalidConfiguration`` if the text is malformed.
    public init(secret: String) throws(ByzantineError) {
        guard let seed = [UInt8](hexadecimal: secret.filter { !$0.isWhitespace }), seed.count == Ed25519Key.byteCount
        else {
            throw ByzantineError(
                .invalidConfiguration, "A private key must be 64 hexadecimal digits. Use the `secret` of a key.")
        }
        self.init(Ed25519Key(seed: seed))
    }

    private init(_ key: Ed25519Key) {
        self.key = key
        publicKey = PublicKey(bytes: key.publicKey)
    }

    /// The key as 64 hexadecimal digits. Keep the text in a file that only its owner can read.
    public var secret: String { key.seed.hexadecimal }

    /// A text that names the public key.
    public var description: String { "the private key of \(publicKey)" }

    /// An empty mirror, so that `dump` shows no secret.
    public var customMirror: Mirror { Mirror(self, children: []) }
}

/// A SHA-256 hash.
package typealias Digest = [UInt8]

/// Hashes and signatures, from libcrypto. The simulator has quicker signatures.
package struct Cryptography: Sendable {
    package typealias Sign = @Sendable (_ text: [UInt8]) -> [UInt8]
    package typealias Verify = @Sendable (_ signature: [UInt8], _ text: [UInt8], _ key: [UInt8]) -> Bool

    /// Hashes a header and a body. The header must tell the purpose of the hash, and its own length.
    package static func hash(_ header: [UInt8], _ body: [UInt8]) -> Digest {
        body.withUnsafeBytes { HashFunction.sha256.hash(header, followedBy: $0) }
    }

    package static let verify: Verify = { signature, text, key in
        Ed25519Key.isValid(signature, of: text, publicKey: key)
    }

    package static func signing(with privateKey: PrivateKey) -> Sign {
        { text in privateKey.key.sign(text) }
    }
}

extension [UInt8] {
    init?(hexadecimal text: String) {
        let digits = text.compactMap { $0.isASCII ? $0.hexDigitValue : nil }
        guard digits.count == text.count, digits.count.isMultiple(of: 2) else { return nil }
        self = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }

    var hexadecimal: String {
        let digits = Array("0123456789abcdef".utf8)
        return String(decoding: flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }

    /// Creates the eight bytes of a number, the least significant first.
    init(number: UInt64) { self = (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) } }
}
