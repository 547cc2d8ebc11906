extension FabricChoice {
    /// The location of a node's certificate, its key and the certificate of the cluster's authority, all in PEM.
    ///
    /// ```swift
    /// var configuration = NodeConfiguration(cluster: "shop", name: "a", expecting: 3)
    /// configuration.fabric = .tcp(.tls(.folder("/run/secrets/lockstep")))
    /// ```
    ///
    /// `lockstep certificate` makes such a folder for each node. The files are read when the node joins. If one is missing
    /// or wrong, or does not fit the others, ``Node/join(_:logger:progress:)`` throws ``LockstepError/Code/invalidConfiguration``,
    /// which says what to do.
    ///
    /// A node or client reads the files again within seconds of a change, and uses them for new connections. While the changed
    /// files are not valid together, it keeps the former ones and logs a warning.
    public struct Certificate: Sendable, Hashable {
        private enum Source: Sendable, Hashable {
            case ofThisHost
            case files(Files)
        }

        /// The paths of the three files.
        package struct Files: Sendable, Hashable {
            package let certificate: String
            package let key: String
            package let authority: String

            package init(certificate: String, key: String, authority: String) {
                self.certificate = certificate
                self.key = key
                self.authority = authority
            }

            /// Uses the file names that `lockstep certificate` writes.
            package init(in folder: String) {
                self.init(
                    certificate: "\(folder)/node.pem", key: "\(folder)/node.key", authority: "\(folder)/authority.pem")
            }
        }

        private let source: Source

        /// The folder `/etc/lockstep/CLUSTER/NODE`, with the names of the node's configuration.
        public static let ofThisHost = Certificate(source: .ofThisHost)

        /// A folder as `lockstep certificate node` makes it: with `node.pem`, `node.key` and `authority.pem`.
        public static func folder(_ path: String) -> Certificate { Certificate(source: .files(Files(in: path))) }

        /// Uses three files at the given paths.
        ///
        /// - Parameters:
        ///   - certificate: The node's certificate, followed by any intermediate certificates. It names the node, as
        ///     `lockstep://CLUSTER/NODE` among its alternative names.
        ///   - key: The certificate's key, without a passphrase. Only its owner may be able to read or write it (mode 600
        ///     or 400).
        ///   - authority: The certificates of the authorities that may sign node certificates. No other authority is
        ///     trusted, not the system's either.
        public static func files(certificate: String, key: String, authority: String) -> Certificate {
            Certificate(source: .files(Files(certificate: certificate, key: key, authority: authority)))
        }

        package func files(of node: NodeIdentity) -> Files {
            switch source {
            case .ofThisHost: Files(in: "/etc/lockstep/\(node.cluster)/\(node.name)")
            case .files(let files): files
            }
        }
    }
}
