import Dispatch
import Glibc
import Lockstep
import LockstepFabric
import LockstepLog
import Synchronization

/// The scratch database of one instance of an actor. Only its checkpoints outlive the process.
///
/// `@unchecked Sendable`: only the thread that has the actor uses the variables.
final class MapDatabase: StateDatabase, @unchecked Sendable {
    /// The size of the changes that are written together. The actor runs nothing meanwhile, for a few milliseconds.
    static let changedBytesMax = 128 << 10
    /// The reads and the written bytes that a replay should not exceed. Either takes up to a second with a cold cache.
    private static let replayReadsMax = 10_000 * Table.seekCost
    private static let replayBytesMax = 16 << 20

    private static let spilledBytesMin = 4 << 20

    /// The databases whose actors are running updates, by their threads. A map is a value that knows no actor.
    private static let updating = Mutex<[UInt: MapDatabase]>([:])

    private enum Write {
        /// All maps of the actor are written, so no other table is needed.
        case all
        /// One map that is being filled from a snapshot.
        case part
        /// One map, within an update that may still go back to an earlier copy of the map.
        case spill
    }

    private let site: DatabaseSite
    let cache = RowCache()
    let scannedRows = Atomic(0)
    private let changes = StorageMemory.Share(of: .changes)
    /// The nanoseconds that the actor has spent on writes, in which it waits for slow flushes and compactions too.
    private let writeTime = Atomic<Int64>(0)
    /// Nil until the first row is written.
    private var writer: TableWriter?
    private let compactor = AtomicLazyReference<Compactor>()
    /// The progress of the last checkpoint, during which the database must not change.
    private var checkpointProgress = DispatchGroup()
    private let recentReads = Atomic(0)
    /// The work of the updates since the last checkpoint.
    private var replay = (reads: 0, bytes: 0)

    init(_ site: DatabaseSite) throws {
        self.site = site
        StorageMemory.limit(toBytes: site.memoryBytes)
        if !site.files.isEmpty { _ = try reportingFailure(openWriter) }
    }

    private func openWriter() throws -> TableWriter {
        if let writer { return writer }
        let opened = try TableWriter(site, cache)
        writer = opened
        _ = compactor.storeIfNil(opened.compactor)
        return opened
    }

    // MARK: - Loading a snapshot

    /// Returns a table of the files with which the database has begun.
    func table(numbered number: UInt64) throws -> Table {
        guard let writer, writer.revisions[number] == 0 else {
            throw LockstepError(LogError.damaged(site.directory.path, "a snapshot lacks the rows of a stored map"))
        }
        return Table(id: Table.ID(number: number), database: self, snapshot: try writer.finish())
    }

    /// Writes the changes of a map that is being filled, and leaves all other tables as they are.
    func writePart(of box: RowsBox) throws { try reportingFailure { try write([box], as: .part) } }

    // MARK: - On the thread of the actor

    func noteRead(costing cost: Int) { recentReads.add(cost, ordering: .relaxed) }

    func beginUpdates() {
        recentReads.store(0, ordering: .relaxed)
        Self.updating.withLock { $0[currentThread()] = self }
    }

    func endUpdates() { Self.updating.withLock { $0[currentThread()] = nil } }

    /// Writes the changes of a map in the middle of an update, if they have outgrown their memory. A short call can change many large rows.
    static func spill(_ box: RowsBox) {
        guard case let bytes = box.rows.withLock({ $0.changedBytes }), bytes >= spilledBytesMin,
            let database = updating.withLock({ $0[currentThread()] }), bytes >= database.changes.limit(using: bytes)
        else { return }
        do {
            try database.write([box], as: .spill)
        } catch {
            database.abandon(because: error)
        }
        box.rows.withLock { $0.noteSpill() }
    }

    func endEntry(of maps: [StoredProperty], viewIndex: UInt64?) {
        var bytes = 0
        for map in maps {
            map.box.rows.withLock { rows in
                rows.endEntry(viewIndex: viewIndex)
                bytes += rows.changedBytes
            }
        }
        let isDue = bytes >= Self.changedBytesMax && checkpointProgress.wait(timeout: .now()) == .success
        if isDue || bytes >= changes.limit(using: bytes) { writeOrAbandon(maps) }
        replay.reads += recentReads.exchange(0, ordering: .relaxed)
        if replay.reads > Self.replayReadsMax || replay.bytes > Self.replayBytesMax { site.requestSnapshot() }
    }

