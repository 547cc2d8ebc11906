/// The FNV-1a hash, which gives a name the same number in every process and in every release. The hashes of Swift's `Hasher` differ
/// between processes.
///
/// FNV-1a suits short inputs, and is no protection against an adversary.
@_spi(Services)
public enum FNV1a {
    /// Returns the 32-bit hash of some bytes.
    @inlinable
    public static func hash32(_ bytes: some Sequence<UInt8>) -> UInt32 {
        let offsetBasis: UInt32 = 0x811C_9DC5
        let prime: UInt32 = 0x0100_0193
        return bytes.reduce(offsetBasis) { hash, byte in (hash ^ UInt32(byte)) &* prime }
    }

    /// Returns the 64-bit hash of some bytes.
    @inlinable
    public static func hash64(_ bytes: some Sequence<UInt8>) -> UInt64 {
        let offsetBasis: UInt64 = 0xCBF2_9CE4_8422_2325
        let prime: UInt64 = 0x100_0000_01B3
        return bytes.reduce(offsetBasis) { hash, byte in (hash ^ UInt64(byte)) &* prime }
    }
}
