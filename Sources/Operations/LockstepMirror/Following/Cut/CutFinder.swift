import DequeModule

/// Finds the **cut**: an index in each group's log, such that every entry up to the cut has all its causes up to the cut.
///
/// An entry's **cause** is an entry of another group that has led to it. Two facts make a cut possible:
/// - A cause has run before its effect was sent. So the causes of a ``Probe``'s base are all before the probe's ends.
/// - An entry's time is never earlier than the time of its cause.
///
/// The **gap** of a group is its entries between the base and the end. The cut takes the entries of the base that are
/// earlier than every entry in any gap. The causes of those entries are earlier too, so they are in no gap, and thus in
/// the cut. A quiet group has no gap, and holds nothing back.
///
/// The type does no input or output.
struct CutFinder {
    /// The state of the mirror's logs and of the primary cluster's logs, as an index for each group.
    struct Probe {
        /// The last entries that the mirror had, and that were committed before any of the ends was read.
        let base: [String: UInt64]
        /// The last entries of the primary cluster, each read on a member that holds the log.
        let ends: [String: UInt64]
    }

    /// An entry's index, and the group's time after that entry.
    typealias Entry = (index: UInt64, time: Int64)

    private struct Log {
        /// The remembered entries, in order; never empty. Of several entries with the same time, only the last is kept.
        ///
        /// The first element is an exception: it marks where the remembered part of the log begins, so it stays even if
        /// the second element has the same time.
        var entries: Deque<Entry>
        var cut: UInt64
        /// The least index at which the log can be cut; nil while the mirror has no snapshot of the group.
        var leastCut: UInt64?

        var oldestIndex: UInt64 { entries[0].index }

        /// Returns true if the log has a snapshot at an index or before it.
        func canBeCut(at index: UInt64) -> Bool {
            guard let leastCut else { return false }
            return index >= leastCut
        }

        /// Returns the time of the first entry after an index; nil if that entry has not arrived.
        func timeOfEntry(after index: UInt64) -> Int64? {
            let position = countLeadingEntries { $0.index <= index }
            return position < entries.count ? entries[position].time : nil
        }

        /// Returns the index of the last entry before a time; nil if no such entry is remembered.
        func lastIndex(before time: Int64) -> UInt64? {
            let earlierCount = countLeadingEntries { $0.time < time }
            return earlierCount > 0 ? entries[earlierCount - 1].index : nil
        }

        /// Moves the cut, and forgets the entries before the last entry that the cut covers.
        mutating func moveCut(to index: UInt64) {
            let coveredCount = countLeadingEntries { $0.index <= index }
            entries.removeFirst(max(0, coveredCount - 1))
            cut = index
        }

        /// Returns the number of leading ``entries`` that meet a condition, by a binary search.
        private func countLeadingEntries(while isBefore: (Entry) -> Bool) -> Int {
            var low = 0
            var high = entries.count
            while low < high {
                let middle = (low + high) / 2
                if isBefore(entries[middle]) {
                    low = middle + 1
                } else {
                    high = middle
                }
            }
            return low
        }
    }

    /// The effect of a deleted group on the cut. The group's last entries never arrive, and may be the causes of other
    /// entries. So the next cut must pass everything that had happened at the deletion.
    private enum Deletion {
        case none
        /// No probe has come since the deletion.
        case awaitingProbe
        /// The next cut must reach these ends, which the first probe after the deletion has read.
        case awaitingCut(ends: [String: UInt64])
    }

    private enum Outcome {
        /// The new cut of each group whose cut moves.
        case cut([String: UInt64])
        /// The first entry of some gap has not arrived yet, so its time is unknown.
        case pending
        /// The probe will never give a cut.
        case useless
    }

    /// The most probes that wait for entries. Each has an index for every group, and a lost probe only delays the cut.
    private static let probesMax = 64

    /// The index of the last entry that has arrived, by group.
    private(set) var received: [String: UInt64] = [:]
    private var logs: [String: Log] = [:]
    private var probes: Deque<Probe> = []
    private var deletion = Deletion.none
    private let timesMax: Int

    /// - Parameter timesMax: The most times that are remembered of one group; the default takes 4 MB. A cut that would
    ///   need an earlier time is left out.
    init(timesMax: Int = 1 << 18) { self.timesMax = timesMax }

    /// Returns the index of a group's cut; 0 if the group has no cut.
    func cut(of group: String) -> UInt64 { logs[group]?.cut ?? 0 }

    /// True if the cut has not passed the last deletion yet.
    var awaitsDeletion: Bool {
        if case .none = deletion { false } else { true }
    }

