import FoundationEssentials
import LockstepCluster
import SwiftASN1
import X509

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
        // A malformed extension grants nothing, like an absent one.
        let alternativeNames = (try? certificate.extensions.subjectAlternativeNames) ?? SubjectAlternativeNames()
        let constraints = (try? certificate.extensions.basicConstraints) ?? .notCertificateAuthority

        nodes = alternativeNames.compactMap { name in
            guard case .uniformResourceIdentifier(let uri) = name else { return nil }
            return NodeIdentity(uri: uri)
        }
        isAuthority = constraints != .notCertificateAuthority
        let subject = certificate.subject
        let isOurs = isAuthority && subject.text(of: .RDNAttributeType.commonName) == CertificateAuthority.commonName
        cluster = isOurs ? subject.text(of: .RDNAttributeType.organizationName) : nil
        validFrom = Int(certificate.notValidBefore.timeIntervalSince1970)
        validUntil = Int(certificate.notValidAfter.timeIntervalSince1970)
    }
}

extension DistinguishedName {
    /// Returns the value of an attribute; nil if the name lacks the attribute, or the value is not a text.
    fileprivate func text(of type: ASN1ObjectIdentifier) -> String? {
        guard let attribute = joined().first(where: { $0.type == type }) else { return nil }
        return String(attribute.value)
    }
}
