import ArgumentParser
import Lockstep
import LockstepCertificates
import LockstepConsole

/// `lockstep credentials`: the keys and certificates of clients and operators.
struct CredentialsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "credentials", abstract: "Issue and revoke the credentials of clients and operators.",
        subcommands: [Issue.self, Revoke.self, Denied.self])

    struct Issue: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create credentials that cannot start a member.",
            discussion: """
                The new folder gets the key (issued.key) and, with --authority, a certificate. The cluster need not run, and its \
                members need no change.
                """)

        @Argument(help: "The name of the credentials, by which you revoke them.")
        var name: String

        @Option(help: "A client calls groups. An operator also removes and admits nodes, and revokes credentials.")
        var role = Grant.Role.client

        @Option(
            name: .customLong("group"),
            help: "A group that the client may call. Repeat the option for several. By default all groups.")
        var groups: [String] = []

        @Option(help: ArgumentHelp("The file with the cluster key.", valueName: "path"))
        var keyFile: String

        @Option(
            help: ArgumentHelp(
                "The folder with authority.pem and authority.key, for a cluster with TLS.", valueName: "folder"))
        var authority: String?

        @Option(help: "The name of the cluster, if another tool has made the authority.")
        var cluster: String?

        @Option(help: ArgumentHelp("The folder for the credentials.", valueName: "folder"))
        var out: String

        func validate() throws {
            try ValidationError.check(name, of: "The name")
            guard role == .client || groups.isEmpty else {
                throw ValidationError("An operator may call all groups. Leave --group out.")
            }
            guard cluster == nil || authority != nil else {
                throw ValidationError("--cluster has no effect without --authority.")
            }
        }

        func run() throws {
            let key = try ClusterKey.file(keyFile).load()
            guard groups.allSatisfy({ !$0.isEmpty && !$0.contains(where: \.isWhitespace) }),
                let grant = Grant(([role.rawValue, name] + groups).joined(separator: " ")),
                let line = key.issuing(grant).issuedLine
            else {
                throw ValidationError(
                    "Each group must be one word, and all names together must be shorter than \(Grant.bytesMax) bytes.")
            }
            var settings = ["LOCKSTEP_NAME=\(name)", "LOCKSTEP_KEY_FILE=\(out)/issued.key"]
            if let authority {
                let signer = try CertificateAuthority(in: authority)
                guard let cluster = cluster ?? signer.cluster else {
                    throw ValidationError("Name the cluster with --cluster.")
                }
                try signer.makeNode(
                    NodeIdentity(cluster: cluster, name: name), in: out, valid: CertificateTerm.range(days: 365),
                    isClient: true)
                settings += ["LOCKSTEP_SECURITY=tls:\(out)", "LOCKSTEP_CLUSTER=\(cluster)"]
            }
            try CredentialFile.makeFolder(out)
            try CredentialFile("\(out)/issued.key").write(line, isSecret: true)
            Terminal.writeLine(
                "# The \(role.rawValue) \"\(name)\" needs these settings, and LOCKSTEP_SEEDS on another host.")
            for setting in settings { Terminal.writeLine(setting) }
        }
    }

    struct Revoke: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Withdraw the credentials of a name for good, and end their connections.",
            discussion: "Run this command on the host of a member, or with an operator's credentials.")

        @Argument(help: "The name with which the credentials were issued.")
        var name: String

        @Option(help: .cluster)
        var cluster: String?

        @Flag(help: "Revoke the name even if its credentials have not connected since the cluster last started.")
        var force = false

        func validate() throws { try ValidationError.check(name, of: "The name") }

        func run() throws {
            let route = try OrderRoute.find(in: cluster)
            try route.give(.revoke(name, isForced: force))
            Terminal.writeLine(
                "\(route.cluster) refuses the keys that were issued to \"\(name)\". A holder of the cluster key itself keeps its access."
            )
            if force {
                Terminal.writeLine(
                    "With --force the name is not checked, so make sure that it is spelled as it was issued.")
            }
        }
    }

    struct Denied: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the revoked credentials and the removed nodes.")

        @Option(help: .cluster)
        var cluster: String?

        func run() throws {
            for subject in try OrderRoute.find(in: cluster).give(.listDenials).denied { Terminal.writeLine(subject) }
        }
    }
}

extension Grant.Role: ExpressibleByArgument {}
