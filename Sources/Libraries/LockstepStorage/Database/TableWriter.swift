import Lockstep
import LockstepLog

/// Writes the changes of maps into their tables. One thread uses it at a time.
final class TableWriter {
    /// The key of the row that lists the numbers of all tables, so that the table of a removed property is found and dropped.
    private static let listKey = Table.ID(number: 0).prefix
    private static let batchBytes = 128 << 10
    /// A scan passes each tombstone, and only a compaction of files drops tombstones.
    private static let memtableRemovalsMax = 16_384
    /// The most keys of a table whose spills can be undone. Beyond that, an earlier copy of the map is written to a new table.
    private static let spilledKeysMax = 1 << 17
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
    /// For each table that an update has spilled into, the revision before that, and the keys that have changed since.
    private var spills: [UInt64: (revision: Int, keys: Set<RowKey>)] = [:]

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

    /// Returns true if a table is at some revision, or can be brought back to that revision.
    func canUpdate(_ table: Table.ID) -> Bool {
        revisions[table.number] == table.revision || spills[table.number].map { $0.revision <= table.revision } == true
    }

    /// Writes the changes of some rows into their own table, for which ``canUpdate(_:)`` must be true.
    func update(_ table: Table, with rows: Rows, isUndoable: Bool) throws -> Table.ID {
        let number = table.id.number
        let present = revisions[number, default: 0]
        guard rows.changedBytes > 0 || table.id.revision < present else { return table.id }
        let next = Table.ID(number: number, revision: present + 1)
        begin(next)
        let prefix = next.prefix
        var removals = 0
        func write(_ value: RowValue?, for key: RowKey) throws {
            if let bytes = try value?.bytes {
                cache.noteWrite(value, for: key, in: next)
                batch.put(bytes, for: prefix + key.bytes)
            } else {
                cache.noteWrite(nil, for: key, in: next)
                batch.remove(prefix + key.bytes)
                removals += 1
            }
            if batch.byteCount >= Self.batchBytes { try flush() }
        }
        if table.id.revision < present, let spill = spills[number] {
            for key in spill.keys { try write(table.value(for: key), for: key) }
        }
        for (key, change) in rows.changes { try write(change.value, for: key) }
        compactor.noteWrite(removals: removals)
        if isUndoable {
            var spill = spills.removeValue(forKey: number) ?? (present, [])
            spill.keys.formUnion(rows.changes.keys)
            if spill.keys.count <= Self.spilledKeysMax { spills[number] = spill }
        }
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

    /// Drops all other tables, after all maps were written.
    func keep(only numbers: Set<UInt64>) throws {
        spills = [:]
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
