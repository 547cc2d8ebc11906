import Lockstep
import LockstepLog

/// Writes the changes of maps into their tables. One thread uses it at a time.
final class TableWriter {
    /// The key of the row that lists the numbers of all tables, so that the table of a removed property is found and dropped.
    private static let listKey = Table.ID(number: 0).prefix
    private static let batchBytes = 128 << 10
    /// A scan passes each tombstone, and only a compaction of files drops tombstones.
    private static let memtableRemovalsMax = 16_384
    /// The node's budget of disk space sees only files, so the memtables must stay within its margin.
    private static let freeBytesPerMemtableByte = 32

    let database: RocksDatabase
    let compactor: Compactor
    private let site: DatabaseSite
    private let cache: RowCache
    let memtable = StorageMemory.Share(of: .memtables)
    private let batch = RocksBatch()
    /// The present revision of each table, by its number.
    private(set) var revisions: [UInt64: Int] = [:]
    private var listed: Set<UInt64>

    init(_ site: DatabaseSite, _ cache: RowCache) throws {
        database = try RocksDatabase(in: ScratchFolder(for: site), isNew: site.files.isEmpty)
        compactor = Compactor(database, isNew: site.files.isEmpty)
        self.site = site
        self.cache = cache
        listed = try RocksSnapshot(of: database).value(for: Self.listKey).map { try WireReader.value(in: $0) } ?? []
        for number in listed { begin(Table.ID(number: number)) }
    }

    private func begin(_ table: Table.ID) {
        revisions[table.number] = table.revision
        cache.begin(table)
    }

    /// Writes the changes of some rows into their own table, which must be at its present revision.
    func update(_ table: Table.ID, with rows: Rows) throws -> Table.ID {
        guard rows.changedBytes > 0 else { return table }
        let next = Table.ID(number: table.number, revision: table.revision + 1)
        begin(next)
        let prefix = table.prefix
        var removals = 0
        for (key, change) in rows.changes {
            let value = try change.value?.bytes
            cache.noteWrite(value, for: key, in: next)
            if let value {
                batch.put(value, for: prefix + key.bytes)
            } else {
                batch.remove(prefix + key.bytes)
                removals += 1
            }
            if batch.byteCount >= Self.batchBytes { try flush() }
        }
        compactor.noteWrite(removals: removals)
        return next
    }

    /// Writes all rows into a new table.
    func makeTable(of rows: Rows) throws -> Table.ID {
        let table = Table.ID()
        var scan = RowScan(rows)
        while let row = try scan.next() {
            if let value = try row.value.bytes { batch.put(value, for: table.prefix + row.key.bytes) }
            if batch.byteCount >= Self.batchBytes { try flush() }
        }
        begin(table)
        return table
    }

    /// Drops all other tables.
    func keep(only numbers: Set<UInt64>) throws {
        for number in revisions.keys where !numbers.contains(number) {
            let table = Table.ID(number: number)
            batch.remove(from: table.prefix, before: table.end)
            revisions[number] = nil
            cache.forget(table)
            compactor.noteWrite(dropsTable: true)
        }
        if exchange(&listed, with: numbers) != numbers {
            batch.put(try WireWriter.bytes(of: numbers), for: Self.listKey)
        }
    }

    /// Returns a snapshot that has all writes so far.
    func finish() throws -> RocksSnapshot {
        try flush()
        return RocksSnapshot(of: database)
    }

    private func flush() throws {
        try batch.write(to: database)
        let freeBytes = site.isWritable ? site.directory.space?.freeBytes : nil
        let bytes = database[.memtableBytes]
        let isFull = bytes >= memtable.limit(using: bytes, bound: (freeBytes ?? .max) / Self.freeBytesPerMemtableByte)
        guard isFull || database[.memtableRemovals] >= Self.memtableRemovalsMax else { return }
        try database.beginFlush()
        memtable.note(using: 0)
        site.noteGrowth()
    }
}
