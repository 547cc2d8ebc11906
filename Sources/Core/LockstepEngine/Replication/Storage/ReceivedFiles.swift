import LockstepLog
import Synchronization

/// The database files that a transfer has brought so far. The manifest names them, so that the transfer resumes even after a restart.
struct ReceivedFiles {
    /// The most files that a request names, so that it fits into a message.
    private static let namedMax = 4096
    /// The size of the files for which the manifest is written once.
    private static let stepBytes = 32 << 20

    /// The most files that are open and wait for their syncs.
    private static let unfinishedMax = 64

    private let session: LogSession
    private let reused: [UInt64: DatabaseFile]
    private var unrecorded: [DatabaseFile] = []
    private var unfinished: [DatabaseFile.Writer] = []

    /// Returns the identities of the largest files that earlier transfers may have left, whether they have ended or not.
    static func identities(in history: GroupHistory) -> Set<UInt64> {
        let files = rowFiles(of: history) + (history.receivedFiles ?? [])
        return Set(files.sorted { $0.bytes > $1.bytes }.prefix(namedMax).map(\.identity))
    }

    /// Returns the files that a replica would load.
    private static func rowFiles(of history: GroupHistory) -> [DatabaseFile] {
        history.snapshots.last?.databaseFiles.filter(\.hasRows) ?? []
    }

    /// Keeps the files of earlier transfers that the sender leaves out, and removes the other files. It blocks.
    ///
    /// - Throws: ``StateInterruption`` if such a file is missing or damaged. The next request does not name it.
    init(reusing wanted: Set<UInt64>, in session: LogSession) throws {
        self.session = session
        let reader = session.log.reader
        // A file that cannot be read is sent again.
        let intact = (reader.history.receivedFiles ?? []).filter {
            $0.isAmong(wanted) && (try? reader.verify($0)) != nil
        }
        let own = Self.rowFiles(of: reader.history).filter {
            $0.isAmong(wanted) && (try? reader.verify($0)) != nil
        }
        reused = Dictionary((intact + own).map { ($0.identity, $0) }) { first, _ in first }
        if reader.history.receivedFiles != nil { try session.wait { $0.receivedFiles = intact } }
        let missing = wanted.subtracting((intact + own).map(\.identity))
        session.log.unusableFiles.withLock { $0.formUnion(missing) }
        guard missing.isEmpty else { throw StateInterruption.isNotReady }
    }

    subscript(identity: UInt64) -> DatabaseFile? { reused[identity] }

    /// Makes the contents of all added files durable. It blocks.
    ///
    /// A database gains small files with its age. If each were synced as it arrived, each would wait for a commit of the file system's
    /// journal. This way the first sync commits the others too.
    mutating func finishFiles() throws {
        for writer in exchange(&unfinished, with: []) { try writer.finish() }
    }

    /// Adds a file that has all its bytes, and whose writer must outlive this value. It blocks.
    mutating func add(_ writer: DatabaseFile.Writer) throws {
        try writer.startWriteback()
        unfinished.append(writer)
        unrecorded.append(writer.result)
        if unfinished.count == Self.unfinishedMax { try finishFiles() }
        guard unrecorded.bytes >= Self.stepBytes else { return }
        try finishFiles()
        try session.log.node.store.disk.sync()
        try session.wait { [files = exchange(&unrecorded, with: [])] in
            $0.receivedFiles = ($0.receivedFiles ?? []) + files
        }
    }
}

extension DatabaseFile {
    func isAmong(_ identities: Set<UInt64>?) -> Bool { identities?.contains(identity) == true }
}
