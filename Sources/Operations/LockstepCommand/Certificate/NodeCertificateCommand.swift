import ArgumentParser
import Lockstep
import LockstepCertificates
import LockstepConsole

/// Makes certificates for nodes.
struct NodeCertificateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node",
        abstract: "Create or renew the certificates of nodes.",
        discussion: """
            Each node gets a folder with its certificate (node.pem), its private key (node.key) and the certificate \
            of the authority (authority.pem).

            The command never overwrites a key. With --renew it keeps the existing key and replaces the certificate.
            """
    )

    @Option(help: "The name of the cluster.")
    var cluster: String

    @Option(name: .customLong("name"), help: "The name of a node. Repeat the option for several nodes.")
    var names: [String]

    @Option(help: "The folder with authority.pem and authority.key.")
    var authority: String

    @Option(help: "The output folder. The files of a node go into a subfolder with the node's name.")
    var out: String

    @Option(help: "The number of days for which the certificates are valid. They cannot outlast the authority.")
    var days = 365

    @Flag(help: "Issue new certificates for the existing keys.")
    var renew = false

    func validate() throws {
        try ValidationError.check(clusterName: cluster)
        for name in names { try ValidationError.check(nodeName: name) }
        try ValidationError.check(days, in: CertificateTerm.days, named: "--days")
    }

    func run() throws {
        let signer = try CertificateAuthority(in: authority)
        if let other = signer.cluster, other != cluster {
            throw CertificateProblem(
                "The authority in \(authority) is that of cluster \"\(other)\": name the one of \"\(cluster)\".")
        }
        let term = CertificateTerm.range(days: days)
        guard term.upperBound <= signer.validUntil else {
            throw CertificateProblem(
                """
                The authority in \(authority) is valid until \(utcText(signer.validUntil)), and no certificate that it \
                signs for longer: ask for fewer --days, or make another authority.
                """)
        }
        for name in names {
            let node = NodeIdentity(cluster: cluster, name: name)
            let folder = "\(out)/\(name)"
            if renew {
                try signer.renewNode(node, in: folder, valid: term)
            } else {
                try signer.makeNode(node, in: folder, valid: term)
            }
            Terminal.writeLine(
                "Node \"\(name)\" of cluster \"\(cluster)\": \(folder), valid until \(utcText(term.upperBound)).")
        }
        Terminal.writeLine(advice)
    }

    private var advice: String {
        let copy = "/etc/lockstep/\(cluster)/\(names[0])"
        return """

            Copy each folder to the host of its node only, and make the user that runs the node its owner:

              \(out)/\(names[0])  to  \(copy)

            A node looks there by default. For another folder, set LOCKSTEP_SECURITY=tls:FOLDER or, in the program,
            .tcp(.tls(.folder("FOLDER"))).
            \(renew ? "A running node uses its new files within seconds." : "Run this command again with --renew before the certificates expire.")
            """
    }
}
