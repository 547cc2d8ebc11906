import CoreMetrics
import Synchronization

/// A histogram of durations, with fixed buckets.
package struct DurationCounts: Sendable {
    /// The upper bounds of all buckets but the last, in seconds.
    package static let bounds = [
        5e-6, 1e-5, 2.5e-5, 5e-5, 1e-4, 2.5e-4, 5e-4, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5,
    ]

    /// One count for each of ``bounds``, and one for longer durations.
    package internal(set) var buckets = InlineArray<18, Int>(repeating: 0)
    /// The number of all durations.
    package internal(set) var count = 0
    /// The sum of all durations.
    package internal(set) var seconds = 0.0

    /// Adds the durations of another histogram.
    package mutating func add(_ other: DurationCounts) {
        for index in buckets.indices { buckets[index] += other.buckets[index] }
        count += other.count
        seconds += other.seconds
    }
}

/// Counts durations in fixed buckets, and passes each to the metrics system of the process.
package final class DurationHistogram: Sendable {
    package static let updatesName = "lockstep_update_duration_seconds"
    package static let writesName = "lockstep_log_write_duration_seconds"

    private let state = Mutex(DurationCounts())
    private let timer: CoreMetrics.Timer

    package init(_ name: String, _ dimensions: [(String, String)] = []) {
        timer = CoreMetrics.Timer(label: name, dimensions: dimensions)
    }

    package var counts: DurationCounts { state.withLock { $0 } }

    /// Records the time that has passed on the monotonic clock.
    @inline(never)
    package func record(since start: Int64) {
        let nanoseconds = now() - start
        let seconds = Double(nanoseconds) / 1e9
        state.withLock { counts in
            counts.buckets[DurationCounts.bounds.count { $0 < seconds }] += 1
            counts.count += 1
            counts.seconds += seconds
        }
        timer.recordNanoseconds(nanoseconds)
    }
}
