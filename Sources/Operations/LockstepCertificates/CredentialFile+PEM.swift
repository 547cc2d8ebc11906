import SwiftASN1
import X509

extension CredentialFile {
    /// Reads the first certificate of the file.
    func readCertificate() throws(CertificateProblem) -> Certificate {
        let text = try read()
        do {
            if let document = try PEMDocument.parseMultiple(pemString: text).first {
                return try Certificate(pemDocument: document)
            }
        } catch let error as CertificateError {
            throw CertificateProblem(
                """
                \(path) is a certificate of a kind that this command cannot read. Nodes may accept it all the same: \
                manage it with the tool that has made it. (\(error))
                """)
        } catch {
            // The error below names the file, and so says more than the parser's error.
        }
        throw CertificateProblem("\(path) is not a certificate in PEM: name another file.")
    }

    /// Reads the first private key of the file. OpenSSL may write the curve's parameters before the key.
    func readKey() throws(CertificateProblem) -> Certificate.PrivateKey {
        let text = try read()
        // The parser's errors are dropped, because they might quote a part of the key.
        guard let documents = try? PEMDocument.parseMultiple(pemString: text),
            let document = documents.first(where: { $0.discriminator.hasSuffix("PRIVATE KEY") }),
            let key = try? Certificate.PrivateKey(pemDocument: document)
        else { throw CertificateProblem("\(path) is not a private key in PEM.") }
        return key
    }

    /// Returns true if some certificates in PEM are among those of the file, whatever else the file holds.
    func contains(_ certificates: String) throws(CertificateProblem) -> Bool {
        let wanted = certificates.filter { !$0.isWhitespace }
        return try read().filter { !$0.isWhitespace }.contains(wanted)
    }

    /// Writes a certificate in PEM.
    func write(_ certificate: Certificate, isReplacing: Bool = false) throws(CertificateProblem) {
        try write(pemText(of: certificate.serializeAsPEM), isReplacing: isReplacing)
    }

    /// Writes a private key in PEM (PKCS #8), for the file's owner only.
    func write(_ key: Certificate.PrivateKey) throws(CertificateProblem) {
        try write(pemText(of: key.serializeAsPEM), isSecret: true)
    }

    private func pemText(of serialize: () throws -> PEMDocument) throws(CertificateProblem) -> String {
        do {
            // With the last newline, `cat` can join two files into a bundle.
            return try serialize().pemString + "\n"
        } catch {
            throw CertificateProblem("\(path) cannot be written: \(error).")
        }
    }
}
