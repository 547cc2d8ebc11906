extension CredentialFile {
    /// Reads the first certificate of the file.
    func readCertificate() throws(CertificateProblem) -> Certificate {
        guard let certificate = Certificate(pem: try read()) else {
            throw CertificateProblem("\(path) is not a certificate in PEM: name another file.")
        }
        return certificate
    }

    /// Reads the first private key of the file.
    func readKey() throws(CertificateProblem) -> PrivateKey {
        guard let key = PrivateKey(pem: try read()) else {
            throw CertificateProblem("\(path) is not a private key in PEM, or it has a passphrase.")
        }
        return key
    }

    /// Returns true if some certificates in PEM are among those of the file, whatever else the file holds.
    func contains(_ certificates: String) throws(CertificateProblem) -> Bool {
        let wanted = certificates.filter { !$0.isWhitespace }
        return try read().filter { !$0.isWhitespace }.contains(wanted)
    }
}
