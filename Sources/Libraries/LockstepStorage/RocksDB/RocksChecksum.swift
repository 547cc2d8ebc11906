internal import CLockstep

// Debian's RocksDB computes CRC32C without the processor's instruction, which takes most of the time for reading a large value. The
// library calls that function through the dynamic linker, which prefers a definition in the program. The checksums stay the same, and a
// library that binds the name itself keeps its own function.

/// Stands in for `rocksdb::crc32c::Extend(uint32_t, const char*, size_t)`.
@_cdecl("_ZN7rocksdb6crc32c6ExtendEjPKcm")
@usableFromInline
func extendChecksum(_ checksum: UInt32, _ bytes: UnsafeRawPointer?, _ count: Int) -> UInt32 {
    lockstep_crc32c(checksum, bytes, count)
}
