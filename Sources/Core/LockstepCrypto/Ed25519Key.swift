import CLibcrypto

/// A private key for Ed25519 signatures (RFC 8032).
package final class Ed25519Key: Sendable {
    /// The size of a public key, and of the seed of a private key.
    package static let byteCount = 32
    private static let signatureByteCount = 64
    private static let algorithm = "ED25519"

    /// The secret from which the key is derived.
    package let seed: [UInt8]
    package let publicKey: [UInt8]
    /// The `EVP_PKEY`. It is immutable, so all threads can sign with it.
    private nonisolated(unsafe) let key: OpaquePointer

    /// Creates a random key.
    package convenience init() {
        self.init(seed: (0..<Self.byteCount).map { _ in UInt8.random(in: .min ... .max) })
    }

    /// Derives a key from a seed of ``byteCount`` bytes.
    package init(seed: [UInt8]) {
        precondition(seed.count == Self.byteCount, "An Ed25519 seed has \(Self.byteCount) bytes.")
        self.seed = seed
        key = Libcrypto.ensure(
            EVP_PKEY_new_raw_private_key_ex(Libcrypto.context, Self.algorithm, nil, seed, seed.count), "derive a key")
        var publicKey = [UInt8](repeating: 0, count: Self.byteCount)
        var count = publicKey.count
        Libcrypto.ensure(EVP_PKEY_get_raw_public_key(key, &publicKey, &count), "derive a public key")
        self.publicKey = publicKey
    }

    deinit { EVP_PKEY_free(key) }

    /// Returns the signature of a message.
    package func sign(_ message: [UInt8]) -> [UInt8] {
        let state = Libcrypto.ensure(EVP_MD_CTX_new(), "allocate a signature")
        defer { EVP_MD_CTX_free(state) }
        var signature = [UInt8](repeating: 0, count: Self.signatureByteCount)
        var count = signature.count
        Libcrypto.ensure(EVP_DigestSignInit_ex(state, nil, nil, Libcrypto.context, nil, key, nil), "begin a signature")
        Libcrypto.ensure(EVP_DigestSign(state, &signature, &count, message, message.count), "sign")
        return signature
    }

    /// Returns true if the owner of `publicKey` has signed `message`. A malformed key or signature gives false.
    package static func isValid(_ signature: [UInt8], of message: [UInt8], publicKey: [UInt8]) -> Bool {
        guard publicKey.count == byteCount, signature.count == signatureByteCount else { return false }
        let key = Libcrypto.ensure(
            EVP_PKEY_new_raw_public_key_ex(Libcrypto.context, algorithm, nil, publicKey, publicKey.count),
            "allocate a public key")
        defer { EVP_PKEY_free(key) }
        let state = Libcrypto.ensure(EVP_MD_CTX_new(), "allocate a verification")
        defer { EVP_MD_CTX_free(state) }
        Libcrypto.ensure(
            EVP_DigestVerifyInit_ex(state, nil, nil, Libcrypto.context, nil, key, nil), "begin a verification")
        guard EVP_DigestVerify(state, signature, signature.count, message, message.count) == 1 else {
            Libcrypto.takeError()
            return false
        }
        return true
    }
}
