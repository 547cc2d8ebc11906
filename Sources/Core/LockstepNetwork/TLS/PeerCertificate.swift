#if TLS
    import LockstepControlPlane
    import NIOSSL

    /// The node that a certificate names. It can be trusted once an authority's signature was checked.
    struct PeerCertificate: Sendable {
        private let certificate: NIOSSLCertificate
        /// The nodes that the certificate is for.
        let identities: [NodeIdentity]

        init(_ certificate: NIOSSLCertificate) {
            self.certificate = certificate
            identities = certificate._subjectAlternativeNames().compactMap { name in
                guard name.nameType == .uri, let uri = String(validating: name.contents, as: UTF8.self) else {
                    return nil
                }
                return NodeIdentity(uri: uri)
            }
        }

        /// True if the certificate was issued to a client or an operator.
        var isOfClient: Bool {
            certificate._subjectAlternativeNames().contains {
                $0.nameType == .uri && $0.contents.elementsEqual(NodeIdentity.clientURI.utf8)
            }
        }

        /// The validity period, in seconds since 1970.
        var validFrom: Int { certificate.notValidBefore }
        var validUntil: Int { certificate.notValidAfter }

        /// Returns true if a certificate names this certificate's owner as its issuer. It checks no signature.
        func mayHaveIssued(_ other: PeerCertificate) -> Bool {
            certificate.subjectName == other.certificate.issuerName
        }

        /// The certificate's nodes, as text for error messages.
        var owner: String {
            identities.isEmpty ? "for no node of Lockstep" : "for \(identities.map(\.uri).joined(separator: " and "))"
        }
    }
#endif
