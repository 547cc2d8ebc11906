/// The protection of connections between hosts.
package enum StreamSecurity: Sendable {
    case plaintext
    case tls(any StreamCredentials)

    /// The advice for nodes whose protection differs.
    package static let mend =
        "leave out `.plaintext` on all nodes, or ask for it on all if only trusted hosts can reach the network."
}