    func beginCheckpoint(of maps: [StoredProperty]) -> any DatabaseCheckpoint {
        var references: [String: Result<MapCheckpoint.Reference, any Error>] = [:]
        for (map, rows) in zip(maps, writeOrAbandon(maps)) {
            let reference = MapCheckpoint.Reference(
                table: rows.table?.id.number, form: map.owner.form, formerForms: rows.formerForms,
                writeSums: rows.writeSums, counts: rows.counts)
            references[map.name] = rows.unstorableError.map { .failure($0) } ?? .success(reference)
        }
        replay = (0, 0)
        writer?.memtable.note(using: 0)
        let checkpoint = MapCheckpoint(of: self, references) { [self, database = writer?.database] in
            try database.map(writeCheckpoint)
        }
        checkpointProgress = checkpoint.progress
        return checkpoint
    }

    private func writeCheckpoint(of database: RocksDatabase) throws -> ScratchFolder {
        let folder = ScratchFolder(in: site.directory.path)
        try database.writeCheckpoint(to: folder.path)
        // A start sets its own options, and the write-ahead log is empty.
        let files = LocalDisk(folder.path)
        for name in try files.list() where name.hasPrefix("OPTIONS") || name.hasSuffix(".log") {
            try files.remove(name)
        }
        try compactor.load()?.note(files: files.list())
        try compactor.load()?.adjustCollection()
        return folder
    }

    @discardableResult
    private func writeOrAbandon(_ maps: [StoredProperty]) -> [Rows] {
        let start = now()
        defer { writeTime.add(now() - start, ordering: .relaxed) }
        changes.note(using: 0)
        do {
            return try write(maps.map(\.box), as: .all)
        } catch { abandon(because: error) }
    }

    /// Gives each map a table of its own with all its rows, and returns the new rows of the maps.
    @discardableResult
    private func write(_ boxes: [RowsBox], as kind: Write) throws -> [Rows] {
        var all = boxes.map(\.value)
        guard writer != nil || all.contains(where: \.needsTable) else { return all }
        replay.bytes += all.reduce(0) { $0 + $1.changedBytes }
        checkpointProgress.wait()
        let writer = try openWriter()
        var tables: [ObjectIdentifier: Table.ID] = [:]
        for (box, rows) in zip(boxes, all) where rows.needsTable && tables[ObjectIdentifier(box)] == nil {
            // Of two copies of a map, the first keeps the table.
            if let table = rows.table, table.database === self, writer.canUpdate(table.id),
                !tables.values.contains(where: { $0.number == table.id.number })
            {
                tables[ObjectIdentifier(box)] = try writer.update(table, with: rows, isUndoable: kind == .spill)
            } else {
                tables[ObjectIdentifier(box)] = try writer.makeTable(of: rows)
            }
        }
        if kind == .all { try writer.keep(only: Set(tables.values.map(\.number))) }
        // An unchanged map gets the new snapshot too, because its former snapshot keeps the removed rows of all tables.
        let snapshot = try writer.finish()
        for (place, box) in boxes.enumerated() {
            all[place].rebase(
                on: tables[ObjectIdentifier(box)].map { Table(id: $0, database: self, snapshot: snapshot) })
            box.rows.withLock { $0 = all[place] }
        }
        return all
    }

    // MARK: - From any thread

    var gauges: NodeStatus.GaugeTable? {
        compactor.load().map {
            .storage(
                of: $0.database, cache, scannedRows: scannedRows.load(ordering: .relaxed),
                writeTime: .nanoseconds(writeTime.load(ordering: .relaxed)))
        }
    }

    func compact(isDiskTight: Bool, freeBytes: Int) throws -> Bool {
        try reportingFailure { try compactor.load()?.compact(isDiskTight: isDiskTight, freeBytes: freeBytes) ?? false }
    }

    /// Runs `body`, and reports its error to the node.
    @discardableResult
    func reportingFailure<Value>(_ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch {
            site.reportFailure(LockstepError(storage: error))
            throw error
        }
    }

    /// Stops the replica in the middle of a method. Any value or error would let it differ from the replicas whose disks work.
    func abandon(because error: any Error) -> Never {
        site.reportFailure(LockstepError(storage: error))
        site.abandonMethod()
        while true { Glibc.pause() }
    }
}

extension Rows {
    fileprivate var needsTable: Bool { table != nil || changedBytes > 0 }
}

extension StoredProperty {
    fileprivate var box: RowsBox { map.rowsObject as? RowsBox ?? owner.box }

    fileprivate var owner: any RowsOwner {
        guard let owner = map as? any RowsOwner else { preconditionFailure("a stored map must be of this module") }
        return owner
    }
}
