import LockstepLog
import Synchronization

/// The contents of a snapshot. Each layer has a header, and then the chunks of a state transfer, each with a byte of flags behind it.
package struct LoggedState: Sendable {
    package let header: Header
    private let source: Source
    /// The check of the pending work in the state; nil if this build has written the state.
    var callCheck: CallCheck?
    /// The place of the rows of a stored state.
    var databaseSite: DatabaseSite?
    /// The rows of a captured state; nil if it has no stored maps.
    private(set) var checkpoint: (any DatabaseCheckpoint)?

    private enum Source {
        case captured(CapturedState)
        /// The layers, read up to the end of their headers.
        case stored([SnapshotReader], LoadProgress?)
    }

    package struct Header: Sendable, Codable {
        package let updates: UInt64
        /// The level of the release that wrote the snapshot.
        package let level: Int
        /// The view of the next entries; nil at the beginning of the log.
        package let view: LoggedView?

        package init(updates: UInt64, level: Int, view: LoggedView?) {
            self.updates = updates
            self.level = level
            self.view = view
        }
    }

    /// The flags in the last byte of a stored chunk, for the chunk's properties of the same names.
    fileprivate static let goesOn: UInt8 = 1
    fileprivate static let isLast: UInt8 = 2
    private static let chunkBytes = 1 << 16

    package init(_ header: Header, _ state: CapturedState) {
        self.header = header
        source = .captured(state)
    }

    /// Creates a state whose stored maps are in a checkpoint.
    init(_ header: Header, _ state: CapturedState, _ checkpoint: any DatabaseCheckpoint) {
        self.init(header, state.replacingStoredMaps { try checkpoint.writeReference(toMap: $0.name, to: &$1) })
        self.checkpoint = checkpoint
    }

    /// Reads the header of a snapshot.
    package init(_ snapshot: Snapshot, in reader: HistoryReader, progress: LoadProgress? = nil) throws {
        var layers = try snapshot.layers.map(reader.open)
        var top = [UInt8]()
        for place in layers.indices { top = try layers[place].next() ?? [] }
        header = try WireReader.value(in: top)
        source = .stored(layers, progress)
        databaseSite = DatabaseSite(
            files: snapshot.databaseFiles, in: LocalDisk(reader.store.disk.path), isWritable: reader.store.isWritable)
        progress?.add(snapshot.databaseFiles.bytes)
    }

    /// Begins to read the state. The caller must end that with ``ReplicaSnapshot/finish()``.
    package func open() throws -> ReplicaSnapshot {
        let state: ReplicaSnapshot.State =
            switch source {
            case .captured(let captured): .captured(captured)
            case .stored(let layers, let progress):
                .incoming(try Self.merge(layers.map { ChunkSource($0, progress).begin() }))
            }
        return ReplicaSnapshot(
            updates: header.updates, executed: [], state: state, callCheck: callCheck, databaseSite: databaseSite)
    }

    /// Returns a property of a stored state that is written in one piece; nil if there is none. It reads the top layer only.
    func encodedValue(of name: String) throws -> [UInt8]? {
        guard case .stored(let layers, _) = source, let top = layers.last else { return nil }
        let chunks = ChunkSource(top, nil).begin()
        defer { chunks.finish() }
        return try StateLayer(chunks, over: nil).encodedValue(of: name)
    }

    /// Returns the chunks of the whole state. Several layers are merged on a thread of their own, as the chunks are taken.
    private static func merge(_ layers: [IncomingState]) throws -> IncomingState {
        guard layers.count > 1 else { return layers[0] }
        let receiver = Mutex<IncomingState?>(nil)
        let outgoing = OutgoingState(messages: StateChunk.Slots(count: 16, size: chunkBytes)) { chunk in
            receiver.withLock { $0 }?.put(chunk)
        }
        let merged = IncomingState { progress in
            if case .taken(let count) = progress {
                outgoing.note(taken: count)
            } else {
                outgoing.end(because: .isNotWanted)
            }
        }
        receiver.withLock { $0 = merged }
        try BlockingThread.start(named: "lockstep-merge") {
            defer { receiver.withLock { $0 = nil } }
            do {
                let top = layers.reduce(nil) { StateLayer($1, over: $0) }
                try top?.merge(into: StateChunkWriter(to: outgoing, weight: 0))
            } catch {
                merged.end(because: .cannotBeGiven("\(error)"))
            }
        }
        return merged
    }

    private var captured: CapturedState {
        guard case .captured(let captured) = source else { preconditionFailure("only a captured state can be written") }
        return captured
    }

    var hasLargeStandardCollections: Bool { !captured.largeProperties.isEmpty }

    /// Returns the size of a whole snapshot of a captured state, without its database files. It takes as long as the encoding.
    func countBytes() throws -> Int {
        let bytes = Atomic(0)
        try encode([:], for: .counting) { bytes.add($0.size, ordering: .relaxed) }
        return bytes.load(ordering: .relaxed)
    }

    /// Passes the chunks of a captured state to `body`, up to its first error.
    private func encode(
        _ changes: [String: CollectionChanges], for purpose: StateChunkWriter.Purpose = .snapshot,
        _ body: @escaping @Sendable (StateChunk) throws -> Void
    )
        throws
    {
        let outgoing = OutgoingState(messages: StateChunk.Slots(count: .max, size: Self.chunkBytes)) {
            chunk in
            do { try body(chunk) } catch { throw StateInterruption.cannotBeStored(error) }
        }
        do {
            try captured.write(to: outgoing, changes: changes, for: purpose)
        } catch StateInterruption.cannotBeStored(let error) {
            throw error
        }
    }

    /// Encodes a captured state into a durable file, as a delta if that is worth it. It blocks.
    ///
    /// - Returns: The file, and the base of the next snapshot.
    func write(
        at position: LogPosition, to store: LogStore, after base: SnapshotBase? = nil,
        taking space: SnapshotSpace? = nil
    ) throws -> (
        file: SnapshotWriter, base: SnapshotBase
    ) {
        let changes = base?.changes(in: captured) ?? [:]
        let file = try store.makeSnapshot(at: position, over: changes.isEmpty ? [] : base?.layers ?? [])
        try file.append(WireWriter.bytes(ofPlain: header))
        try encode(changes) { chunk in
            try space?.take(chunk.size)
            try file.append(chunk.bytes + [(chunk.goesOn ? Self.goesOn : 0) | (chunk.isLast ? Self.isLast : 0)])
        }
        try file.finish()
        return (file, SnapshotBase(file.snapshot, of: captured, after: base))
    }
}

