import Lockstep
import LockstepLog

// The follower's part in a planned promotion. The promotion sets the phase to `pausing`, turns the follower until there
// is a `finalReading`, and then calls `supersede`.
extension Follower {
    /// The ends of the logs, if they were read after all members had paused, and the cut has reached them. The cut
    /// then has every update that the primary cluster has answered.
    var finalReading: LagMeter.Reading? {
        guard phase != .following, let reading = lagMeter.covered else { return nil }
        let wereAllPaused = reading.hosts.allSatisfy { members[$0]?.wasPaused(inRound: reading.round) == true }
        return wereAllPaused ? reading : nil
    }

    /// True if a member has confirmed a pause, and has not yet confirmed that it serves again.
    var hasPausedMember: Bool { members.values.contains { $0.service != .serving } }

    /// The logs of the groups that no member runs, as the connected members have reported them.
    var dormantLogs: Set<DormantLog> {
        let active = activeGroups
        var logs: Set<DormantLog> = []
        for case (let group, .dormant(let origin, let version)) in members.values.flatMap(\.groups)
        where !active.contains(group) {
            logs.insert(DormantLog(group: group, origin: origin, version: version))
        }
        return logs
    }

    /// Notes the ``dormantLogs`` in the mirror's record, because a forced promotion cannot ask the members.
    func recordDormantLogs() {
        let hostCount = hosts.count
        let hasAllReports = hostCount > 0 && members.values.count(where: \.isCurrent) >= hostCount
        let earlier = hasAllReports ? [] : directory.record.dormantLogs ?? []
        directory.record.dormantLogs = earlier.union(dormantLogs)
    }

    /// Tells the paused members to end for good, and waits for their answers. The members leave their cluster when this
    /// follower is released, which closes its connections.
    ///
    /// - Returns: True if all members have ended in the view of the reading, so that no other node has answered a call.
    func supersede(after reading: LagMeter.Reading, clock: () -> Int64) throws -> Bool {
        phase = .superseding
        let ending = reading.hosts.compactMap { members[$0] }
        let deadline = clock() + Timing.silenceMax
        for member in ending {
            member.enqueue(.supersede(view: reading.view))
        }
        sendQueuedMessages()

        func awaitsAnswer() -> Bool { ending.contains { $0.supersedeAnswer == nil } }
        repeat {
            try turn(clock: clock)
        } while awaitsAnswer() && clock() < deadline
        return ending.allSatisfy { $0.supersedeAnswer == .ended }
    }
}
