import LockstepCrypto

extension SecretKey {
    /// The size of an authentication code.
    static let codeBytes = HashFunction.sha256.byteCount

    /// Returns the authentication code of a message: HMAC-SHA256 (RFC 2104).
    func code(of message: [UInt8]) -> [UInt8] {
        HashFunction.sha256.authenticationCode(of: message, key: bytes)
    }

    /// Returns the key for a grant, as hexadecimal text. Each holder of the cluster key can compute it, so members store nothing for it.
    package func issuing(_ grant: Grant) -> SecretKey {
        let digits = code(of: Array("lockstep grant 1\0\(grant)".utf8)).flatMap { [$0 >> 4, $0 & 15] }
        return SecretKey(digits.flatMap { String($0, radix: 16).utf8 }, grant: grant)
    }

    /// Returns true if `code` authenticates `message`. It takes as long for a wrong code as for the right one.
    func isValid(_ code: [UInt8], of message: [UInt8]) -> Bool {
        HashFunction.sha256.isValid(code, of: message, key: bytes)
    }
}
