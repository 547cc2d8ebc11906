import Lockstep
import Synchronization

/// Decides when a database drops removed rows. By itself, RocksDB does that only in the course of further writes.
final class Compactor: Sendable {
    /// The size of the tables up to which any removal is worth a compaction. Few keys may have most of the bytes in blob files.
    private static let smallTableBytes = 64 << 20
    /// The number of files of one kind that is never worth a compaction, and the mean size below which more files are merged.
    private static let fewFiles = 32
    private static let smallFileBytes = 1 << 20

    /// The writes since the last compaction.
    private struct Writes {
        var removals = 0
        var hasDroppedTable = false
        var hasSmallTables = false
        var hasSmallBlobFiles = false
    }

    let database: RocksDatabase
    /// Nil if there was no write. A former process may have removed rows.
    private let writes: Mutex<Writes?>
    private let last = Mutex((end: Int64.min, duration: Int64(0)))
    /// The fraction of the blob files that compactions collect. A collection of all files holds the lock.
    private let collected = Mutex(0.0)

    init(_ database: RocksDatabase, isNew: Bool) {
        self.database = database
        writes = Mutex(Writes(removals: isNew ? 0 : 1))
    }

    func noteWrite(removals: Int = 0, dropsTable: Bool = false) {
        writes.withLock { writes in
            writes = writes ?? Writes()
            writes?.removals += removals
            if dropsTable { writes?.hasDroppedTable = true }
        }
    }

    /// Notes the names of a checkpoint's files. Each checkpoint adds files, which RocksDB never merges if the keys ascend.
    func note(files: [String]) {
        func areSmall(_ suffix: String, bytes: Int) -> Bool {
            files.count { $0.hasSuffix(suffix) } > Self.fewFiles + bytes / Self.smallFileBytes
        }
        writes.withLock { writes in
            writes?.hasSmallTables = areSmall(".sst", bytes: database[.tableBytes])
            writes?.hasSmallBlobFiles = areSmall(".blob", bytes: database[.blobBytes])
        }
    }

    /// Collects blob files only while a third of their bytes is garbage. Collecting always would write each value twice.
    func adjustCollection() throws {
        let wanted = 3 * database[.blobGarbageBytes] > database[.blobBytes] ? 0.5 : 0
        try collected.withLockIfAvailable { collected in
            if exchange(&collected, with: wanted) != wanted { try database.collectBlobs(inOldest: wanted) }
        }
    }

    /// See `StateDatabase.compact(isDiskTight:freeBytes:)`.
    func compact(isDiskTight: Bool, freeBytes: Int) throws -> Bool {
        guard let former = writes.withLock({ $0 }), isDiskTight || isWorthCompaction(former) else { return false }
        let start = now()
        guard start >= pauseEnd(isDiskTight: isDiskTight), former.hasDroppedTable || database[.tableBytes] < freeBytes
        else { return true }
        writes.withLock { $0 = nil }
        database.compact()
        let garbage = database[.blobGarbageBytes]
        let live = database[.blobBytes] - garbage
        let isWorthCollection = former.hasSmallBlobFiles || garbage > (isDiskTight ? live / 8 : live)
        if isWorthCollection, live + 2 * database[.tableBytes] < freeBytes {
            try collectAllBlobs()
        }
        last.withLock { $0 = (now(), now() - start) }
        return true
    }

    /// Returns the end of a pause that leaves compactions a twentieth of the time, or a third while the disk is tight.
    private func pauseEnd(isDiskTight: Bool) -> Int64 {
        let (end, duration) = last.withLock { $0 }
        return end + (isDiskTight ? 2 * duration : max(20 * duration, Duration.seconds(10).nanoseconds))
    }

    private func isWorthCompaction(_ writes: Writes) -> Bool {
        if writes.hasDroppedTable || writes.hasSmallTables || writes.hasSmallBlobFiles { return true }
        let tableBytes = database[.tableBytes]
        guard tableBytes <= Self.smallTableBytes else {
            return writes.removals > (database[.blobBytes] > tableBytes ? 0 : database[.keyCount] / 4)
        }
        // Only a compaction shows whether writes have replaced large values.
        return writes.removals > 0 || database[.blobBytes] > tableBytes
    }

    private func collectAllBlobs() throws {
        try collected.withLock { usual in
            try database.collectBlobs(inOldest: 1)
            database.compact()
            try database.collectBlobs(inOldest: usual)
        }
    }
}
