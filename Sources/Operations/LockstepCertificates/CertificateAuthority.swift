import CLockstep
import Glibc
import Lockstep

/// Signs the certificates of a cluster's nodes. The system's libcrypto makes them. Times are in seconds since 1970.
package struct CertificateAuthority: Sendable {
    static let name = "Lockstep authority"

    /// The authority's certificate and key, in PEM.
    private let certificate, key: String

    /// Creates an authority with a new key.
    package init(of cluster: String, valid: Range<Int>) throws(CertificateProblem) {
        key = try Self.makeKey()
        certificate = try Self.makeCertificate(
            for: key, organization: cluster, name: Self.name, valid: valid,
            [
                (LOCKSTEP_BASIC_CONSTRAINTS, "critical,CA:TRUE,pathlen:0"),
                (LOCKSTEP_KEY_USAGE, "critical,keyCertSign,cRLSign"),
                (LOCKSTEP_SUBJECT_KEY, "hash"),
            ])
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
        (certificate, key) = (try certificateFile.read(), try keyFile.read())
        guard CertificateReport(pem: certificate) != nil else {
            throw CertificateProblem("\(certificateFile.path) is not a certificate in PEM.")
        }
        try Self.checkLibrary()
        do throws(Refusal) {
            // A test signature shows whether the key matches the certificate.
            _ = try Self.sign(for: key, organization: "shop", name: "a", valid: 0..<1, [], by: (certificate, key))
        } catch {
            throw error == .otherKey
                ? CertificateProblem("\(keyFile.path) is not the key of \(certificateFile.path).")
                : CertificateProblem("\(keyFile.path) is not a private key in PEM.")
        }
    }

    /// Writes the certificate and the key, if there are none yet.
    package func write(to folder: String) throws(CertificateProblem) {
        try CredentialFile.makeFolder(folder)
        try Self.keyFile(in: folder).write(key, isSecret: true)
        try Self.certificateFile(in: folder).write(certificate)
    }

    private var report: CertificateReport? { CertificateReport(pem: certificate) }

    /// The cluster that the authority was made for; nil if another tool has made it.
    package var cluster: String? { report?.cluster }

    package var validUntil: Int { report?.validUntil ?? 0 }

    // MARK: - Signing

    /// Makes the folder that a node needs, with a new key.
    package func makeNode(_ node: NodeIdentity, in folder: String, valid: Range<Int>) throws(CertificateProblem) {
        let files = NodeCertificate.Files(in: folder)
        for path in [files.key, files.certificate, files.authority] where CredentialFile(path).exists {
            throw CertificateProblem(
                """
                \(path) is there already, and is not overwritten: choose another folder or, to make the node's key \
                another certificate, say --renew.
                """)
        }
        let key = try Self.makeKey()
        let certificate = try sign(node, key, valid: valid)
        try CredentialFile.makeFolder(folder)
        try CredentialFile(files.key).write(key, isSecret: true)
        try CredentialFile(files.certificate).write(certificate)
        try CredentialFile(files.authority).write(self.certificate)
    }

    /// Issues a new certificate for the key in a node's folder.
    package func renewNode(_ node: NodeIdentity, in folder: String, valid: Range<Int>) throws(CertificateProblem) {
        let files = NodeCertificate.Files(in: folder)
        let key = try CredentialFile(files.key).read()
        // The key is the only input that was not checked before, so the error names its file.
        guard let certificate = try? sign(node, key, valid: valid) else {
            throw CertificateProblem("\(files.key) is not a private key in PEM.")
        }
        try CredentialFile(files.certificate).write(certificate, isReplacing: true)
        // While the authority changes, the file has both authorities, and must keep them.
        let authorities = CredentialFile(files.authority)
        let text = authorities.exists ? try authorities.read() : ""
        let trusted = text.filter { !$0.isWhitespace }
        guard !trusted.contains(self.certificate.filter { !$0.isWhitespace }) else { return }
        try authorities.write(self.certificate, isReplacing: true)
    }

    private func sign(_ node: NodeIdentity, _ key: String, valid: Range<Int>) throws(CertificateProblem) -> String {
        try Self.makeCertificate(
            for: key, organization: node.cluster, name: node.name, valid: valid,
            [
                (LOCKSTEP_BASIC_CONSTRAINTS, "critical,CA:FALSE"),
                (LOCKSTEP_KEY_USAGE, "critical,digitalSignature"),
                // Each node calls and is called.
                (LOCKSTEP_EXTENDED_KEY_USAGE, "serverAuth,clientAuth"),
                (LOCKSTEP_ALTERNATIVE_NAMES, "URI:\(node.uri)"),
                (LOCKSTEP_SUBJECT_KEY, "hash"),
                (LOCKSTEP_AUTHORITY_KEY, "keyid:always"),
            ],
            by: (certificate, self.key))
    }
}

// MARK: - The system's library

extension CertificateAuthority {
    private typealias Extensions = [(number: Int, value: String)]

    /// The reason why libcrypto has made no certificate.
    private enum Refusal: Error {
        case notPEM
        case otherKey
        case failed
    }

    private static let textMax = 16_384

    private static func checkLibrary() throws(CertificateProblem) {
        guard lockstep_crypto_load() == 0 else {
            throw CertificateProblem(
                "libcrypto, which makes certificates, is not installed or too old. Install it: apt-get install libssl3")
        }
    }

    private static func makeKey() throws(CertificateProblem) -> String {
        try checkLibrary()
        var text = [CChar](repeating: 0, count: textMax)
        guard lockstep_key_make(&text, text.count) > 0 else { throw CertificateProblem("libcrypto makes no key.") }
        return string(text)
    }

    private static func makeCertificate(
        for key: String, organization: String, name: String, valid: Range<Int>, _ extensions: Extensions,
        by issuer: (certificate: String, key: String)? = nil
    ) throws(CertificateProblem) -> String {
        try checkLibrary()
        do throws(Refusal) {
            return try sign(for: key, organization: organization, name: name, valid: valid, extensions, by: issuer)
        } catch {
            throw CertificateProblem("libcrypto makes no certificate for \"\(name)\".")
        }
    }

    private static func sign(
        for key: String, organization: String, name: String, valid: Range<Int>, _ extensions: Extensions,
        by issuer: (certificate: String, key: String)?
    ) throws(Refusal) -> String {
        // libcrypto reads these copies before this returns.
        let values = extensions.map { strdup($0.value) }
        defer { values.forEach { free($0) } }
        var list = zip(extensions, values).map {
            lockstep_certificate_extension(number: Int32($0.number), value: UnsafePointer($1))
        }
        list.append(lockstep_certificate_extension(number: 0, value: nil))
        var text = [CChar](repeating: 0, count: textMax)
        let result = organization.withCString { organization in
            name.withCString { name in
                list.withUnsafeBufferPointer { list in
                    var wanted = lockstep_certificate(
                        organization: organization, name: name, valid_from: Int64(valid.lowerBound),
                        valid_until: Int64(valid.upperBound), extensions: list.baseAddress)
                    return lockstep_certificate_make(
                        &wanted, key, issuer?.certificate, issuer?.key, &text, text.count)
                }
            }
        }
        switch result {
        case 1...: return string(text)
        case -EINVAL: throw .notPEM
        case -EKEYREJECTED: throw .otherKey
        default: throw .failed
        }
    }

    private static func string(_ text: [CChar]) -> String {
        String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
