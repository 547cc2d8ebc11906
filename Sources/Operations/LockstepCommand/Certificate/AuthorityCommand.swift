import ArgumentParser
import Lockstep
import LockstepCertificates
import LockstepConsole

/// Makes the authority of a cluster.
struct AuthorityCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "authority",
        abstract: "Create the certificate authority of a cluster.",
        discussion: """
            The authority signs the TLS certificate of each node. Its key, authority.key, can sign a certificate for \
            any node name, so keep that file secret and do not copy it to the hosts of the nodes.
            """
    )

    @Option(help: "The name of the cluster.")
    var cluster: String

    @Option(help: "The folder for authority.pem and authority.key. It is created if it is missing.")
    var out: String

    @Option(help: "The number of days for which the authority is valid.")
    var days = 3650

    func validate() throws {
        try ValidationError.check(clusterName: cluster)
        try ValidationError.check(days, in: CertificateTerm.days, named: "--days")
    }

    func run() throws {
        let authority = try CertificateAuthority(of: cluster, valid: CertificateTerm.range(days: days))
        try authority.write(to: out)
        Terminal.writeLine(
            """
            The authority of cluster "\(cluster)" is valid until \(utcText(authority.validUntil)).

              \(CertificateAuthority.certificateFile(in: out).path)  the certificate, which every node needs
              \(CertificateAuthority.keyFile(in: out).path)  the key: keep it secret and off the nodes' hosts

            Next, create a certificate for each node:

              lockstep certificate node --cluster \(cluster) --name NAME --authority \(out) --out FOLDER
            """)
    }
}
