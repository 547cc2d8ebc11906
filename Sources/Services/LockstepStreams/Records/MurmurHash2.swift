/// Returns the 32-bit MurmurHash2 of some bytes, with the seed that Kafka's clients use to choose the partition of a key.
func murmurHash2(_ bytes: [UInt8]) -> UInt32 {
    let seed: UInt32 = 0x9747_B28C
    let factor: UInt32 = 0x5BD1_E995
    var hash = seed ^ UInt32(truncatingIfNeeded: bytes.count)
    for start in stride(from: 0, to: bytes.count, by: 4) {
        let block = bytes[start...].prefix(4)
        // The first byte is the lowest.
        var word: UInt32 = block.reversed().reduce(0) { $0 << 8 | UInt32($1) }
        if block.count == 4 {
            word &*= factor
            word ^= word >> 24
            word &*= factor
            hash = (hash &* factor) ^ word
        } else {
            hash = (hash ^ word) &* factor
        }
    }
    hash ^= hash >> 13
    hash &*= factor
    hash ^= hash >> 15
    return hash
}
