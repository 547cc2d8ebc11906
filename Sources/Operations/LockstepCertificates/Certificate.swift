import CLibcrypto
import Glibc
import LockstepCrypto

/// An X.509 certificate (RFC 5280). Times are in seconds since 1970.
final class Certificate: Sendable {
    /// The `X509`, which is immutable after the initializer.
    private nonisolated(unsafe) let pointer: OpaquePointer
    let validFrom: Int
    let validUntil: Int

    /// Reads the first certificate of a text; nil if the text has none.
    init?(pem: String) {
        // The certificate keeps the context of this object. After a failure, the variable is either still valid or nil.
        var target: OpaquePointer? = Libcrypto.ensure(X509_new_ex(Libcrypto.context, nil), "allocate a certificate")
        guard let read = MemoryBIO.reading(pem, { PEM_read_bio_X509($0, &target, MemoryBIO.noPassphrase, nil) }) else {
            X509_free(target)
            return nil
        }
        guard let from = Self.seconds(X509_get0_notBefore(read)), let until = Self.seconds(X509_get0_notAfter(read))
        else {
            X509_free(read)
            return nil
        }
        pointer = read
        validFrom = from
        validUntil = until
    }

    deinit { X509_free(pointer) }

    /// The certificate in PEM. The text ends with a newline, so `cat` can join two files into a bundle.
    var pem: String { MemoryBIO.writing { PEM_write_bio_X509($0, pointer) } }

    /// True if the certificate's key may sign other certificates.
    var isAuthority: Bool { X509_get_extension_flags(pointer) & UInt32(EXFLAG_CA) != 0 }

    var commonName: String? { subjectAttribute(NID_commonName) }

    var organization: String? { subjectAttribute(NID_organizationName) }

    /// The URIs among the subject's alternative names. A malformed extension grants nothing, like an absent extension.
    var uris: [String] {
        guard let names = OpaquePointer(X509_get_ext_d2i(pointer, NID_subject_alt_name, nil, nil)) else {
            Libcrypto.takeError()
            return []
        }
        defer { GENERAL_NAMES_free(names) }
        return (0..<lockstep_general_name_count(names)).compactMap { index in
            guard let name = lockstep_general_name_at(names, index)?.pointee, name.type == GEN_URI else { return nil }
            return Self.text(name.d.uniformResourceIdentifier)
        }
    }

    /// Returns true if `key` is the private half of the certificate's public key.
    func belongs(to key: PrivateKey) -> Bool {
        defer { Libcrypto.takeError() }
        return X509_check_private_key(pointer, key.pointer) == 1
    }

    /// True if the TLS library of a node can verify signatures of the certificate's key. libcrypto knows more kinds of keys.
    var hasKeyForTLS: Bool {
        defer { Libcrypto.takeError() }
        guard let key = X509_get0_pubkey(pointer) else { return false }
        if EVP_PKEY_is_a(key, "RSA") == 1 || EVP_PKEY_is_a(key, "ED25519") == 1 { return true }
        guard Self.parameter("encoding", of: key) == "named_curve", let curve = Self.parameter("group", of: key) else {
            return false
        }
        return ["prime256v1", "secp384r1", "secp521r1"].contains(curve)
    }

    /// Returns a short text parameter of a key, by its name in `man EVP_PKEY-EC`; nil if the key has no such parameter.
    private static func parameter(_ name: String, of key: OpaquePointer) -> String? {
        var bytes = [CChar](repeating: 0, count: 64)
        var count = 0
        guard EVP_PKEY_get_utf8_string_param(key, name, &bytes, bytes.count, &count) == 1 else { return nil }
        return String(decoding: bytes.prefix(count).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    private func subjectAttribute(_ nid: Int32) -> String? {
        let subject = X509_get_subject_name(pointer)
        let index = X509_NAME_get_index_by_NID(subject, nid, -1)
        return index < 0 ? nil : Self.text(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)))
    }

    private static func text(_ string: UnsafePointer<ASN1_STRING>?) -> String? {
        var bytes: UnsafeMutablePointer<UInt8>?
        let count = ASN1_STRING_to_UTF8(&bytes, string)
        defer { lockstep_openssl_free(bytes) }
        guard count >= 0 else {
            Libcrypto.takeError()
            return nil
        }
        return String(decoding: UnsafeBufferPointer(start: bytes, count: Int(count)), as: UTF8.self)
    }

    private static func seconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int? {
        var fields = tm()
        return ASN1_TIME_to_tm(time, &fields) == 1 ? timegm(&fields) : nil
    }

    // MARK: - Issuing

