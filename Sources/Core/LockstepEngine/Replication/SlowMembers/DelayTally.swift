/// Adds up the times for which each member has delayed this node, and names the members to complain of. It reads no clock.
///
/// The sums outlast views, because a bad link may end each view before its member has been found slow.
struct DelayTally {
    /// The way in which a member delays the others.
    enum Fault {
        /// The member has lagged for a quarter of the window.
        case slow
        /// The member lags, and does not move at all.
        case stuck
    }

    /// Some periods of time that do not overlap, the latest last.
    private struct Periods {
        private(set) var ranges: [Range<Int64>] = []

        var total: Int64 { ranges.reduce(0) { $0 + $1.upperBound - $1.lowerBound } }

        mutating func add(_ length: Int64, endingAt end: Int64) {
            var start = end - length
            while let last = ranges.last, last.upperBound >= start {
                start = min(start, ranges.removeLast().lowerBound)
            }
            ranges.append(start..<end)
        }

        mutating func keep(since time: Int64) {
            ranges = ranges.map { $0.clamped(to: time ..< .max) }.filter { !$0.isEmpty }
        }
    }

    private struct Record {
        var delays = Periods()
        var standstills = Periods()
        /// The time from which the window has no delays of a state transfer any more.
        var excusedUntil = Int64.min
    }

    private let limits: LagLimits
    private var records: [UInt64: Record] = [:]

    init(_ limits: LagLimits) { self.limits = limits }

    /// Notes a wait for an incarnation that has lasted longer than is normal, and still lasts.
    ///
    /// - Parameter standstill: The last part of the wait, in which the member has made no progress.
    mutating func note(wait: Int64, standstill: Int64, for member: UInt64, at now: Int64) {
        // One pause counts for a tenth of the window at most, so it takes three pauses to make a member slow.
        if standstill <= limits.window / 10 {
            records[member, default: Record()].delays.add(wait, endingAt: now)
        } else if standstill >= limits.standstill / 2 {
            records[member, default: Record()].standstills.add(standstill, endingAt: now)
        }
    }

    /// Excuses the delays so far of each member that is being given a state. Such a member can still be stuck.
    mutating func excuse(at now: Int64, where isRestoring: (_ member: UInt64) -> Bool) {
        for member in records.keys where isRestoring(member) { records[member]?.excusedUntil = now + limits.window }
    }

    /// Returns the faults of the members to complain of, by incarnation.
    mutating func faults(at now: Int64) -> [UInt64: Fault] {
        guard !records.isEmpty else { return [:] }
        for member in records.keys {
            records[member]?.delays.keep(since: now - limits.window)
            records[member]?.standstills.keep(since: now - limits.window)
        }
        records = records.filter { $1.delays.total + $1.standstills.total > 0 }
        // A member that waits for the messages of a slow sender lags too, but less often than that sender.
        let worst = records.values.map(\.delays.total).max() ?? 0
        let threshold = max(limits.window / 4, worst * 3 / 4)
        return records.compactMapValues { record in
            let standsStill = record.standstills.ranges.last?.upperBound == now
            if standsStill, record.standstills.total >= limits.standstill { return .stuck }
            return record.delays.total >= threshold && now >= record.excusedUntil ? .slow : nil
        }
    }
}
