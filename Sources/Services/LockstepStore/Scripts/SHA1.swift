import Crypto

extension ByteString {
    /// The SHA-1 hash, as 40 hexadecimal digits. Redis names scripts by this hash; it protects nothing here.
    package var sha1: ByteString {
        let digits = Insecure.SHA1.hash(data: bytes).map { byte in
            String(byte >> 4, radix: 16) + String(byte & 0x0F, radix: 16)
        }
        return ByteString(digits.joined())
    }
}
