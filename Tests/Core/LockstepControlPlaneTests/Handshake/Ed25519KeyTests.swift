import LockstepCrypto
import Testing

@Suite("Ed25519 signatures")
struct Ed25519KeyTests {
    private let key = Ed25519Key()

    @Test("A signature is valid only for its message and its key", arguments: [[], [1, 2, 3]] as [[UInt8]])
    func signsOneMessage(message: [UInt8]) {
        let signature = key.sign(message)
        #expect(Ed25519Key.isValid(signature, of: message, publicKey: key.publicKey))
        #expect(!Ed25519Key.isValid(signature, of: message + [0], publicKey: key.publicKey))
        #expect(!Ed25519Key.isValid(signature, of: message, publicKey: Ed25519Key().publicKey))
    }

    @Test("A key or a signature of a wrong length is invalid", arguments: [0, 31, 33, 63, 65])
    func wrongLength(count: Int) {
        let bytes = [UInt8](repeating: 7, count: count)
        #expect(!Ed25519Key.isValid(bytes, of: [1], publicKey: key.publicKey))
        #expect(!Ed25519Key.isValid(key.sign([1]), of: [1], publicKey: bytes))
    }
}
