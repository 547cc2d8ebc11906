import Dispatch
import Lockstep
import LockstepLog
import Synchronization

/// The files of a database for one snapshot. They are made on a thread of their own, so that no other group's snapshot delays them.
final class MapCheckpoint: DatabaseCheckpoint {
    /// The value that a snapshot has in place of a map.
    struct Reference: Codable, Sendable {
        /// Nil for a map that has had no entry.
        let table: UInt64?
        let form: RowForm
        let formerForms: [RowForm]
        let writeSums: WriteSums?
        let counts: SlotCounts?

        /// Returns the rows for a release with a form. Throws if that release cannot read them.
        func rows(in database: MapDatabase, as present: RowForm) throws -> Rows {
            let others = table == nil ? [] : (formerForms + [form]).filter { $0 != present }
            for other in others { try present.checkReads(other, isPredecessor: other == form) }
            var rows = Rows(
                try table.map(database.table), formerForms: others, writeSums: form == present ? writeSums : nil)
            rows.counts = counts
            return rows
        }
    }

    let database: any StateDatabase
    /// Empty once the files are complete.
    let progress = DispatchGroup()
    private let references: [String: Result<Reference, any Error>]
    private let folder = Mutex<Result<ScratchFolder?, any Error>>(.success(nil))

    init(
        of database: MapDatabase, _ references: [String: Result<Reference, any Error>],
        write: @escaping @Sendable () throws -> ScratchFolder?
    ) {
        self.database = database
        self.references = references
        progress.enter()
        BlockingThread.run(named: "lockstep-state") { [self] in
            let result = Result { try database.reportingFailure(write) }
            folder.withLock { $0 = result }
            progress.leave()
        }
    }

    // As bytes, so that a release with a map in memory refuses the snapshot.
    func writeReference(toMap name: String, to writer: inout WireWriter) throws {
        guard let reference = references[name] else {
            preconditionFailure("a checkpoint must have all maps of its actor")
        }
        try writer.write(WireWriter.bytes(of: reference.get()))
    }

    func verify(_ files: [DatabaseFile]) throws {
        guard let folder = try waitForFolder() else { return }
        let written = try RocksManifest(in: folder).checksums
        for file in files where file.hasRows && !written.contains(file.checksum) {
            throw LogError.damaged(
                "\(folder.path)/\(file.name)",
                "it has changed since it was written. Check the disk, and start the node again")
        }
    }

    func waitForFolder() throws -> LocalDisk? {
        progress.wait()
        return try folder.withLock { $0 }.get().map { LocalDisk($0.path) }
    }
}
