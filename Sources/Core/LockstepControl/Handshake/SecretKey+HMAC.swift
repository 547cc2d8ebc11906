import Crypto

extension SecretKey {
    /// The size of an authentication code.
    static let codeBytes = SHA256.byteCount

    /// Returns the authentication code of a message: HMAC-SHA256 (RFC 2104).
    func code(of message: [UInt8]) -> [UInt8] {
        Array(HMAC<SHA256>.authenticationCode(for: message, using: SymmetricKey(data: bytes)))
    }

    /// Returns true if `code` authenticates `message`. It takes as long for a wrong code as for the right one.
    func isValid(_ code: [UInt8], of message: [UInt8]) -> Bool {
        HMAC<SHA256>.isValidAuthenticationCode(code, authenticating: message, using: SymmetricKey(data: bytes))
    }
}
