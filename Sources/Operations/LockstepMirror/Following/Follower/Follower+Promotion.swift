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

    /// Returns a group that no member runs, and of which a member's disk has later updates than a cut.
    ///
    /// No member can send the updates of such a group, so a promotion would lose them.
    func dormantGroup(aheadOf cut: [String: GroupHistory]) -> String? {
        let active = activeGroups
        for (group, status) in members.values.flatMap(\.groups) where !active.contains(group) {
            guard case .dormant(let origin, let version) = status else { continue }
            var mirroredVersion: UInt64 = 0
            // A history with another origin belongs to a deleted group of the same name.
            if let history = cut[group], history.stored.vote.origin == origin { mirroredVersion = history.end.version }
            if version > mirroredVersion { return group }
        }
        return nil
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
