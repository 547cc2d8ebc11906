import FoundationEssentials
import LockstepCrypto

// Signed notes and their keys, as https://c2sp.org/signed-note specifies them.

/// The reason why a key cannot be used, or a history does not match its signatures.
package struct SignatureError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// A named, public Ed25519 key.
package struct VerifierKey: Sendable {
    package let name: String
    fileprivate let id: [UInt8]
    private let key: [UInt8]

    /// The byte before a key that names its algorithm.
    private static let ed25519: UInt8 = 1
    /// The size of a key's ID, which is the start of a hash of the key and its name.
    private static let idBytes = 4

    fileprivate init(name: String, key: [UInt8]) {
        let hash = HashFunction.sha256.hash(Array("\(name)\n".utf8) + [Self.ed25519] + key)
        self.name = name
        id = Array(hash.prefix(Self.idBytes))
        self.key = key
    }

    /// Reads `name+id+key`.
    package init(_ text: String) throws(SignatureError) {
        let text = text.filter { !$0.isWhitespace }
        // The error does not repeat the text, since the text may be a private key.
        let malformed = SignatureError(
            "A public key is malformed. Use the line in a .pub file of `lockstep log keygen`.")
        guard let (name, key) = Self.parse(text[...]) else { throw malformed }
        self.init(name: name, key: key)
        // Writing the key anew checks its ID and its algorithm.
        guard self.text == text else { throw malformed }
    }

    fileprivate static func parse(_ text: Substring) -> (name: String, key: [UInt8])? {
        let parts = text.split(separator: "+", maxSplits: 2)
        guard parts.count == 3, let key = [UInt8](base64: parts[2])?.dropFirst(),
            key.count == Ed25519Key.byteCount
        else { return nil }
        return (String(parts[0]), Array(key))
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
            Ed25519Key.isValid(Array(signature), of: Array(text.utf8), publicKey: key)
        else { return nil }
        return text
    }
}

/// A named, private Ed25519 key.
package struct SignerKey: Sendable {
    package let verifier: VerifierKey
    private let key: Ed25519Key

    private static let prefix = "PRIVATE+KEY+"

    /// Creates a random key. The name has neither spaces nor plus signs.
    package init(name: String) { self.init(name: name, key: Ed25519Key()) }

    /// Reads `PRIVATE+KEY+name+id+key`.
    package init(_ text: String) throws(SignatureError) {
        let text = text.filter { !$0.isWhitespace }
        let malformed = SignatureError("The private key is malformed. Use a .key file of `lockstep log keygen`.")
        guard let (name, seed) = VerifierKey.parse(text.dropFirst(Self.prefix.count)) else { throw malformed }
        self.init(name: name, key: Ed25519Key(seed: seed))
        // Writing the key anew checks its prefix, its ID and its algorithm.
        guard self.text == text else { throw malformed }
    }

    private init(name: String, key: Ed25519Key) {
        verifier = VerifierKey(name: name, key: key.publicKey)
        self.key = key
    }

    package var text: String { Self.prefix + verifier.text(of: key.seed) }

    /// Returns the note for a text that ends with a newline.
    package func sign(_ text: String) -> String {
        "\(text)\n— \(verifier.name) \((verifier.id + key.sign(Array(text.utf8))).base64)\n"
    }
}

extension [UInt8] {
    /// Two hexadecimal digits for each byte.
    package var hexDigits: String { map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }

    var base64: String { Data(self).base64EncodedString() }

    /// Decodes a text; nil unless the text is exactly what ``base64`` writes, so that a note has one spelling only.
    init?(base64 text: Substring) {
        guard let data = Data(base64Encoded: String(text)), data.base64EncodedString() == text else { return nil }
        self.init(data)
    }
}
