/// The secret of a node or a client. The handshake proves that both ends of a connection know it.
package struct SecretKey: Sendable, Hashable {
    package let bytes: [UInt8]
    /// The rights of a key that was issued to a client or an operator; nil for the cluster key itself.
    package let grant: Grant?
    /// The cluster key that is still accepted while the key changes.
    package var formerBytes: [UInt8]?

    package init(_ bytes: [UInt8], grant: Grant? = nil) {
        self.bytes = bytes
        self.grant = grant
    }

    /// This key, and then the former key if there is one.
    package var accepted: [SecretKey] { [SecretKey(bytes)] + (formerBytes.map { [SecretKey($0)] } ?? []) }
}

// MARK: - The file of an issued key

extension SecretKey {
    private static let mark = "lockstep-issued-key "

    /// Reads a key of either kind; nil if an issued key is damaged.
    init?(contents: [UInt8]) {
        guard contents.starts(with: Self.mark.utf8) else {
            self.init(contents)
            return
        }
        let words = String(decoding: contents, as: UTF8.self).split(whereSeparator: \.isWhitespace).dropFirst()
        guard let secret = words.first, let grant = Grant(words.dropFirst().joined(separator: " ")) else { return nil }
        self.init(Array(secret.utf8), grant: grant)
    }

    /// The line that the file of an issued key has; nil for the cluster key.
    package var issuedLine: String? { grant.map { "\(Self.mark)\(String(decoding: bytes, as: UTF8.self)) \($0)\n" } }
}
