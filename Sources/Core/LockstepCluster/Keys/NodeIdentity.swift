/// The cluster and node name that a certificate is issued for.
package struct NodeIdentity: Sendable, Hashable {
    private static let scheme = "lockstep://"
    /// The further alternative name of a certificate with which a process may call members, but not pose as a member.
    package static let clientURI = "lockstep-role:client"

    package let cluster: String
    package let name: String

    package init(cluster: String, name: String) {
        self.cluster = cluster
        self.name = name
    }

    /// Parses a certificate's alternative name; nil if it has another form. No name has a slash.
    package init?(uri: String) {
        guard uri.hasPrefix(Self.scheme) else { return nil }
        let parts = uri.dropFirst(Self.scheme.count).split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, parts.allSatisfy({ !$0.isEmpty }) else { return nil }
        self.init(cluster: String(parts[0]), name: String(parts[1]))
    }

    package var uri: String { "\(Self.scheme)\(cluster)/\(name)" }
}
