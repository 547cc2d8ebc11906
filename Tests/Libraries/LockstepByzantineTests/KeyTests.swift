import Testing

@testable import LockstepByzantine

@Suite("Keys and signatures")
struct KeyTests {
    /// The values are test 2 of RFC 8032, section 7.1. Parties of different releases must agree on them.
    @Test("A key signs and verifies as RFC 8032 specifies")
    func matchesTheStandard() throws {
        let secret = "4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb"
        let key = try PrivateKey(secret: secret)
        #expect(key.secret == secret)
        #expect(key.publicKey.description == "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c")

        let signature = Cryptography.signing(with: key)([0x72])
        #expect(
            signature.hexadecimal == "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da"
                + "085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00")
        #expect(Cryptography.verify(signature, [0x72], key.publicKey.bytes))
        #expect(!Cryptography.verify(signature, [0x73], key.publicKey.bytes))
    }

    @Test("A signature or a key of a wrong length is invalid, and does not end the party")
    func wrongLengthIsInvalid() {
        let key = PrivateKey()
        let signature = Cryptography.signing(with: key)([1])
        #expect(!Cryptography.verify(signature.dropLast(), [1], key.publicKey.bytes))
        #expect(!Cryptography.verify(signature, [1], key.publicKey.bytes.dropLast()))
        #expect(throws: ByzantineError.self) { try PrivateKey(secret: "4ccd") }
    }

    @Test("A digest is the SHA-256 hash of the header and the body")
    func digestIsSHA256() {
        let digest = Cryptography.hash(Array("a".utf8), Array("bc".utf8))
        #expect(digest.hexadecimal == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")
    }
}
