import CLockstep

// Signed notes and their keys, as https://c2sp.org/signed-note specifies them. Creating a key loads libcrypto.

/// The reason why a key cannot be used, or a history does not match its signatures.
package struct SignatureError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }

    fileprivate static let unavailable = Self(
        "Signed history needs Ed25519 from libcrypto (OpenSSL 1.1.1 or 3). Install it: `apt install openssl`.")
}

/// A named, public Ed25519 key.
package struct VerifierKey: Sendable {
    package let name: String
    fileprivate let id: [UInt8]
    private let key: [UInt8]

    private static let ed25519: UInt8 = 1

    fileprivate init(name: String, key: [UInt8]) {
        var hash = [UInt8](repeating: 0, count: 32)
        let header = Array("\(name)\n".utf8) + [Self.ed25519]
        lockstep_sha256(&hash, 0, header, header.count, key, key.count)
        self.name = name
        id = Array(hash.prefix(4))
        self.key = key
    }

    /// Reads `name+id+key`.
    package init(_ text: String) throws(SignatureError) {
        let text = text.filter { !$0.isWhitespace }
        guard let key = try Self.parse(text[...]).map({ Self(name: $0.name, key: $0.key) }), key.text == text else {
            // The text is not repeated, since it may be a private key.
            throw SignatureError("A public key is malformed. Use the line in a .pub file of `lockstep log keygen`.")
        }
        self = key
    }

    fileprivate static func parse(_ text: Substring) throws(SignatureError) -> (name: String, key: [UInt8])? {
        guard lockstep_signature_load() == 0 else { throw .unavailable }
        let parts = text.split(separator: "+", maxSplits: 2)
        guard parts.count == 3, let bytes = [UInt8](base64: parts[2]), bytes.count == 33 else { return nil }
        return (String(parts[0]), Array(bytes.dropFirst()))
    }

    package var text: String { text(of: key) }

    fileprivate func text(of key: [UInt8]) -> String { "\(name)+\(id.hexDigits)+\(([Self.ed25519] + key).base64)" }

    /// Returns the text of a note; nil unless this key has signed it.
    package func open(_ note: String) -> String? {
        let lines = note.split(separator: "\n", omittingEmptySubsequences: false)
        guard lines.last == "", let blank = lines.dropLast().lastIndex(of: "") else { return nil }
        let text = lines[...blank].joined(separator: "\n")
        let prefix = "— \(name) "
        let signatures = lines[blank...].filter { $0.hasPrefix(prefix) }.compactMap {
            [UInt8](base64: $0.dropFirst(prefix.count))
        }
        guard let signature = signatures.first(where: { $0.starts(with: id) })?.dropFirst(id.count),
            signature.count == 64,
            lockstep_ed25519_verify(key, text, text.utf8.count, Array(signature)) == 0
        else { return nil }
        return text
    }
}

/// A named, private Ed25519 key.
package struct SignerKey: Sendable {
    package let verifier: VerifierKey
    private let seed: [UInt8]

    private static let prefix = "PRIVATE+KEY+"

    /// Creates a key, by default a random one. The name has neither spaces nor plus signs.
    package init(name: String, seed: [UInt8] = (0..<32).map { _ in .random(in: .min ... .max) }) throws(SignatureError)
    {
        var key = [UInt8](repeating: 0, count: 32)
        guard lockstep_signature_load() == 0, lockstep_ed25519_public_key(seed, &key) == 0 else { throw .unavailable }
        verifier = VerifierKey(name: name, key: key)
        self.seed = seed
    }

    /// Reads `PRIVATE+KEY+name+id+key`.
    package init(_ text: String) throws(SignatureError) {
        let text = text.filter { !$0.isWhitespace }
        guard let (name, seed) = try VerifierKey.parse(text.dropFirst(Self.prefix.count)),
            case let key = try Self(name: name, seed: seed), key.text == text
        else { throw SignatureError("The private key is malformed. Use a .key file of `lockstep log keygen`.") }
        self = key
    }

    package var text: String { Self.prefix + verifier.text(of: seed) }

    /// Returns the note for a text that ends with a newline.
    package func sign(_ text: String) throws(SignatureError) -> String {
        var signature = [UInt8](repeating: 0, count: 64)
        guard lockstep_ed25519_sign(seed, text, text.utf8.count, &signature) == 0 else { throw .unavailable }
        return "\(text)\n— \(verifier.name) \((verifier.id + signature).base64)\n"
    }
}

extension [UInt8] {
    /// Two hexadecimal digits for each byte.
    package var hexDigits: String { map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }

    var base64: String {
        var text = [UInt8](repeating: 0, count: 2 * count + 4)
        let length = lockstep_base64_encode(self, Int32(count), &text)
        return String(decoding: text.prefix(Int(length)), as: UTF8.self)
    }

    init?(base64 text: Substring) {
        var bytes = [UInt8](repeating: 0, count: text.utf8.count)
        let count = lockstep_base64_decode(Array(text.utf8), Int32(clamping: text.utf8.count), &bytes)
        guard count >= 0 else { return nil }
        self = bytes.prefix(Int(count)).dropLast(text.count { $0 == "=" }).map(\.self)
        guard base64 == text else { return nil }
    }
}
