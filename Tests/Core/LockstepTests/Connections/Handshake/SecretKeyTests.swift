import Testing

@testable import Lockstep
@testable import LockstepCluster

/// The test vectors of FIPS 180-4 (as NIST's examples have them) and RFC 4231.
@Suite("Message authentication")
struct SecretKeyTests {
    @Test(
        "SHA-256 matches its test vectors",
        arguments: [
            ("", 1, "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
            ("abc", 1, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
            (
                "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq", 1,
                "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1"
            ),
            (
                "abcdefghbcdefghicdefghijdefghijkefghijklfghijklmghijklmnhijklmnoijklmnopjklmnopqklmnopqrlmnopqrsmnopqrstnopqrstu",
                1,
                "cf5b16a778af8380036ce59e7b0492370b249b11e8f07a51afac45037afee9d1"
            ),
            (
                "a", 1_000_000,
                "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0"
            ),
        ])
    func hash(text: String, repeated count: Int, hash: String) {
        let message = Array(repeatElement(Array(text.utf8), count: count).joined())
        let isRight = hex(SHA256.hash(message)) == hash
        #expect(isRight)
    }

    @Test(
        "HMAC-SHA-256 matches its test vectors and rejects an altered code",
        arguments: [
            (
                [UInt8](repeating: 0x0b, count: 20), "Hi There",
                "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7"
            ),
            (
                Array("Jefe".utf8), "what do ya want for nothing?",
                "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
            ),
            (
                [UInt8](repeating: 0xaa, count: 131), "Test Using Larger Than Block-Size Key - Hash Key First",
                "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54"
            ),
        ])
    func code(key: [UInt8], message: String, code: String) {
        let key = SecretKey(key)
        let message = Array(message.utf8)
        var right = key.code(of: message)
        #expect(hex(right) == code)
        #expect(key.isValid(right, of: message))
        #expect(!key.isValid(Array(right.dropLast()), of: message))
        right[31] ^= 1
        #expect(!key.isValid(right, of: message))
    }

    /// A comparison once passed one wrong code in 256.
    @Test("The authentication code of another message is invalid")
    func noCodeOfAnotherMessageIsValid() {
        let key = SecretKey([1, 2, 3])
        let valid = (0..<4096).filter { key.isValid(key.code(of: [UInt8($0 >> 8), UInt8($0 & 255)]), of: [0]) }
        #expect(valid.isEmpty)
    }

    private func hex(_ bytes: [UInt8]) -> String {
        bytes.map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
    }
}
