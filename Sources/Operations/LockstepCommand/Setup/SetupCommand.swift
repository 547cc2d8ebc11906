import ArgumentParser
import Lockstep
import LockstepCertificates
import LockstepConsole
import LockstepSettings

/// `lockstep setup`: all files of a new cluster.
struct SetupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup",
        abstract: "Write the certificates, the key, the settings and the systemd unit of each host.",
        discussion: """
            The folder nodes/NAME has all that one host needs, with a script that installs it. The folder secret has the same secrets \
            for the Helm chart. Keep the folder authority off the hosts.
            """)

    @Argument(help: ArgumentHelp("The nodes. A name alone is the name of its host too.", valueName: "name[=host]"))
    var nodes: [String]

    @Option(help: "The name of the cluster.")
    var cluster: String

    @Option(help: ArgumentHelp("The folder for all files, which must not exist yet.", valueName: "folder"))
    var out: String

    @Option(
        help: ArgumentHelp(
            "The command that systemd runs. By default the store, with its streams.", valueName: "command"))
    var program: String?

    @Option(
        help: ArgumentHelp(
            "How long the nodes keep all history, so that a mistake can be undone.", valueName: "duration"))
    var recoveryWindow: String?

    @Flag(help: "Let the store keep its keys on disk, so that they need not fit into memory.")
    var onDisk = false

    @Option(
        help: ArgumentHelp(
            "The certificate chain for TLS at the store's ports, as a path on each host. It must name that host.",
            valueName: "path"))
    var tlsCertificate: String?

    @Option(help: ArgumentHelp("The private key of that certificate, as a path on each host.", valueName: "path"))
    var tlsKey: String?

    func validate() throws {
        try validateStoreOptions()
        if let recoveryWindow, try Formats.duration.value(of: recoveryWindow) == .zero {
            throw ValidationError("--recovery-window must be positive.")
        }
        try ValidationError.check(clusterName: cluster)
        try ValidationError.check(nodes.count, in: 1...64, named: "The number of nodes")
        guard cluster.count <= HostFiles.clusterNameMax else {
            throw ValidationError(
                "--cluster is part of the name of a user, and so must have at most \(HostFiles.clusterNameMax) characters."
            )
        }
        guard program?.contains(where: \.isNewline) != true else {
            throw ValidationError("--program must be one line.")
        }
        let hosts = try hosts()
        guard Set(hosts.map(\.name)).count == hosts.count, Set(hosts.map(\.address)).count == hosts.count else {
            throw ValidationError(
                "Give each node a name and a host of its own. For one machine, use `lockstep store --nodes`.")
        }
    }

    private func validateStoreOptions() throws {
        guard program == nil || !onDisk && tlsCertificate == nil else {
            throw ValidationError("--on-disk and --tls-certificate are options of the store. Leave out --program.")
        }
        guard (tlsCertificate == nil) == (tlsKey == nil) else {
            throw ValidationError("Give both --tls-certificate and --tls-key.")
        }
        for path in [tlsCertificate, tlsKey].compactMap(\.self) {
            // The path becomes a word of a systemd unit and of a shell script.
            let isPlain = path.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-".contains($0)) }
            guard path.hasPrefix("/"), isPlain else {
                throw ValidationError(
                    "\"\(path)\" must be an absolute path of letters, digits, dots, hyphens and underscores.")
            }
            if let hidden = HostFiles.hiddenFolders.first(where: path.hasPrefix) {
                throw ValidationError(
                    "The service cannot see \(hidden). Put \"\(path)\" elsewhere, such as below /etc/ssl.")
            }
        }
    }

    private func hosts() throws -> [(name: String, address: NodeAddress)] {
        try nodes.map { node in
            let parts = node.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            try ValidationError.check(parts[0], of: "The name of a node")
            let host = parts[parts.count - 1]
            let isPlain = host.allSatisfy { $0.isLetter || $0.isNumber || ".-_:".contains($0) }
            guard isPlain, !host.isEmpty, host.count(where: { $0 == ":" }) != 1 else {
                throw ValidationError("\"\(host)\" must be a host name or an IP address, without a port.")
            }
            return (parts[0], NodeAddress(host, port: 7400))
        }
    }

    func run() throws {
        guard !CredentialFile(out).exists else { throw ProgramFailure("\"\(out)\" exists already. Name a new folder.") }
        let hosts = try hosts()
        let authority = try CertificateAuthority(of: cluster, valid: CertificateTerm.range(days: 3650))
        try authority.write(to: "\(out)/authority")
        let shared = ["cluster.key": Self.makeSecret(), "password": Self.makeSecret()]
        var secret = shared
        for (name, address) in hosts {
            let folder = "\(out)/nodes/\(name)"
            try authority.makeNode(
                NodeIdentity(cluster: cluster, name: name), in: folder, valid: CertificateTerm.range(days: 365))
            let host = HostFiles(
                cluster: cluster, name: name, address: address, seeds: hosts.map(\.address), program: program,
                recoveryWindow: recoveryWindow, isOnDisk: onDisk,
                tls: tlsCertificate.flatMap { certificate in tlsKey.map { (certificate, $0) } })
            try Self.write(shared, to: folder)
            try Self.write(host.all, to: folder)
            for (key, file) in [
                ("nodes.\(name).pem", "node.pem"), ("nodes.\(name).key", "node.key"),
                ("authority.pem", "authority.pem"),
            ] {
                secret[key] = try CredentialFile("\(folder)/\(file)").read()
            }
        }
        try Self.write(secret, to: "\(out)/secret")
        if recoveryWindow == nil {
            Terminal.writeLine("Without --recovery-window, only an earlier backup can undo a mistake.")
        }
        Terminal.writeLine("The files of \"\(cluster)\" are in \(out). These commands install and start the nodes:")
        for (name, address) in hosts {
            Terminal.writeLine(
                "  tar -cC \(out)/nodes \(name) | ssh root@\(address.host) 'tar -xo && sh \(name)/install && rm -r \(name)'"
            )
        }
    }

    /// Returns 256 random bits as text.
    private static func makeSecret() -> String {
        (0..<64).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()
    }

    private static func write(_ files: [String: String], to folder: String) throws {
        try CredentialFile.makeFolder(folder)
        for (name, text) in files { try CredentialFile("\(folder)/\(name)").write(text, isSecret: true) }
    }
}
