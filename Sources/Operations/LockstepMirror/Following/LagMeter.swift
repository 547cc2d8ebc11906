import DequeModule
import Lockstep

/// Measures how old the state at the cut is.
struct LagMeter {
    /// The ends of all logs at one moment.
    struct Reading {
        let ends: [String: UInt64]
        /// The poll that has asked for the ends.
        let round: UInt64
        /// The moment by the mirror's monotonic clock, and by the wall clock of the primary cluster.
        let (time, primaryTime): (Int64, Int64)
        /// The bytes that the mirror had received at that moment.
        let bytesReceived: Int
        /// The number of the view, and the incarnations of its members that hosted groups.
        let view: UInt64
        let hosts: Set<UInt64>
    }

    private static let readingsMax = 128

    /// The latest reading whose entries are all before the cut.
    private(set) var covered: Reading?
    private var open: Deque<Reading> = []

    mutating func add(_ reading: Reading) {
        open.append(reading)
        if open.count > Self.readingsMax { open = Deque(stride(from: 0, to: open.count, by: 2).map { open[$0] }) }
    }

    mutating func note(_ finder: CutFinder) {
        guard !finder.awaitsDeletion else { return }
        // A group that the mirror no longer has was deleted.
        while let first = open.first, first.ends.allSatisfy({ finder.cut(of: $0) >= $1 || finder.received[$0] == nil })
        {
            covered = open.removeFirst()
        }
    }
}
