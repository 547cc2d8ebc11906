import DequeModule

/// Finds the **cut**: an index in each group's log, such that every entry before the cut has all its causes before the cut too.
///
/// An entry is never earlier than its cause in another group, and that cause has run before the entry was sent. So a ``Probe`` bounds the
/// causes of all entries that the mirror had before the probe. The cut takes those entries that are earlier than the first entry which
/// the probe has found missing. A quiet group has no missing entry, and so holds nothing back. The type does no input or output.
struct CutFinder {
    /// The ends of all groups' logs, each read on a holder.
    struct Probe {
        /// The indices of the entries that the mirror had, and that were committed before any of the ends was read.
        let base: [String: UInt64]
        let ends: [String: UInt64]
    }

    private struct Log {
        /// The last index at each time. The first element is the oldest point that is remembered, and may have more entries after it
        /// at the same time.
        var times: Deque<(index: UInt64, time: Int64)>
        var cut: UInt64
        /// The least index at which the log can be cut, because the mirror has no snapshot before it.
        var least: UInt64

        /// Returns the number of leading elements of ``times`` that meet a condition.
        func count(while isBefore: ((index: UInt64, time: Int64)) -> Bool) -> Int {
            var range = times.indices
            while !range.isEmpty {
                let middle = range.lowerBound + range.count / 2
                range = isBefore(times[middle]) ? middle + 1..<range.upperBound : range.lowerBound..<middle
            }
            return range.lowerBound
        }
    }

    private enum Outcome {
        case cut([String: UInt64])
        /// An entry whose time decides has not arrived yet.
        case pending
        case useless
    }

    private static let probesMax = 64

    /// The index of the last entry of each group.
    private(set) var received: [String: UInt64] = [:]
    private var logs: [String: Log] = [:]
    private var probes: Deque<Probe> = []
    /// The ends that the next cut must reach, because a group was deleted; nil if there is no such bound, and empty until a probe has it.
    private var bound: [String: UInt64]?
    /// The most times that are remembered of one group. A cut that would need an earlier time is left out.
    private let timesMax: Int

    init(timesMax: Int = 1 << 18) { self.timesMax = timesMax }

    func cut(of group: String) -> UInt64 { logs[group]?.cut ?? 0 }

    /// Begins to follow a group anew, with a log that ends at an index and a time.
    mutating func begin(_ group: String, at index: UInt64, time: Int64, cut: UInt64, least: UInt64) {
        logs[group] = Log(times: [(index, time)], cut: cut, least: least)
        received[group] = index
        probes = []
    }

    /// Forgets a deleted group. Its last entries will never come, and may be the causes of others. So the cut stays until it can pass
    /// the ends of the next probe, which must be read after the deletion.
    mutating func remove(_ group: String) {
        logs[group] = nil
        received[group] = nil
        probes = []
        bound = [:]
    }

    /// True if the cut has not passed the last deletion yet.
    var awaitsDeletion: Bool { bound != nil }

    func allowsCuts(of group: String) -> Bool { logs[group]?.least ?? .max != .max }

    /// Notes that a group can be cut from an index on.
    mutating func allowCuts(of group: String, from index: UInt64) { logs[group]?.least = index }

    /// Notes the next entries of a group, each by its index and the group's time after it.
    mutating func append(_ entries: [(index: UInt64, time: Int64)], to group: String) {
        guard var log = logs.removeValue(forKey: group) else { return }
        for entry in entries {
            if log.times.count > 1, log.times.last?.time == entry.time { log.times.removeLast() }
            log.times.append(entry)
        }
        log.times.removeFirst(max(0, log.times.count - timesMax))
        logs[group] = log
        received[group] = log.times.last?.index
    }

    mutating func add(_ probe: Probe) {
        if bound?.isEmpty == true { bound = probe.ends }
        probes.append(probe)
        // The oldest probe stays, because it is the first to get its entries.
        if probes.count > Self.probesMax { probes.remove(at: 1) }
    }

    /// Moves the cut as far as the probes allow, and returns the groups whose cut has moved.
    mutating func advance() -> [String: UInt64] {
        var moved: [String: UInt64] = [:]
        while let probe = probes.first {
            switch evaluate(probe) {
            case .pending: return moved
            case .useless: break
            case .cut(let cut):
                bound = nil
                // The union of two cuts is a cut.
                for (group, index) in cut {
                    guard var log = logs.removeValue(forKey: group) else { continue }
                    log.times.removeFirst(max(0, log.count { $0.index <= index } - 1))
                    log.cut = index
                    moved[group] = index
                    logs[group] = log
                }
            }
            probes.removeFirst()
        }
        return moved
    }

    private func evaluate(_ probe: Probe) -> Outcome {
        var limit = Int64.max
        var isPending = false
        for (group, end) in probe.ends {
            guard let log = logs[group], let base = probe.base[group], base >= max(log.times[0].index, log.least) else {
                return .useless
            }
            guard end > base else { continue }
            let next = log.count { $0.index <= base }
            if next < log.times.count { limit = min(limit, log.times[next].time) } else { isPending = true }
        }
        guard !isPending else { return .pending }
        var cut: [String: UInt64] = [:]
        for group in probe.ends.keys {
            guard let log = logs[group], let base = probe.base[group] else { continue }
            let earlier = log.count { $0.time < limit }
            guard earlier > 0 || log.cut >= log.times[0].index else { return .useless }
            let index = max(log.cut, earlier > 0 ? min(base, log.times[earlier - 1].index) : 0)
            guard index >= max(log.least, bound?[group] ?? 0) else { return .useless }
            if index > log.cut { cut[group] = index }
        }
        return .cut(cut)
    }
}
