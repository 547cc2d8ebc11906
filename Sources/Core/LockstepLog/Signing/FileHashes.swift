import LockstepCrypto
import Synchronization

/// The hashes of the database files of one snapshot. The next snapshot shares most of those files.
package final class FileHashes: Sendable {
    private let known = Mutex<[DatabaseFile: [UInt8]]>([:])

    package init() {}

    /// Returns the SHA-256 chain over the pieces of a file.
    func hash(of file: DatabaseFile, in reader: HistoryReader) throws(LogError)
        -> [UInt8]
    {
        if let hash = known.withLock({ $0[file] }) { return hash }
        var hash = [UInt8](repeating: 0, count: HashFunction.sha256.byteCount)
        var pieces = try reader.open(file)
        while let piece = try pieces.next() {
            hash = piece.withUnsafeBytes { HashFunction.sha256.hash(hash, followedBy: $0) }
        }
        known.withLock { $0[file] = hash }
        return hash
    }

    func keep(only files: [DatabaseFile]) {
        let kept = Set(files)
        known.withLock { $0 = $0.filter { kept.contains($0.key) } }
    }
}
