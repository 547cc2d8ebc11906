import Lockstep
import LockstepServing
import LockstepStreams
import NIOCore
import Synchronization

/// Wakes the fetches that wait for records. One task reads the changes of the log for all of them.
final class Arrivals: Sendable {
    private typealias Signal = AsyncStream<Void>.Continuation

    private struct State {
        /// The signals of the fetches that watch each partition, by the numbers of those fetches.
        var signals: [PartitionName: [Int: Signal]] = [:]
        var lastNumber = 0
    }

    /// The pause before the changes are read again, after their sequence has ended.
    private static let restartPause = Duration.milliseconds(100)

    private let state = Mutex(State())

    /// Reads the changes of a log and wakes the fetches, until the task is cancelled.
    func follow(_ log: StreamLog.Handle) async {
        // A sleep fails only if the task is cancelled, which ends the loop.
        repeat {
            // The sequence ends when the group fails on this node. A fetch that misses a record meanwhile finds it at its deadline.
            var changes = log.group.changes.makeAsyncIterator()
            while let publication = try? await changes.next() {
                let signals: [Signal] = state.withLock { state in
                    switch publication {
                    case .change(.appended(let partition, _, _, _), _):
                        state.signals[partition].map { Array($0.values) } ?? []
                    case .change(.rebalancing, _): []
                    case .change(.deleted, _), .lagged: state.signals.values.flatMap(\.values)
                    }
                }
                for signal in signals { signal.yield() }
            }
        } while (try? await Task.sleep(for: Self.restartPause)) != nil
    }

    /// Runs `body` with a sequence that has an element whenever one of some partitions has grown, and that ends after a time.
    func watching<Result>(
        _ partitions: [PartitionName], milliseconds: Int,
        _ body: (inout AsyncStream<Void>.Iterator) async throws -> Result
    ) async rethrows -> Result {
        let (stream, signal) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let number = state.withLock { state in
            state.lastNumber += 1
            for partition in partitions { state.signals[partition, default: [:]][state.lastNumber] = signal }
            return state.lastNumber
        }
        let timer = Broker.loop.eventLoop.scheduleTask(in: .milliseconds(Int64(milliseconds))) { signal.finish() }
        defer {
            timer.cancel()
            state.withLock { state in
                for partition in partitions {
                    state.signals[partition]?[number] = nil
                    if state.signals[partition]?.isEmpty == true { state.signals[partition] = nil }
                }
            }
        }
        var iterator = stream.makeAsyncIterator()
        return try await body(&iterator)
    }
}
