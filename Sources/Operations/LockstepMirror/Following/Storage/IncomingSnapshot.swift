import LockstepLog

/// The mirror's copy of a snapshot that is arriving: first its database files, and then its layers.
final class IncomingSnapshot {
    private(set) var progress: SnapshotProgress
    private(set) var layers: [SnapshotWriter] = []
    private var databaseFiles: [DatabaseFile.Writer] = []
    private let store: LogStore

    init(_ original: Snapshot, in store: LogStore) throws {
        progress = SnapshotProgress(snapshot: original)
        self.store = store
        try beginFile()
    }

    private func beginFile() throws {
        if let next = progress.snapshot.databaseFiles.dropFirst(databaseFiles.count).first {
            databaseFiles.append(try DatabaseFile.Writer(named: next.name, identity: next.identity, in: store))
        } else {
            layers.append(
                try store.makeSnapshot(at: progress.snapshot.position, over: layers.last?.snapshot.layers ?? []))
        }
    }

    func append(_ frame: [UInt8]) throws {
        if let layer = layers.last { try layer.append(frame) } else { try databaseFiles.last?.append(frame) }
        progress.frames += 1
    }

    /// Makes the present file durable. Returns the copy after its last file, and nil before.
    func endFile() throws -> Snapshot? {
        if let layer = layers.last { try layer.finish() } else { try databaseFiles.last?.finish() }
        progress.files += 1
        progress.frames = 0
        guard let top = layers.last, layers.count >= progress.snapshot.layers.count else {
            try beginFile()
            return nil
        }
        top.attach(databaseFiles.map(\.result), keeping: databaseFiles)
        return top.snapshot
    }
}
