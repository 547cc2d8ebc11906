import LockstepLog
import Synchronization

/// The contents of a snapshot's file: a header, and then the chunks of a state transfer, each with a byte of flags behind it.
package struct LoggedState: Sendable {
    package let header: Header
    let state: ReplicaSnapshot.State

    package struct Header: Sendable, Codable {
        package let updates: UInt64
        /// The level of the release that wrote the snapshot.
        package let level: Int
        /// The view of the next entries; nil at the beginning of the log.
        package let view: LoggedView?
    }

    fileprivate static let (goesOn, isLast): (UInt8, UInt8) = (1, 2)

    init(_ header: Header, _ state: CapturedState) { (self.header, self.state) = (header, .captured(state)) }

    /// Reads the header. The chunks are read as a replica asks for them, on its thread.
    package init(_ reader: SnapshotReader) throws {
        var reader = reader
        header = try WireReader.value(in: reader.next() ?? [])
        state = .incoming(ChunkSource(reader).begin())
    }

    var snapshot: ReplicaSnapshot { ReplicaSnapshot(updates: header.updates, executed: [], state: state) }

    /// Encodes a captured state into a durable file. It blocks.
    func write(at position: LogPosition, to store: LogStore) throws -> SnapshotWriter {
        guard case .captured(let captured) = state else { preconditionFailure("only a captured state can be written") }
        let file = try store.makeSnapshot(at: position)
        try file.append(WireWriter.bytes(ofPlain: header))
        let failure = Mutex<(any Error)?>(nil)
        let outgoing = try OutgoingState(bytes: 0, messages: StateChunk.Slots(count: .max, size: 1 << 16)) { chunk in
            guard failure.withLock({ $0 == nil }) else { return }
            do {
                try file.append(chunk.bytes + [(chunk.goesOn ? Self.goesOn : 0) | (chunk.isLast ? Self.isLast : 0)])
            } catch {
                failure.withLock { $0 = error }
            }
        }
        try captured.write(to: outgoing)
        if let error = failure.withLock({ $0 }) { throw error }
        try file.finish()
        return file
    }
}

/// Reads the next chunk of a file whenever the one before has been taken.
///
/// `@unchecked Sendable`: only the thread that reads the state calls it.
private final class ChunkSource: @unchecked Sendable {
    private var reader: SnapshotReader
    private weak var incoming: IncomingState?

    init(_ reader: SnapshotReader) { self.reader = reader }

    func begin() -> IncomingState {
        let incoming = IncomingState { if case .taken(let count) = $0 { self.put(count) } }
        self.incoming = incoming
        put(0)
        return incoming
    }

    private func put(_ number: UInt64) {
        do {
            guard var bytes = try reader.next(), let flags = bytes.popLast() else {
                return incoming?.end(because: .cannotBeGiven("The snapshot ends too early.")) ?? ()
            }
            incoming?.put(
                StateChunk(
                    number: number, size: bytes.count, bytes: bytes, goesOn: flags & LoggedState.goesOn != 0,
                    isLast: flags & LoggedState.isLast != 0, progress: 0))
        } catch {
            incoming?.end(because: .cannotBeGiven(error.description))
        }
    }
}
