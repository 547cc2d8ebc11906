import Crypto
import FoundationEssentials
import LockstepLog

extension SigningAlgorithms {
    /// SHA-256 and Ed25519 from swift-crypto.
    package static let swiftCrypto = SigningAlgorithms(
        hash: { prefix, body in
            var hash = SHA256()
            prefix.withUnsafeBytes { hash.update(bufferPointer: $0) }
            hash.update(bufferPointer: body)
            return hash.finalize().withUnsafeBytes { Array($0) }
        },
        publicKey: { seed in
            Array(try Curve25519.Signing.PrivateKey(rawRepresentation: seed).publicKey.rawRepresentation)
        },
        sign: { text, seed in
            Array(try Curve25519.Signing.PrivateKey(rawRepresentation: seed).signature(for: text))
        },
        verify: { signature, text, publicKey in
            // A malformed key has signed nothing.
            guard let key = try? Curve25519.Signing.PublicKey(rawRepresentation: publicKey) else { return false }
            return key.isValidSignature(signature, for: text)
        })
}
