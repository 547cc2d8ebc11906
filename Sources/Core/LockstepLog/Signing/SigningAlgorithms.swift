/// The hash and the signature scheme of a signed history: SHA-256 and Ed25519.
///
/// The log receives them as functions, so that it and the engine compile without waiting for a cryptography library.
package struct SigningAlgorithms: Sendable {
    /// Returns the hash of a prefix and a body, as if they were joined. The body can be large, and is not copied.
    package typealias Hash = @Sendable (_ prefix: [UInt8], _ body: UnsafeRawBufferPointer) -> [UInt8]
    /// Returns the public key for the seed of a private key.
    package typealias DerivePublicKey = @Sendable (_ seed: [UInt8]) throws -> [UInt8]
    /// Returns the signature of a text.
    package typealias Sign = @Sendable (_ text: [UInt8], _ seed: [UInt8]) throws -> [UInt8]
    /// Returns true if the owner of a public key has signed a text; false also if the key or the signature is malformed.
    package typealias Verify = @Sendable (_ signature: [UInt8], _ text: [UInt8], _ publicKey: [UInt8]) -> Bool

    static let hashBytes = 32
    /// The size of a public key, and of the seed of a private key.
    static let keyBytes = 32

    let hash: Hash
    let publicKey: DerivePublicKey
    let sign: Sign
    let verify: Verify

    package init(
        hash: @escaping Hash, publicKey: @escaping DerivePublicKey, sign: @escaping Sign, verify: @escaping Verify
    ) {
        self.hash = hash
        self.publicKey = publicKey
        self.sign = sign
        self.verify = verify
    }
}
