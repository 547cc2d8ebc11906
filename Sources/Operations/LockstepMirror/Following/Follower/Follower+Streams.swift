import LockstepLog

// The choice of each group's source, and the beginning and the end of its stream.
extension Follower {
    /// The time for which a group stays with a source that does not hold its log. No member holds a log during a view
    /// change, and that alone should not end a stream.
    private static let sourceTimeout: Int64 = 300_000_000

    /// The groups that run in the primary cluster, or may soon run there. The cut must cover all of them.
    var activeGroups: Set<String> {
        var active: Set<String> = []
        for member in members.values where member.isCurrent {
            for (group, status) in member.groups where !status.isDormant {
                active.insert(group)
            }
        }
        return active
    }

    /// Returns true if a group has a source, and that source still holds the group's log.
    func hasWorkingSource(_ group: String) -> Bool { streams[group: group]?.source.holds(group) == true }

    /// Begins a stream for each active group that has no source, or whose source has not held the log for too long.
    func chooseSources(at time: Int64) {
        hasNewReport = false
        let active = activeGroups
        restartSourceTimeouts(of: active, at: time)
        let groups = active.filter { needsNewSource($0, at: time) }
        guard !groups.isEmpty else { return }

        let candidates = membersInOrderOfPreference()
        for group in groups {
            guard let source = sourceSelector.choose(for: group, among: candidates, at: time),
                let log = source.heldLog(of: group),
                mayFollow(group, origin: log.origin)
            else { continue }
            beginStream(of: group, origin: log.origin, from: source, at: time)
        }
    }

    /// Restarts the timeout of each group whose source still holds the group's log.
    private func restartSourceTimeouts(of groups: Set<String>, at time: Int64) {
        for group in groups where hasWorkingSource(group) {
            streams[group: group]?.lastHeldAt = time
        }
    }

    /// Returns true if a group has no source, or if its source has not held the log for ``sourceTimeout``.
    private func needsNewSource(_ group: String, at time: Int64) -> Bool {
        guard let stream = streams[group: group] else { return true }
        return time > stream.lastHeldAt + Self.sourceTimeout
    }

    /// Returns the members, the source of the most groups first. One source for all groups saves the cut a round trip.
    private func membersInOrderOfPreference() -> [MemberConnection] {
        let counted = members.values.map { member in (member: member, streamCount: streams.count(from: member)) }
        let sorted = counted.sorted { ($0.streamCount, $0.member.name) > ($1.streamCount, $1.member.name) }
        return sorted.map(\.member)
    }

    /// Returns false for a history that is deleted, or that is not the history which the mirror has of the group.
    private func mayFollow(_ group: String, origin: UInt64) -> Bool {
        let isDeleted = deletedHistories.contains(DeletedHistory(group: group, origin: origin))
        return !isDeleted && !logs.hasOtherHistory(of: group, than: origin)
    }

    private func beginStream(of group: String, origin: UInt64, from source: MemberConnection, at time: Int64) {
        if let former = streams[group: group] { end(former) }
        let stream = streams.add(group: group, origin: origin, source: source, at: time)
        sourceSelector.forget(group)
        // The outline tells the source where the mirror's log ends. Without an outline, the source begins at a snapshot.
        source.enqueue(.follow(stream.id, group: group, logs.history(of: group)?.outline))
    }

    /// Ends a stream, and tells its source. The group gets a new stream after the next report.
    func end(_ stream: LogStream) {
        streams.remove(stream)
        stream.source.enqueue(.unfollow(stream.id))
    }

    /// Asks the sources for the snapshots that the logs need. The mirror has none of the user's code, so it cannot take
    /// snapshots itself.
    func requestSnapshots() {
        for stream in streams.all where !stream.hasRequestedSnapshot {
            guard let index = logs.wantedSnapshotIndex(of: stream.group) else { continue }
            let progress = logs.snapshotProgress(of: stream.group)
            stream.source.enqueue(.wantSnapshot(stream.id, from: index, resuming: progress))
            stream.hasRequestedSnapshot = true
        }
    }
}