    // MARK: - The logs

    /// Begins to follow a group anew, with a log that ends at an index and a time.
    ///
    /// - Parameter leastCut: The least index at which the log can be cut; nil until ``allowCuts(of:from:)`` is called.
    mutating func begin(_ group: String, at index: UInt64, time: Int64, cut: UInt64, leastCut: UInt64?) {
        logs[group] = Log(entries: [(index, time)], cut: cut, leastCut: leastCut)
        received[group] = index
        probes = []
    }

    /// Forgets a deleted group. The ends of the next probe must be read after the deletion.
    mutating func remove(_ group: String) {
        logs[group] = nil
        received[group] = nil
        probes = []
        deletion = .awaitingProbe
    }

    /// Returns true if the mirror has a snapshot of a group, so that the group's log can be cut.
    func allowsCuts(of group: String) -> Bool { logs[group]?.leastCut != nil }

    /// Notes that a group can be cut from an index on.
    mutating func allowCuts(of group: String, from index: UInt64) { logs[group]?.leastCut = index }

    /// Notes the next entries of a group.
    mutating func append(_ entries: [Entry], to group: String) {
        // The log is taken out of the dictionary, so that changing it makes no copy.
        guard var log = logs.removeValue(forKey: group) else { return }
        for entry in entries {
            // The first element is never replaced, because `oldestIndex` must not move forward here.
            let canReplaceLast = log.entries.count > 1
            let repeatsTime = log.entries.last?.time == entry.time
            if canReplaceLast, repeatsTime { log.entries.removeLast() }
            log.entries.append(entry)
        }
        log.entries.removeFirst(max(0, log.entries.count - timesMax))
        logs[group] = log
        received[group] = log.entries.last?.index
    }

    // MARK: - The probes

    mutating func add(_ probe: Probe) {
        if case .awaitingProbe = deletion, !probe.ends.isEmpty { deletion = .awaitingCut(ends: probe.ends) }
        probes.append(probe)
        // The oldest probe stays, because it is the first to get its entries.
        if probes.count > Self.probesMax { probes.remove(at: 1) }
    }

    /// Moves the cut as far as the probes allow, and returns the new cut of each group whose cut has moved.
    mutating func advance() -> [String: UInt64] {
        var moved: [String: UInt64] = [:]
        while let probe = probes.first {
            switch evaluate(probe) {
            case .pending:
                return moved
            case .useless:
                break
            case .cut(let cut):
                deletion = .none
                // The union of two cuts is a cut, so each group simply keeps the later of its two indices.
                for (group, index) in cut {
                    logs[group]?.moveCut(to: index)
                    moved[group] = index
                }
            }
            probes.removeFirst()
        }
        return moved
    }

    /// Finds the time of the earliest entry in any gap of a probe, and cuts before that time.
    private func evaluate(_ probe: Probe) -> Outcome {
        var earliestGapTime = Int64.max
        var awaitsEntry = false
        for (group, end) in probe.ends {
            guard let log = logs[group], let base = probe.base[group] else { return .useless }
            guard base >= log.oldestIndex, log.canBeCut(at: base) else { return .useless }
            let hasGap = end > base
            guard hasGap else { continue }
            if let time = log.timeOfEntry(after: base) {
                earliestGapTime = min(earliestGapTime, time)
            } else {
                awaitsEntry = true
            }
        }
        return awaitsEntry ? .pending : cutBase(of: probe, before: earliestGapTime)
    }

    private func cutBase(of probe: Probe, before time: Int64) -> Outcome {
        var cut: [String: UInt64] = [:]
        for group in probe.ends.keys {
            guard let log = logs[group], let base = probe.base[group] else { continue }
            var index = log.cut
            if let lastEarlier = log.lastIndex(before: time) {
                // The cut takes only entries of the base, and never moves back.
                let lastSafeIndex = min(base, lastEarlier)
                index = max(log.cut, lastSafeIndex)
            } else if log.cut < log.oldestIndex {
                // The new cut lies among entries whose times are forgotten.
                return .useless
            }
            guard log.canBeCut(at: index), passesDeletion(group, at: index) else { return .useless }
            if index > log.cut { cut[group] = index }
        }
        return .cut(cut)
    }

    /// Returns false if a group's cut at an index could have an entry whose cause was lost with a deleted group.
    private func passesDeletion(_ group: String, at index: UInt64) -> Bool {
        guard case .awaitingCut(let ends) = deletion, let end = ends[group] else { return true }
        return index >= end
    }
}
