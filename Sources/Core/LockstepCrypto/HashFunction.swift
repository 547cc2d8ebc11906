import CLibcrypto

/// A cryptographic hash function of FIPS 180-4.
package struct HashFunction: Sendable {
    package static let sha256 = HashFunction(named: "SHA256")
    /// SHA-1, which protects nothing. Use it only where a foreign protocol names things by this hash.
    package static let sha1 = HashFunction(named: "SHA1")

    /// The size of a hash.
    package let byteCount: Int
    private let name: String
    /// The `EVP_MD`. It is immutable, and is fetched once because fetching takes a lock.
    private nonisolated(unsafe) let algorithm: OpaquePointer

    private init(named name: String) {
        self.name = name
        algorithm = Libcrypto.ensure(EVP_MD_fetch(Libcrypto.context, name, nil), "load a hash function")
        byteCount = Int(EVP_MD_get_size(algorithm))
    }

    /// Returns the hash of a message.
    package func hash(_ message: [UInt8]) -> [UInt8] {
        message.withUnsafeBytes { hash([], followedBy: $0) }
    }

    /// Returns the hash of a prefix and a body, as if they were joined. The body can be large, and is not copied.
    package func hash(_ prefix: [UInt8], followedBy body: UnsafeRawBufferPointer) -> [UInt8] {
        let state = Libcrypto.ensure(EVP_MD_CTX_new(), "allocate a hash")
        defer { EVP_MD_CTX_free(state) }
        var hash = [UInt8](repeating: 0, count: byteCount)
        Libcrypto.ensure(EVP_DigestInit_ex2(state, algorithm, nil), "begin a hash")
        Libcrypto.ensure(EVP_DigestUpdate(state, prefix, prefix.count), "hash")
        Libcrypto.ensure(EVP_DigestUpdate(state, body.baseAddress, body.count), "hash")
        Libcrypto.ensure(EVP_DigestFinal_ex(state, &hash, nil), "finish a hash")
        return hash
    }

    /// Returns the HMAC of a message (RFC 2104).
    package func authenticationCode(of message: [UInt8], key: [UInt8]) -> [UInt8] {
        var code = [UInt8](repeating: 0, count: byteCount)
        let result = EVP_Q_mac(
            Libcrypto.context, "HMAC", nil, name, nil, key, key.count, message, message.count, &code, byteCount, nil)
        _ = Libcrypto.ensure(result, "compute an HMAC")
        return code
    }

    /// Returns true if `code` is the HMAC of `message`. The comparison takes as long for a wrong code as for the right one.
    package func isValid(_ code: [UInt8], of message: [UInt8], key: [UInt8]) -> Bool {
        code.count == byteCount && CRYPTO_memcmp(code, authenticationCode(of: message, key: key), byteCount) == 0
    }
}
