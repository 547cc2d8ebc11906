import Lockstep
import LockstepServing
import LockstepStreams
import NIOCore
import Synchronization

/// Wakes the fetches that wait for records. One task reads the changes of the log for all of them.
final class Arrivals: Sendable {
    private typealias Signal = AsyncStream<Void>.Continuation

    private let state = Mutex((signals: [PartitionName: [Int: Signal]](), lastNumber: 0))

    /// Runs until the task is cancelled.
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
        } while (try? await Task.sleep(for: .milliseconds(100))) != nil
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
        let alarm = Broker.loop.eventLoop.scheduleTask(in: .milliseconds(Int64(milliseconds))) { signal.finish() }
        defer {
            alarm.cancel()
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
