/// A key with which messages are signed: HMAC-SHA256 (RFC 2104).
package struct SecretKey: Sendable, Hashable {
    /// The key, padded to the hash's block size.
    private let bytes: [UInt8]

    package init(_ bytes: [UInt8]) {
        let key = bytes.count > SHA256.blockSize ? SHA256.hash(bytes) : bytes
        self.bytes = key + [UInt8](repeating: 0, count: SHA256.blockSize - key.count)
    }

    /// The authentication code of a message, 32 bytes.
    package func code(of message: [UInt8]) -> [UInt8] {
        SHA256.hash(bytes.map { $0 ^ 0x5C } + SHA256.hash(bytes.map { $0 ^ 0x36 } + message))
    }

    /// Returns true if `code` authenticates `message`. It takes as long for a wrong code as for the right one.
    package func isValid(_ code: [UInt8], of message: [UInt8]) -> Bool {
        let right = self.code(of: message)
        // Without the inner brackets one wrong code in 256 would pass.
        return code.count == right.count && zip(code, right).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
