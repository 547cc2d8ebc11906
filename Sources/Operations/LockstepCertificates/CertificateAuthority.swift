import Crypto
import FoundationEssentials
import LockstepCluster
import SwiftASN1
import X509

/// Signs the certificates of a cluster's nodes. Times are in seconds since 1970.
package struct CertificateAuthority: Sendable {
    static let commonName = "Lockstep authority"

    private let certificate: Certificate
    /// The text of `authority.pem`, which nodes trust. After ``certificate`` it may have a root, or a former authority.
    private let trustedText: String
    private let key: Certificate.PrivateKey

    /// Creates an authority with a new key.
    package init(of cluster: String, valid: Range<Int>) throws(CertificateProblem) {
        let key = Self.makeKey()
        self.key = key
        do {
            let name = try Self.distinguishedName(Self.commonName, in: cluster)
            let extensions = try Certificate.Extensions {
                // The authority signs nodes, and no further authorities.
                Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
                Critical(KeyUsage(keyCertSign: true, cRLSign: true))
                SubjectKeyIdentifier(hash: key.publicKey)
            }
            certificate = try Certificate(
                version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: key.publicKey,
                notValidBefore: Date(seconds: valid.lowerBound), notValidAfter: Date(seconds: valid.upperBound),
                issuer: name, subject: name, extensions: extensions, issuerPrivateKey: key)
            trustedText = try certificate.serializeAsPEM().pemString + "\n"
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
        guard key.publicKey == certificate.publicKey else {
            throw CertificateProblem("\(keyFile.path) is not the key of \(certificateFile.path).")
        }
    }

    /// Writes the certificate and the key, if there are none yet.
    package func write(to folder: String) throws(CertificateProblem) {
        try CredentialFile.makeFolder(folder)
        try Self.keyFile(in: folder).write(key)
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
        let files = NodeCertificate.Files(in: folder)
        for path in [files.key, files.certificate, files.authority] where CredentialFile(path).exists {
            throw CertificateProblem(
                """
                \(path) is there already, and is not overwritten: choose another folder or, to make the node's key \
                another certificate, say --renew.
                """)
        }
        let key = Self.makeKey()
        let certificate = try sign(key.publicKey, of: node, valid: valid, isClient: isClient)
        try CredentialFile.makeFolder(folder)
        try CredentialFile(files.key).write(key)
        try CredentialFile(files.certificate).write(certificate)
        try CredentialFile(files.authority).write(trustedText)
    }

    /// Issues a new certificate for the key in a node's folder.
    package func renewNode(_ node: NodeIdentity, in folder: String, valid: Range<Int>) throws(CertificateProblem) {
        let files = NodeCertificate.Files(in: folder)
        let key = try CredentialFile(files.key).readKey()
        // A certificate that is missing or damaged is renewed as that of a node.
        let names = try? CredentialFile(files.certificate).readCertificate().extensions.subjectAlternativeNames
        let isClient = names?.contains(.uniformResourceIdentifier(NodeIdentity.clientURI)) == true
        let certificate = try sign(key.publicKey, of: node, valid: valid, isClient: isClient)
        try CredentialFile(files.certificate).write(certificate, isReplacing: true)
        // While the authority changes, the file has both authorities, and must keep them.
        let authorities = CredentialFile(files.authority)
        if authorities.exists, try authorities.contains(trustedText) { return }
        try authorities.write(trustedText, isReplacing: true)
    }

    private func sign(
        _ nodeKey: Certificate.PublicKey, of node: NodeIdentity, valid: Range<Int>, isClient: Bool
    ) throws(CertificateProblem) -> Certificate {
        do {
            // Another tool may have derived the identifier from the authority's key in another way.
            let ownIdentifier =
                try certificate.extensions.subjectKeyIdentifier ?? SubjectKeyIdentifier(hash: certificate.publicKey)
            let uris = isClient ? [node.uri, NodeIdentity.clientURI] : [node.uri]
            let extensions = try Certificate.Extensions {
                Critical(BasicConstraints.notCertificateAuthority)
                Critical(KeyUsage(digitalSignature: true))
                // Each node calls and is called.
                try ExtendedKeyUsage([.serverAuth, .clientAuth])
                SubjectAlternativeNames(uris.map(GeneralName.uniformResourceIdentifier))
                SubjectKeyIdentifier(hash: nodeKey)
                AuthorityKeyIdentifier(keyIdentifier: ownIdentifier.keyIdentifier)
            }
            return try Certificate(
                version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: nodeKey,
                notValidBefore: Date(seconds: valid.lowerBound), notValidAfter: Date(seconds: valid.upperBound),
                issuer: certificate.subject, subject: Self.distinguishedName(node.name, in: node.cluster),
                extensions: extensions, issuerPrivateKey: key)
        } catch {
            throw CertificateProblem("No certificate can be made for \"\(node.name)\": \(error).")
        }
    }

    private static func makeKey() -> Certificate.PrivateKey { Certificate.PrivateKey(P256.Signing.PrivateKey()) }

    private static func distinguishedName(_ commonName: String, in cluster: String) throws -> DistinguishedName {
        try DistinguishedName {
            OrganizationName(cluster)
            CommonName(commonName)
        }
    }
}

extension Date {
    fileprivate init(seconds: Int) { self.init(timeIntervalSince1970: Double(seconds)) }
}
