import LockstepCluster

/// The names and the validity of a certificate.
package struct CertificateReport: Sendable {
    /// The nodes that the certificate is for.
    package let nodes: [NodeIdentity]
    /// The cluster of an authority that ``CertificateAuthority`` has made; nil for any other certificate.
    package let cluster: String?
    /// True if the certificate's key may sign other certificates.
    package let isAuthority: Bool
    /// The validity period, in seconds since 1970.
    package let validFrom: Int
    package let validUntil: Int

    /// Reads the first certificate of a file.
    package init(at path: String) throws(CertificateProblem) {
        self.init(try CredentialFile(path).readCertificate())
    }

    init(_ certificate: Certificate) {
        nodes = certificate.uris.compactMap(NodeIdentity.init(uri:))
        isAuthority = certificate.isAuthority
        let isOurs = isAuthority && certificate.commonName == CertificateAuthority.commonName
        cluster = isOurs ? certificate.organization : nil
        validFrom = certificate.validFrom
        validUntil = certificate.validUntil
    }
}