    /// The contents of a new certificate.
    struct Request {
        enum Role {
            /// An authority that signs its own certificate, and those of nodes.
            case authority
            /// A node or a client with these alternative names, which `issuer` vouches for.
            case peer(uris: [String], issuer: Certificate)
        }

        let role: Role
        let organization: String
        let commonName: String
        let key: PrivateKey
        let valid: Range<Int>
    }

    /// Creates a certificate, and signs it with the issuer's key.
    init(_ request: Request, signedBy issuerKey: PrivateKey) throws(CertificateProblem) {
        pointer = Libcrypto.ensure(X509_new_ex(Libcrypto.context, nil), "allocate a certificate")
        validFrom = request.valid.lowerBound
        validUntil = request.valid.upperBound

        try check(X509_set_version(pointer, Int(X509_VERSION_3)))
        try check(ASN1_INTEGER_set_uint64(X509_get_serialNumber(pointer), .random(in: 1 ... .max)))
        try check(ASN1_TIME_set(X509_getm_notBefore(pointer), validFrom) != nil)
        try check(ASN1_TIME_set(X509_getm_notAfter(pointer), validUntil) != nil)
        try addToSubject(NID_organizationName, request.organization)
        try addToSubject(NID_commonName, request.commonName)
        try check(X509_set_pubkey(pointer, request.key.pointer))
        try addExtension(NID_subject_key_identifier, "hash", issuer: self)
        switch request.role {
        case .authority:
            try check(X509_set_issuer_name(pointer, X509_get_subject_name(pointer)))
            // The authority signs nodes, and no further authorities.
            try addExtension(NID_basic_constraints, "critical,CA:TRUE,pathlen:0", issuer: self)
            try addExtension(NID_key_usage, "critical,keyCertSign,cRLSign", issuer: self)
        case .peer(let uris, let issuer):
            try check(X509_set_issuer_name(pointer, X509_get_subject_name(issuer.pointer)))
            try addExtension(NID_basic_constraints, "critical,CA:FALSE", issuer: issuer)
            try addExtension(NID_key_usage, "critical,digitalSignature", issuer: issuer)
            // Each node calls and is called.
            try addExtension(NID_ext_key_usage, "serverAuth,clientAuth", issuer: issuer)
            // An authority that another tool has made may have no identifier.
            if X509_get0_subject_key_id(issuer.pointer) != nil {
                try addExtension(NID_authority_key_identifier, "keyid:always", issuer: issuer)
            }
            try addAlternativeNames(uris)
        }
        // Without a digest, libcrypto takes the default for the key: SHA-256, or none for Ed25519.
        try check(X509_sign(pointer, issuerKey.pointer, nil))
    }

    private func addToSubject(_ nid: Int32, _ value: String) throws(CertificateProblem) {
        // With an explicit type, libcrypto does not limit the value to 64 characters, which a node's name may exceed.
        let subject = X509_get_subject_name(pointer)
        try check(X509_NAME_add_entry_by_NID(subject, nid, V_ASN1_UTF8STRING, value, -1, -1, 0))
    }

    /// Adds an extension, whose value has the syntax of `man x509v3_config`.
    private func addExtension(_ nid: Int32, _ value: String, issuer: Certificate) throws(CertificateProblem) {
        // libcrypto hashes a key identifier in the thread's default context, and not in the context of the certificate.
        let previous = OSSL_LIB_CTX_set0_default(Libcrypto.context)
        defer { OSSL_LIB_CTX_set0_default(previous) }
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer.pointer, pointer, nil, nil, 0)
        let made = X509V3_EXT_conf_nid(nil, &context, nid, value)
        defer { X509_EXTENSION_free(made) }
        try check(made != nil)
        try check(X509_add_ext(pointer, made, -1))
    }

    /// Adds the URIs one by one, because a comma in a URI would begin another name in the syntax of ``addExtension(_:_:issuer:)``.
    private func addAlternativeNames(_ uris: [String]) throws(CertificateProblem) {
        let names = Libcrypto.ensure(GENERAL_NAMES_new(), "allocate a list of names")
        defer { GENERAL_NAMES_free(names) }
        for uri in uris {
            let name = Libcrypto.ensure(a2i_GENERAL_NAME(nil, nil, nil, GEN_URI, uri, 0), "allocate a name")
            Libcrypto.ensure(lockstep_general_name_append(names, name), "extend a list of names")
        }
        try check(X509_add1_ext_i2d(pointer, NID_subject_alt_name, UnsafeMutableRawPointer(names), 0, 0))
    }

    private func check(_ result: Int32) throws(CertificateProblem) { try check(result > 0) }

    private func check(_ hasSucceeded: Bool) throws(CertificateProblem) {
        guard hasSucceeded else { throw CertificateProblem(Libcrypto.takeError()) }
    }
}