/// Reads the next chunk of a file whenever the one before has been taken.
///
/// `@unchecked Sendable`: only the thread that reads the state calls it.
private final class ChunkSource: @unchecked Sendable {
    private var reader: SnapshotReader
    private let progress: LoadProgress?
    private weak var incoming: IncomingState?

    init(_ reader: SnapshotReader, _ progress: LoadProgress?) {
        self.reader = reader
        self.progress = progress
    }

    func begin() -> IncomingState {
        let incoming = IncomingState { if case .taken(let count) = $0 { self.put(count) } }
        self.incoming = incoming
        put(0)
        return incoming
    }

    private func put(_ number: UInt64) {
        guard progress?.isAbandoned() != true else { return incoming?.end(because: .isNotWanted) ?? () }
        do {
            guard var bytes = try reader.next(), let flags = bytes.popLast() else {
                return incoming?.end(because: .cannotBeGiven("The snapshot ends too early.")) ?? ()
            }
            progress?.add(bytes.count)
            incoming?.put(
                StateChunk(
                    number: number, size: bytes.count, bytes: bytes, goesOn: flags & LoggedState.goesOn != 0,
                    isLast: flags & LoggedState.isLast != 0, progress: 0))
        } catch {
            incoming?.end(because: .cannotBeGiven(error.description))
        }
    }
}
