import CLibcrypto
import LockstepCrypto

/// The private key of an authority or a node.
final class PrivateKey: Sendable {
    /// The `EVP_PKEY`, which is immutable.
    nonisolated(unsafe) let pointer: OpaquePointer

    /// Creates a random key on the curve P-256.
    init() { pointer = Libcrypto.ensure(lockstep_generate_p256_key(Libcrypto.context), "generate a key") }

    /// Reads the first private key of a text; nil if the text has none, or if the key needs a passphrase.
    init?(pem: String) {
        let key = MemoryBIO.reading(pem) {
            PEM_read_bio_PrivateKey_ex($0, nil, MemoryBIO.noPassphrase, nil, Libcrypto.context, nil)
        }
        guard let key else { return nil }
        pointer = key
    }

    deinit { EVP_PKEY_free(pointer) }

    /// The key in PEM (PKCS #8).
    var pem: String {
        MemoryBIO.writing { PEM_write_bio_PrivateKey_ex($0, pointer, nil, nil, 0, nil, nil, Libcrypto.context, nil) }
    }
}
