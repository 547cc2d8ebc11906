import DequeModule
import LockstepLog
import Synchronization

/// The records that the pollers have appended and the mirror has not been sent, so that a mirror that keeps up needs no read of the disk.
final class RecentRecords: Sendable {
    /// The most memory for all streams together. A mirror that is further behind is served from the disk.
    private static let bytesMax = 32 << 20
    /// The memory of a record beside its entries.
    private static let overhead = 128

    private struct State {
        var streams: [StreamID: Deque<LogRecord>] = [:]
        var bytes = 0

        mutating func removeFirst(of stream: StreamID) {
            if let record = streams[stream]?.popFirst() { bytes -= record.bytes.count + RecentRecords.overhead }
        }
    }

    private let state = Mutex(State())

    var bytes: Int { state.withLock(\.bytes) }

    func open(_ stream: StreamID) { state.withLock { $0.streams[stream] = [] } }

    func close(_ stream: StreamID) {
        state.withLock { state in
            while state.streams[stream]?.isEmpty == false { state.removeFirst(of: stream) }
            state.streams[stream] = nil
        }
    }

    /// Keeps a record. Above the limit, the stream's oldest records give way.
    func append(_ record: LogRecord, to stream: StreamID) {
        state.withLock { state in
            guard state.streams[stream]?.append(record) != nil else { return }
            state.bytes += record.bytes.count + Self.overhead
            while state.bytes > Self.bytesMax, state.streams[stream]?.isEmpty == false { state.removeFirst(of: stream) }
        }
    }

    /// Returns the index at which the kept entries of a stream begin; nil if there are none.
    func start(of stream: StreamID) -> UInt64? { state.withLock { $0.streams[stream]?.first?.start.index } }

    /// Removes and returns the record that has the entry after an index, unless that record is gone or ends after `limit`.
    func take(from stream: StreamID, after index: UInt64, upTo limit: UInt64) -> LogRecord? {
        state.withLock { state -> LogRecord? in
            while let first = state.streams[stream]?.first, first.start.index <= index, first.end.index <= limit {
                state.removeFirst(of: stream)
                if first.end.index > index { return first }
            }
            return nil
        }?.clamped(from: index, to: limit)
    }
}
