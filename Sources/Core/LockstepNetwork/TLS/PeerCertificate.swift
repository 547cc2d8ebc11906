#if TLS
    import Lockstep
    import LockstepCertificates
    import NIOSSL

    /// The node that a certificate names. It can be trusted once an authority's signature was checked.
    struct PeerCertificate: Sendable {
        private let certificate: NIOSSLCertificate
        private let fields: CertificateFields?
        /// The nodes that the certificate is for.
        let identities: [NodeIdentity]

        init(_ certificate: NIOSSLCertificate) {
            self.certificate = certificate
            // A certificate that cannot be parsed names no node, so its peer is refused.
            fields = try? CertificateFields(certificate.toDERBytes())
            identities = (fields?.uris ?? []).compactMap(NodeIdentity.init(uri:))
        }

        /// The validity period, in seconds since 1970.
        var validFrom: Int { certificate.notValidBefore }
        var validUntil: Int { certificate.notValidAfter }

        /// Returns true if a certificate names this certificate's owner as its issuer. It checks no signature.
        func mayHaveIssued(_ other: PeerCertificate) -> Bool { fields?.subject == other.fields?.issuer }

        /// The certificate's nodes, as text for error messages.
        var owner: String {
            identities.isEmpty ? "for no node of Lockstep" : "for \(identities.map(\.uri).joined(separator: " and "))"
        }
    }
#endif
