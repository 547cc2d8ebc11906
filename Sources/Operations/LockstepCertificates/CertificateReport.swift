import Lockstep
import SwiftASN1

/// The names and the validity of a certificate.
package struct CertificateReport: Sendable {
    /// The nodes that the certificate is for.
    package let nodes: [NodeIdentity]
    /// The cluster of an authority that ``CertificateAuthority`` has made; nil for any other certificate.
    package let cluster: String?
    package let isAuthority: Bool
    /// The validity period, in seconds since 1970.
    package let validFrom: Int
    package let validUntil: Int

    /// Reads the first certificate of a file.
    package init(at path: String) throws(CertificateProblem) {
        guard let report = CertificateReport(pem: try CredentialFile(path).read()) else {
            throw CertificateProblem("\(path) is not a certificate in PEM: name another file.")
        }
        self = report
    }

    /// Reads the first certificate of a text; nil if there is none.
    init?(pem text: String) {
        // The callers name the file in an error of their own, which says more than the parser's error.
        guard let document = try? PEMDocument.parseMultiple(pemString: text).first,
            let fields = try? CertificateFields(document.derBytes)
        else { return nil }
        nodes = fields.uris.compactMap(NodeIdentity.init(uri:))
        cluster = fields.isAuthority && fields.name == CertificateAuthority.name ? fields.organization : nil
        isAuthority = fields.isAuthority
        validFrom = fields.validFrom
        validUntil = fields.validUntil
    }
}
