import Lockstep
import LockstepBackup
import LockstepConsole

extension Restore {
    /// Plans a restore of the updates before a time, or of all updates for nil.
    ///
    /// - Throws: A ``ProgramFailure`` that names the possible moments, if the backup does not reach that time.
    init(_ backup: Backup, before until: Timestamp?, for nodes: [String], promotions: Int? = nil) throws {
        let moment = until.map { $0 + .nanoseconds(-1) }
        if let until, let moment, !backup.moments.contains(moment) { throw try backup.refusal(of: until) }
        try self.init(backup, until: moment, for: nodes, promotions: promotions)
        guard !histories.isEmpty else { throw try backup.refusalOfTimeBeforeCluster() }
    }
}

extension Backup {
    fileprivate func refusalOfTimeBeforeCluster() throws -> ProgramFailure {
        let earliest = try firstCreationTime() ?? moments.upperBound
        return ProgramFailure(
            "The earliest moment of this backup is \((earliest + .nanoseconds(1)).text), because the cluster had no durable group before. Check --until."
        )
    }

    fileprivate func refusal(of until: Timestamp) throws -> ProgramFailure {
        guard until <= moments.lowerBound else {
            return ProgramFailure(
                "The backup ends at \(moments.upperBound.text), before \(until.text). Take a later backup, or leave out --until."
            )
        }
        guard moments.lowerBound.nanoseconds > 0 else { return try refusalOfTimeBeforeCluster() }
        let reason =
            shortestGroup.map {
                "the history of \"\($0)\" begins then. LOCKSTEP_RECOVERY_WINDOW keeps more history"
            } ?? "a group was deleted before that"
        return ProgramFailure(
            "The earliest moment of this backup is \(earliestText), because \(reason). For \(until.text), use an earlier backup."
        )
    }
}
