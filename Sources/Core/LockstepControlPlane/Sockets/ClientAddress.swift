import Glibc

/// The abstract socket address at which a node of this host serves clients of the same user.
package struct ClientAddress: Hashable {
    let cluster: String
    package let node: String

    package init(cluster: String, node: String) {
        self.cluster = cluster
        self.node = node
    }

    /// The address as text; the names contain no `/`.
    package var text: String { Self.prefix + "\(cluster)/\(node)" }

    /// Returns the address that the handshake names when a client calls from another host.
    package static func remote(in cluster: String) -> String { "tcp-clients/\(cluster)" }

    private static var prefix: String { "lockstep-clients/\(getuid())/" }

    /// The nodes of a cluster on this host, by name.
    package static func all(in cluster: String) -> [ClientAddress] {
        abstractSocketNames(after: prefix + cluster + "/").sorted().map { ClientAddress(cluster: cluster, node: $0) }
    }
}
