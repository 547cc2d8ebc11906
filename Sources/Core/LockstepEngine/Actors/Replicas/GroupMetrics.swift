import CoreMetrics
import LockstepFabric

/// A group's counters in the metrics system of its process, updated once for each delivered batch.
struct GroupMetrics {
    private let updates: Counter
    private let queries: Counter
    private let slow: Counter
    private let divergences: Counter
    /// The sums for the monitoring port, since a backend cannot be read.
    let totals = ThreadBound((queries: 0, slow: 0, batched: 0))

    init(_ group: GroupID) {
        let dimensions = [("group", group.name)]
        updates = Counter(label: "lockstep_updates_total", dimensions: dimensions)
        queries = Counter(label: "lockstep_queries_total", dimensions: dimensions)
        slow = Counter(label: "lockstep_slow_updates_total", dimensions: dimensions)
        divergences = Counter(label: "lockstep_divergences_total", dimensions: dimensions)
    }

    func noteBatch(updates updateCount: UInt64, queries queryCount: Int) {
        if updateCount > 0 { updates.increment(by: updateCount) }
        guard queryCount > 0 else { return }
        queries.increment(by: queryCount)
        totals.value.queries += queryCount
    }

    /// Counts the calls that one update has carried.
    func noteCalls(inOneUpdate count: Int) { totals.value.batched += max(0, count - 1) }

    func noteSlow() {
        slow.increment()
        totals.value.slow += 1
    }

    func noteDivergence() { divergences.increment() }
}
