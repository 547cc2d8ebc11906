import Lockstep
import Synchronization

/// Decides when a database drops removed rows. By itself, RocksDB does that only in the course of further writes.
final class Compactor: Sendable {
    /// The size of the tables up to which any removal is worth a compaction. Few keys may have most of the bytes in blob files.
    private static let smallTableBytes = 64 << 20
    /// The pause after a compaction, as a multiple of its duration, while the disk has room.
    private static let pausePerCompaction: Int64 = 20

    /// The writes since the last compaction.
    private struct Writes {
        var removals = 0
        var hasDroppedTable = false
    }

    private let database: RocksDatabase
    /// Nil if there was no write. A former process may have removed rows.
    private let writes = Mutex<Writes?>(Writes(removals: 1))
    private let pauseEnd = Atomic(Int64.min)
    /// The fraction of the blob files that compactions collect. A collection of all files holds the lock.
    private let collected = Mutex(0.0)

    init(_ database: RocksDatabase) { self.database = database }

    func noteWrite(removals: Int = 0, dropsTable: Bool = false) {
        writes.withLock { writes in
            writes = writes ?? Writes()
            writes?.removals += removals
            if dropsTable { writes?.hasDroppedTable = true }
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
        let mayBegin = isDiskTight || start >= pauseEnd.load(ordering: .relaxed)
        guard mayBegin, former.hasDroppedTable || database[.tableBytes] < freeBytes else { return true }
        writes.withLock { $0 = nil }
        database.compact()
        let garbage = database[.blobGarbageBytes]
        let live = database[.blobBytes] - garbage
        if garbage > (isDiskTight ? live / 8 : live), live + 2 * database[.tableBytes] < freeBytes {
            try collectAllBlobs()
        }
        pauseEnd.store(now() + Self.pausePerCompaction * (now() - start), ordering: .relaxed)
        return true
    }

    private func isWorthCompaction(_ writes: Writes) -> Bool {
        let fewRemovals = database[.tableBytes] <= Self.smallTableBytes ? 0 : database[.keyCount] / 4
        return writes.hasDroppedTable || writes.removals > fewRemovals
    }

    private func collectAllBlobs() throws {
        try collected.withLock { usual in
            try database.collectBlobs(inOldest: 1)
            database.compact()
            try database.collectBlobs(inOldest: usual)
        }
    }
}
