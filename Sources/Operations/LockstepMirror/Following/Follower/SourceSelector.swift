/// Chooses the member from which the mirror gets a group, in view of how the group's last stream has ended.
struct SourceSelector {
    /// The time for which a member that has dropped a stream is not asked for that group, so that another member is tried.
    private static let retryDelay = 2 * Timing.tick
    /// The time for which a group waits for the member that can resume its snapshot. It is enough to connect again, and
    /// short enough that a lost member delays the mirror little.
    private static let resumeTimeout: Int64 = 3_000_000_000

    private struct DroppedStream {
        let member: String
        let retryAt: Int64
    }

    private struct InterruptedSnapshot {
        let member: String
        /// The end of the wait for the member; nil until the wait has begun.
        var deadline: Int64?
    }

    /// The streams that their sources have given up, by group.
    private var droppedStreams: [String: DroppedStream] = [:]
    /// The snapshots that were arriving when their connections ended, by group.
    private var interruptedSnapshots: [String: InterruptedSnapshot] = [:]

    mutating func noteDroppedStream(of group: String, by member: MemberConnection, at time: Int64) {
        droppedStreams[group] = DroppedStream(member: member.name, retryAt: time + Self.retryDelay)
    }

    mutating func noteInterruptedSnapshot(of group: String, from member: MemberConnection) {
        interruptedSnapshots[group] = InterruptedSnapshot(member: member.name)
    }

    /// Forgets how a group's last stream has ended, because the group has a new stream.
    mutating func forget(_ group: String) {
        droppedStreams[group] = nil
        interruptedSnapshots[group] = nil
    }

    /// Returns the first of some members that holds a group's log and may be asked for it; nil if the group must wait.
    mutating func choose(for group: String, among members: [MemberConnection], at time: Int64) -> MemberConnection? {
        var candidates = members.filter { $0.holds(group) }
        if let dropped = droppedStreams[group], time < dropped.retryAt {
            candidates.removeAll { $0.name == dropped.member }
        }
        if let awaited = memberAwaitedForSnapshot(of: group, at: time) {
            // Only the member that began a snapshot has the files to resume it.
            candidates.removeAll { $0.name != awaited }
        }
        return candidates.first
    }

    /// Returns the name of the member that began a group's interrupted snapshot; nil if the wait for it is over.
    ///
    /// The wait begins with the first call, which comes only when the cluster can be reached again. So a long outage of
    /// the link does not cost the part of the snapshot that has arrived.
    private mutating func memberAwaitedForSnapshot(of group: String, at time: Int64) -> String? {
        guard let snapshot = interruptedSnapshots[group] else { return nil }
        guard let deadline = snapshot.deadline else {
            interruptedSnapshots[group]?.deadline = time + Self.resumeTimeout
            return snapshot.member
        }
        return time < deadline ? snapshot.member : nil
    }
}
