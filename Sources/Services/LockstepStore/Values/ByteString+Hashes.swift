import LockstepCrypto

extension ByteString {
    /// The SHA-1 hash, as 40 hexadecimal digits. Redis names scripts by this hash; it protects nothing here.
    package var sha1: ByteString { ByteString(hexadecimal: HashFunction.sha1.hash(bytes)) }

    /// The SHA-256 hash, as 64 hexadecimal digits. The rules of an ACL state passwords in this form.
    package var sha256: ByteString { ByteString(hexadecimal: HashFunction.sha256.hash(bytes)) }

    package init(hexadecimal bytes: some Sequence<UInt8>) {
        self.init(bytes.map { String($0 >> 4, radix: 16) + String($0 & 0x0F, radix: 16) }.joined())
    }
}
