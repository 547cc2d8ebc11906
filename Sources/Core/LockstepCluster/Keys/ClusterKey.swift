/// The secret that the nodes of a cluster prove to each other that they know, before they send anything else.
///
/// ```swift
/// var configuration = NodeConfiguration(cluster: "shop", name: "a", expecting: 3)
/// configuration.key = .file("/run/secrets/shop")
/// ```
///
/// A node with another key is refused, and finds out itself: it throws ``LockstepError/Code/invalidConfiguration``, the
/// member's log records the rejection, and the cluster goes on. The key itself is never sent.
///
/// Give a client a key from `lockstep credentials issue` instead. Such a key starts no member, and can be revoked.
public struct ClusterKey: Sendable, Hashable {
    private enum Source: Sendable, Hashable {
        case ofThisUser
        case file(String)
        case secret([UInt8])
    }

    /// The allowed sizes in bytes. A shorter key could be guessed from an overheard handshake.
    package static let sizes = 16...1024

    private let source: Source

    /// The file with the former cluster key, which is accepted too. Set it only while you change the key, one node at a time.
    public var formerFile: String?

    /// 32 random bytes, made on first use, in a file that its owner alone can read: `lockstep/key` in `$XDG_STATE_HOME`
    /// or, without that, in `~/.local/state`. So all nodes of one user on one host have the same key.
    public static let ofThisUser = ClusterKey(source: .ofThisUser)

    /// The bytes of a file, all of them: 16 to 1024, random. Only the file's owner may be able to read or write it
    /// (mode 600 or 400).
    public static func file(_ path: String) -> ClusterKey { ClusterKey(source: .file(path)) }

    /// A key of the given bytes: 16 to 1024, random.
    public static func secret(_ bytes: [UInt8]) -> ClusterKey { ClusterKey(source: .secret(bytes)) }

    /// Finds the cluster key.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` if it cannot be read or made, may be known to others,
    ///   is of the wrong size, or is only an issued key.
    package func load() throws(LockstepError) -> SecretKey {
        let key = try loadForClient()
        guard let grant = key.grant else { return key }
        throw LockstepError(
            .invalidConfiguration,
            "This process needs the cluster key, but \(self) was issued to the \(grant.role.rawValue) \"\(grant.name)\"."
        )
    }

    /// True if this key was issued to a client or an operator. A key that cannot be read is not, and its first use reports why.
    package var isIssued: Bool { (try? loadForClient())?.grant != nil }

    /// Finds the cluster key or an issued key.
    package func loadForClient() throws(LockstepError) -> SecretKey {
        guard var key = SecretKey(contents: try read()) else {
            throw LockstepError(.invalidConfiguration, "A part of \(self) is missing. Copy the issued key again.")
        }
        guard let formerFile else { return key }
        guard key.grant == nil else {
            throw LockstepError(
                .invalidConfiguration,
                "An issued key has no former key, because the members accept both. Leave the former key out.")
        }
        key.formerBytes = try ClusterKey.file(formerFile).load().bytes
        return key
    }

    private func read() throws(LockstepError) -> [UInt8] {
        switch source {
        case .ofThisUser: return try KeyFile.ofThisUser().readOrMake()
        case .file(let path):
            return try KeyFile(
                path: path, sizes: Self.sizes,
                remedy: "Make the user of this process the owner of the file, and of its folder."
            ).read()
        case .secret(let bytes):
            guard Self.sizes.contains(bytes.count) else {
                throw LockstepError(
                    .invalidConfiguration,
                    """
                    The cluster's key has \(bytes.count) bytes; it must have \(Self.sizes.lowerBound) to \
                    \(Self.sizes.upperBound) bytes. Give all nodes one key of such a size.
                    """
                )
            }
            return bytes
        }
    }
}

extension ClusterKey: CustomStringConvertible, CustomReflectable {
    /// The source of the key, and never the key itself.
    public var description: String {
        switch source {
        case .ofThisUser: "the key of this user"
        case .file(let path): "the key in \(path)"
        case .secret: "a secret"
        }
    }

    /// An empty mirror: a key must not get into a log.
    public var customMirror: Mirror { Mirror(self, children: []) }
}
