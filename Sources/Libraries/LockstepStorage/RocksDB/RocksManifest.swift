import FoundationEssentials
import LockstepLog

/// The MANIFEST of a checkpoint. RocksDB records there the CRC32C of each file as it was written, which its C interface does not tell.
///
/// The format is on the pages "Write Ahead Log File Format" and "MANIFEST" of RocksDB's wiki.
struct RocksManifest {
    private static let blockBytes = 32 << 10
    /// A fragment of a record begins with a checksum of four bytes, a length of two bytes, and a type.
    private static let headerBytes = 7
    private static let functionName = Array("FileChecksumCrc32c".utf8)
    private static let checksumBytes = 4

    private var records: [UInt8] = []

    init(in folder: LocalDisk) throws {
        for name in try folder.list() where name.hasPrefix("MANIFEST") {
            let bytes = Array(try Data(contentsOf: URL(fileURLWithPath: "\(folder.path)/\(name)")))
            for start in stride(from: 0, to: bytes.count, by: Self.blockBytes) {
                var block = bytes[start...].prefix(Self.blockBytes)
                while block.count >= Self.headerBytes {
                    let length = Int(block[block.startIndex + 4]) | Int(block[block.startIndex + 5]) << 8
                    records += block.dropFirst(Self.headerBytes).prefix(length)
                    block = block.dropFirst(Self.headerBytes + length)
                }
            }
        }
    }

    /// The checksums of all files, and as many numbers that are none. Each checksum is next to the name of its function.
    var checksums: Set<UInt64> {
        let name = Self.functionName
        var found: Set<UInt64> = []
        for start in records.indices where records[start] == name[0] && records[start...].starts(with: name) {
            // A table has the name's tag and length in between, and a blob file has the checksum's length.
            let ofTable = records[..<start].dropLast(2).suffix(Self.checksumBytes)
            let ofBlobFile = records[start...].dropFirst(name.count + 1).prefix(Self.checksumBytes)
            for bytes in [ofTable, ofBlobFile] { found.insert(bytes.reduce(0) { $0 << 8 | UInt64($1) }) }
        }
        return found
    }
}
