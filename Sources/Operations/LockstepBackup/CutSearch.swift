import Lockstep
import LockstepLog

/// Finds the **cut** of a backup: all updates up to one time, which include their causes in other groups.
///
/// The search takes one round of surveys after the other. An update's causes have run before it, and have no later time. So the entries
/// that one round finds committed are enough, if the next round finds no further entry that could be as early as the cut.
///
/// The type does no input or output.
struct CutSearch {
    /// The part of one group's log that has the cut.
    struct Log {
        let origin: UInt64
        /// The cut is the entries up to this index whose times are not after the time of the cut.
        let index: UInt64
        /// The members that have those entries.
        let holders: [String]
    }

    struct Cut {
        /// Nanoseconds since 1970.
        let time: Int64
        let logs: [String: Log]
    }

    enum Outcome {
        case found(Cut)
        case lacksHolder(group: String)
        /// The group may still get updates before the time of the cut.
        case awaits(group: String)
    }

    private typealias Round = [String: (log: BackupSurvey.Log, holders: [String])]

    private var time: Int64 = 0
    private var former: Round = [:]

    /// - Parameter surveys: The surveys of some members, by name. They must have begun after the last round had ended.
    mutating func add(_ surveys: [String: BackupSurvey]) -> Outcome {
        let active = Set(surveys.values.flatMap(\.active))
        var round = Round()
        for group in active.union(surveys.values.flatMap(\.dormant)).sorted() {
            let logs = surveys.compactMapValues { active.contains(group) ? $0.held[group] : $0.kept[group] }
            guard let longest = logs.values.max(by: { $0.end < $1.end }) else { return .lacksHolder(group: group) }
            let holders = logs.filter { active.contains(group) || $0.value == longest }.keys
            round[group] = (longest, Array(holders))
        }
        defer { former = round }
        // The last entries of a deleted group may have caused other entries, so the cut must be after the deletion.
        let hasLostGroup = former.contains { round[$0.key]?.log.origin != $0.value.log.origin }
        if former.isEmpty || hasLostGroup {
            // The cut then has every update that was answered before this round, whatever the clocks say.
            time = round.values.map(\.log.end.time).reduce(surveys.values.map(\.time).min() ?? 0, max)
            former = [:]
        }
        var logs: [String: Log] = [:]
        for (group, present) in round {
            guard let base = former[group]?.log else { return .awaits(group: group) }
            let hasPassedCut = base.committedTime > time
            let isQuiet = present.log.end.index == base.committed
            guard hasPassedCut || isQuiet else { return .awaits(group: group) }
            logs[group] = Log(origin: base.origin, index: base.committed, holders: present.holders)
        }
        return .found(Cut(time: time, logs: logs))
    }
}
