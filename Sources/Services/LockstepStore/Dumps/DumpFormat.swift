/// The numbers of RDB, the format of Redis's and Valkey's dumps, with their names in `rdb.h`.
enum RDB {
    /// The version that both Redis 7.2 and later, and Valkey, load.
    static let commonVersion = 11
    /// The first version of Valkey's own. From type 22 on, the two servers give a number different meanings.
    static let valkeyVersion = 80

    enum Opcode: UInt8 {
        case slotInfo = 244, function2, functionPreGA, moduleAux, idle, freq, aux, resizeDB, expireTimeMs, expireTime,
            selectDB, eof
    }

    enum ValueType: UInt8 {
        case string, list, set, zset, hash, zset2, modulePreGA, module2
        case hashZipmap = 9, listZiplist, setIntset, zsetZiplist, hashZiplist, listQuicklist, streamListpacks
        case hashListpack, zsetListpack, listQuicklist2, streamListpacks2, setListpack, streamListpacks3
        /// Valkey's hash with fields that expire.
        case hash2
        case hashMetadata = 24, hashListpackEx, streamListpacks4, streamListpacks5
    }

    /// The flags of an entry of a stream.
    static let itemDeleted = 1
    static let itemSameFields = 2
}

/// The reason why a dump cannot be read or written.
package struct DumpError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }

    static let cut = DumpError("The data ends too early.")
    static func damaged(_ part: String) -> DumpError { DumpError("The data has a damaged \(part).") }
}

/// The checksum of dumps: CRC-64 with the polynomial of Jones, reflected.
struct CRC64 {
    /// The remainder of each byte that 0 to 7 zeros follow, so that eight bytes take one step.
    private static let table = (0..<8 * 256).map { (index: Int) -> UInt64 in
        var crc = UInt64(index % 256)
        for _ in 0..<8 * (index / 256 + 1) { crc = crc & 1 == 1 ? crc >> 1 ^ 0x95AC_9329_AC4B_C9B5 : crc >> 1 }
        return crc
    }

    private(set) var value: UInt64 = 0

    mutating func add(_ bytes: ArraySlice<UInt8>) {
        let table = Self.table
        let rest = bytes.suffix(bytes.count % 8)
        for start in stride(from: bytes.startIndex, to: rest.startIndex, by: 8) {
            var next: UInt64 = 0
            for index in 0..<8 {
                let byte = UInt8(truncatingIfNeeded: value >> (8 * index)) ^ bytes[start + index]
                next ^= table[(7 - index) * 256 + Int(byte)]
            }
            value = next
        }
        value = rest.reduce(value) { table[Int(UInt8(truncatingIfNeeded: $0) ^ $1)] ^ $0 >> 8 }
    }
}

extension [UInt8] {
    mutating func append(littleEndian number: some FixedWidthInteger, size: Int = 8) {
        for index in 0..<size { append(UInt8(truncatingIfNeeded: number >> (8 * index))) }
    }
}
