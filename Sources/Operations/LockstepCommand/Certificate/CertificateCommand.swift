import ArgumentParser

/// Creates the certificates and keys for TLS between hosts.
struct CertificateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certificate",
        abstract: "Create, renew and inspect the TLS certificates of a cluster.",
        discussion: """
            A cluster has one certificate authority, which signs a certificate for each node:

              lockstep certificate authority --cluster shop --out authority
              lockstep certificate node --cluster shop --name a --name b --name c --authority authority --out nodes

            Copy the folder nodes/a to the host of node a as /etc/lockstep/shop/a, and do the same for the other \
            nodes. Do not copy the folder of the authority to these hosts.
            """,
        subcommands: [AuthorityCommand.self, NodeCertificateCommand.self, ShowCertificateCommand.self]
    )
}
