import CLockstep
import Lockstep

/// The public Ed25519 key of a party or a client (RFC 8032). Its text, and its `Codable` form, is 64 hexadecimal digits.
public struct PublicKey: Sendable, Hashable, Comparable, Codable, LosslessStringConvertible {
    package let bytes: [UInt8]

    package init(bytes: [UInt8]) { self.bytes = bytes }

    /// Reads a key's text; nil if it is not 64 hexadecimal digits.
    public init?(_ text: String) {
        guard let bytes = [UInt8](hexadecimal: text), bytes.count == 32 else { return nil }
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
    fileprivate let seed: [UInt8]

    /// Creates a new random key.
    ///
    /// - Throws: ``ByzantineError/Code/invalidConfiguration`` if the host has no libcrypto.
    public init() throws(ByzantineError) {
        try self.init(secret: (0..<32).map { _ in UInt8.random(in: 0...255) }.hexadecimal)
    }

    /// Reads a key from its ``secret``.
    ///
    /// - Throws: ``ByzantineError/Code/invalidConfiguration`` if the text is malformed, or the host has no libcrypto.
    public init(secret: String) throws(ByzantineError) {
        try Cryptography.load()
        var key = [UInt8](repeating: 0, count: 32)
        guard let seed = [UInt8](hexadecimal: secret.filter { !$0.isWhitespace }), seed.count == 32,
            lockstep_ed25519_public_key(seed, &key) == 0
        else {
            throw ByzantineError(
                .invalidConfiguration, "A private key must be 64 hexadecimal digits. Use the `secret` of a key.")
        }
        self.seed = seed
        publicKey = PublicKey(bytes: key)
    }

    /// The key as 64 hexadecimal digits. Keep the text in a file that only its owner can read.
    public var secret: String { seed.hexadecimal }

    /// A text that names the public key.
    public var description: String { "the private key of \(publicKey)" }

    /// An empty mirror, so that `dump` shows no secret.
    public var customMirror: Mirror { Mirror(self, children: []) }
}

/// A SHA-256 hash.
package typealias Digest = [UInt8]

/// Hashes and signatures, from the system's libcrypto. The simulator has quicker signatures.
package struct Cryptography: Sendable {
    package typealias Sign = @Sendable (_ text: [UInt8]) -> [UInt8]
    package typealias Verify = @Sendable (_ signature: [UInt8], _ text: [UInt8], _ key: [UInt8]) -> Bool

    package static func load() throws(ByzantineError) {
        guard lockstep_signature_load() != 0 else { return }
        throw ByzantineError(
            .invalidConfiguration, "Signatures need libcrypto (OpenSSL 1.1.1 or 3). Install it: `apt install libssl3`.")
    }

    /// Hashes a header and a body. The header must tell the purpose of the hash, and its own length.
    package static func hash(_ header: [UInt8], _ body: [UInt8]) -> Digest {
        var hash = Digest(repeating: 0, count: 32)
        lockstep_sha256(&hash, 0, header, header.count, body, body.count)
        return hash
    }

    package static let verify: Verify = { signature, text, key in
        signature.count == 64 && key.count == 32 && lockstep_ed25519_verify(key, text, text.count, signature) == 0
    }

    package static func signing(with key: PrivateKey) -> Sign {
        { text in
            var signature = [UInt8](repeating: 0, count: 64)
            // libcrypto fails only without memory. The signature is then invalid, and the message counts as lost.
            _ = lockstep_ed25519_sign(key.seed, text, text.count, &signature)
            return signature
        }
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
