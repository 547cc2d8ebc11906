import Glibc

/// The address at which a node serves its status.
package struct StatusAddress: Hashable {
    package let cluster: String
    package let node: String

    package init(cluster: String, node: String) {
        self.cluster = cluster
        self.node = node
    }

    /// An abstract address; the names have no `/` in them.
    package var text: String { Self.prefix + "\(cluster)/\(node)" }

    /// Returns the address at which the same node answers an inquiry. That of the status is ``text``.
    package func address(of inquiry: Inquiry) -> String {
        "lockstep-\(inquiry.rawValue)/\(getuid())/\(cluster)/\(node)"
    }

    /// The address at which the same node takes a ``AdminCommand``.
    package var orders: String { "lockstep-orders/\(getuid())/\(cluster)/\(node)" }

    /// The address at which the same node serves its ``JoinProgress``.
    package var joining: String { Self.joiningPrefix + "\(cluster)/\(node)" }

    private static var joiningPrefix: String { "lockstep-joining/\(getuid())/" }
    private static var prefix: String { "lockstep-status/\(getuid())/" }

    /// Parses the text after the prefix; nil if it is not an address.
    init?(_ place: String) {
        let parts = place.split(separator: "/")
        guard parts.count == 2 else { return nil }
        self.init(cluster: String(parts[0]), node: String(parts[1]))
    }

    /// Returns the addresses of this host and user, sorted by name.
    package static func all() -> [StatusAddress] {
        Set([prefix, joiningPrefix].flatMap { abstractSocketNames(after: $0) }).compactMap { StatusAddress($0) }.sorted
        { $0.text < $1.text }
    }
}
