import LockstepCluster

/// Signs the certificates of a cluster's nodes. Times are in seconds since 1970.
package struct CertificateAuthority: Sendable {
    static let commonName = "Lockstep authority"

    private let certificate: Certificate
    /// The text of `authority.pem`, which nodes trust. After ``certificate`` it may have a root, or a previous authority.
    private let trustedText: String
    private let key: PrivateKey

    /// Creates an authority with a new key.
    package init(of cluster: String, valid: Range<Int>) throws(CertificateProblem) {
        key = PrivateKey()
        let request = Certificate.Request(
            role: .authority, organization: cluster, commonName: Self.commonName, key: key, valid: valid)
        do {
            certificate = try Certificate(request, signedBy: key)
            trustedText = certificate.pem
        } catch {
            throw CertificateProblem("No authority can be made for \"\(cluster)\": \(error).")
        }
    }

    // MARK: - Its files

    package static func certificateFile(in folder: String) -> CredentialFile {
        CredentialFile("\(folder)/authority.pem")
    }

    package static func keyFile(in folder: String) -> CredentialFile { CredentialFile("\(folder)/authority.key") }

    /// Reads an authority that ``write(to:)`` has written.
    package init(in folder: String) throws(CertificateProblem) {
        let certificateFile = Self.certificateFile(in: folder)
        let keyFile = Self.keyFile(in: folder)
        guard certificateFile.exists, keyFile.exists else {
            throw CertificateProblem(
                """
                There is no authority in \(folder): \(certificateFile.path) or \(keyFile.path) is missing. Make one \
                with `lockstep certificate authority --cluster NAME --out \(folder)`, once for the cluster.
                """)
        }
        certificate = try certificateFile.readCertificate()
        trustedText = try certificateFile.read()
        key = try keyFile.readKey()
        guard certificate.belongs(to: key) else {
            throw CertificateProblem("\(keyFile.path) is not the key of \(certificateFile.path).")
        }
        guard certificate.hasKeyForTLS else {
            throw CertificateProblem(
                """
                \(certificateFile.path) has a kind of key that nodes cannot verify. Use an authority whose key is RSA, \
                Ed25519, or on one of the named curves P-256, P-384 and P-521.
                """)
        }
    }

    /// Writes the certificate and the key, if there are none yet.
    package func write(to folder: String) throws(CertificateProblem) {
        try CredentialFile.makeFolder(folder)
        try Self.keyFile(in: folder).write(key.pem, isSecret: true)
        try Self.certificateFile(in: folder).write(trustedText)
    }

    /// The cluster that the authority was made for; nil if another tool has made it.
    package var cluster: String? { CertificateReport(certificate).cluster }

    package var validUntil: Int { CertificateReport(certificate).validUntil }

    // MARK: - Signing

    /// Makes the folder that a node needs, with a new key.
    package func makeNode(_ node: NodeIdentity, in folder: String, valid: Range<Int>, isClient: Bool = false)
        throws(CertificateProblem)
    {
        let files = FabricChoice.Certificate.Files(in: folder)
        for path in [files.key, files.certificate, files.authority] where CredentialFile(path).exists {
            throw CertificateProblem(
                """
                \(path) is there already, and is not overwritten: choose another folder or, to make the node's key \
                another certificate, say --renew.
                """)
        }
        let key = PrivateKey()
        let certificate = try sign(key, of: node, valid: valid, isClient: isClient)
        try CredentialFile.makeFolder(folder)
        try CredentialFile(files.key).write(key.pem, isSecret: true)
        try CredentialFile(files.certificate).write(certificate.pem)
        try CredentialFile(files.authority).write(trustedText)
    }

    /// Issues a new certificate for the key in a node's folder.
    package func renewNode(_ node: NodeIdentity, in folder: String, valid: Range<Int>) throws(CertificateProblem) {
        let files = FabricChoice.Certificate.Files(in: folder)
        let key = try CredentialFile(files.key).readKey()
        // A certificate that is missing or damaged is renewed as that of a node.
        let uris = try? CredentialFile(files.certificate).readCertificate().uris
        let isClient = uris?.contains(NodeIdentity.clientURI) == true
        let certificate = try sign(key, of: node, valid: valid, isClient: isClient)
        try CredentialFile(files.certificate).write(certificate.pem, isReplacing: true)
        // While the authority changes, the file has both authorities, and must keep them.
        let authorities = CredentialFile(files.authority)
        if authorities.exists, try authorities.contains(trustedText) { return }
        try authorities.write(trustedText, isReplacing: true)
    }

    private func sign(
        _ nodeKey: PrivateKey, of node: NodeIdentity, valid: Range<Int>, isClient: Bool
    ) throws(CertificateProblem) -> Certificate {
        let uris = isClient ? [node.uri, NodeIdentity.clientURI] : [node.uri]
        let request = Certificate.Request(
            role: .peer(uris: uris, issuer: certificate), organization: node.cluster, commonName: node.name,
            key: nodeKey, valid: valid)
        do {
            return try Certificate(request, signedBy: key)
        } catch {
            throw CertificateProblem("No certificate can be made for \"\(node.name)\": \(error).")
        }
    }
}
