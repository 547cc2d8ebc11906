import Testing

@testable import Lockstep
@testable import LockstepControlPlane

/// The test vectors are those of RFC 4231.
@Suite("Message authentication")
struct SecretKeyTests {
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
