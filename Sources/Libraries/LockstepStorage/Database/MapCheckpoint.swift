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
        let forms: [RowForm]
        let writeSum: UInt64?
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

    func waitForFolder() throws -> LocalDisk? {
        progress.wait()
        return try folder.withLock { $0 }.get().map { LocalDisk($0.path) }
    }
}
