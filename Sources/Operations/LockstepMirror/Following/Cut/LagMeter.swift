import DequeModule

/// Measures how old the state at the cut is. The meter remembers where the primary cluster's logs ended at several
/// moments, and finds the latest moment whose entries the cut covers.
struct LagMeter {
    /// The ends of all logs of the primary cluster at one moment.
    struct Reading {
        let ends: [String: UInt64]
        /// The number of the poll that has asked for the ends.
        let round: UInt64
        /// The moment by the mirror's monotonic clock, in nanoseconds.
        let time: Int64
        /// The moment by the wall clock of the primary cluster, in nanoseconds since 1970.
        let primaryTime: Int64
        /// The bytes that the mirror had received at that moment.
        let bytesReceived: Int
        /// The number of the primary cluster's view.
        let view: UInt64
        /// The incarnations of the members that hosted groups in that view.
        let hosts: Set<UInt64>
    }

    /// The most readings that wait for the cut. Above it every second reading is dropped, so a long lag is less exact.
    private static let readingsMax = 128

    /// The latest reading whose entries are all covered by the cut; nil before the first cut.
    private(set) var covered: Reading?
    /// The later readings, the oldest first.
    private var uncovered: Deque<Reading> = []

    mutating func add(_ reading: Reading) {
        uncovered.append(reading)
        guard uncovered.count > Self.readingsMax else { return }
        uncovered = Deque(stride(from: 0, to: uncovered.count, by: 2).map { uncovered[$0] })
    }

    /// Moves ``covered`` to the latest reading that the cut has reached.
    mutating func advance(toCutOf finder: CutFinder) {
        guard !finder.awaitsDeletion else { return }
        while let oldest = uncovered.first, isCovered(oldest, by: finder) {
            covered = uncovered.removeFirst()
        }
    }

    private func isCovered(_ reading: Reading, by finder: CutFinder) -> Bool {
        reading.ends.allSatisfy { group, end in
            let isDeleted = finder.received[group] == nil
            return isDeleted || finder.cut(of: group) >= end
        }
    }
}
