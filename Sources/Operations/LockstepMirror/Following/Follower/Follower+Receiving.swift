import Lockstep
import LockstepLog

// The messages that a member sends on its main connection.
extension Follower {
    func receive(_ message: MemberMessage, from member: MemberConnection, at time: Int64) throws {
        switch message {
        // The member's answers to the mirror's requests.
        case .welcome(let policy, let promotions, let isBound):
            receiveWelcome(from: member, policy: policy, promotions: promotions, isBound: isBound)
        case .refusal(let reason, let isReplaced):
            directory.record.isReplaced = isReplaced
            try directory.flush()
            throw LockstepError(.invalidConfiguration, reason)
        case .report(let report):
            try receive(report, from: member, at: time)
        case .paused(let isPaused):
            // The member may have answered earlier polls before it paused. Only the next poll surely finds it paused.
            let nextRound = polls.lastRound + 1
            member.service = isPaused ? .paused(sinceRound: nextRound) : .serving
        case .superseded(let isInSameView):
            member.supersedeAnswer = isInSameView ? .ended : .viewHasChanged
        case .askLease:
            break  // A request for a lease counts only on the lease link.

        // The messages of a stream. They are ignored if the follower has ended the stream meanwhile.
        case .begin(let id, let position, let outline):
            guard let stream = streams[id] else { return }
            try restartLog(of: stream, at: position, outline: outline)
        case .metadata(let id, let bytes):
            guard let stream = streams[id] else { return }
            let canContinue = logs.adopt(metadata: bytes, of: stream.group)
            if !canContinue { end(stream) }
        case .record(let id, let start, let end, let bytes):
            guard let stream = streams[id] else { return }
            member.lastRoundWithEntries = polls.lastRound
            let continuesLog = logs.append(LogRecord(start: start, end: end, bytes: bytes), to: stream.group)
            if !continuesLog { throw otherHistoryError(for: stream.group) }
        case .diverged(let id):
            guard let stream = streams[id] else { return }
            throw otherHistoryError(for: stream.group)
        case .dropped(let id):
            guard let stream = streams[id] else { return }
            sourceSelector.noteDroppedStream(of: stream.group, by: member, at: time)
            end(stream)

        // The parts of a snapshot. A member sends one snapshot at a time, so only the first part names its stream.
        case .snapshot(let id, let snapshot, let isResumed):
            member.snapshotStream = id
            guard let stream = streams[id], !isResumed else { return }
            try logs.beginSnapshot(snapshot, of: stream.group)
        case .frame(let bytes):
            guard let stream = snapshotStream(of: member) else { return }
            try logs.append(frame: bytes, to: stream.group)
        case .layerEnd:
            guard let stream = snapshotStream(of: member) else { return }
            let isSnapshotComplete = try logs.endLayer(of: stream.group)
            if isSnapshotComplete { stream.hasRequestedSnapshot = false }
        }
    }

    private func receiveWelcome(from member: MemberConnection, policy: Mirroring.Policy, promotions: Int, isBound: Bool)
    {
        member.handshake = .accepted(isBound: isBound)
        lastConnectionError = nil
        directory.record.policies[member.name] = policy
        // A member that is not bound to this mirror may belong to another cluster of the same name, with another
        // number of promotions. An empty mirror fits any cluster.
        let trustsPromotionCount = isBound || logs.groups.isEmpty
        if trustsPromotionCount {
            directory.record.promotions = max(directory.record.promotions, promotions)
        }
        scheduleTickNow()
    }

    /// Begins a group's log anew at the source's last snapshot, because the source cannot continue the mirror's log.
    private func restartLog(of stream: LogStream, at position: LogPosition, outline: LogOutline) throws {
        try logs.begin(stream.group, origin: stream.origin, at: position, of: outline)
        // The earlier polls have noted how far the former log was, which says nothing about the new log.
        polls.forgetAll()
        // The next tick asks for the snapshot.
        stream.hasRequestedSnapshot = false
        scheduleTickNow()
    }

    private func snapshotStream(of member: MemberConnection) -> LogStream? {
        guard let id = member.snapshotStream else { return nil }
        return streams[id]
    }

    // MARK: - Reports

    private func receive(_ report: Report, from member: MemberConnection, at time: Int64) throws {
        member.apply(report)
        guard report.isCurrent else { return }
        if let poll = polls[report.round] {
            member.shortestRoundTrip = min(member.shortestRoundTrip, time - poll.sentAt)
        }
        try removeDeletedGroups(report.deleted ?? [])
        try checkOrigins(in: report)
        try recognizeCluster(of: member)
        if let news = report.revocations { directory.change { $0.denials = news.merging($0.denials ?? news) } }
        hasNewReport = true
        // A cut allows a promotion. So the cluster must refuse a second mirror first, which would continue to grant leases.
        if directory.record.isAttached, report.isBound { probeCut(afterReportOf: member) }
    }

    private func removeDeletedGroups(_ histories: [DeletedHistory]) throws {
        for history in histories where !deletedHistories.contains(history) {
            deletedHistories.insert(history)
            // A later group of the same name has another origin, and stays.
            if let stream = streams[group: history.group], stream.origin == history.origin { end(stream) }
            guard logs.origin(of: history.group) == history.origin else { continue }
            try logs.remove(history.group)
            // The next cut must rest on a poll that is sent after the deletion.
            lastProbedRound = polls.lastRound
            // The member has named a history that the mirror had, so the member belongs to the mirrored cluster.
            hasRecognizedCluster = true
        }
    }

    /// Throws if a member holds another history of a group than the mirror does, unless that history is deleted.
    private func checkOrigins(in report: Report) throws {
        for (group, status) in report.changed {
            guard case .held(let origin, _) = status, logs.hasOtherHistory(of: group, than: origin) else { continue }
            let isDeleted = deletedHistories.contains(DeletedHistory(group: group, origin: origin))
            if !isDeleted { throw otherHistoryError(for: group) }
        }
    }

    /// Sets ``hasRecognizedCluster`` if a member holds the log of a mirrored group. ``checkOrigins(in:)`` has compared
    /// the origins already.
    ///
    /// A member that holds no log, or that lists a mirrored group without holding its log, proves nothing either way.
    ///
    /// - Throws: An error if the member holds some logs, and its reports list none of the mirrored groups.
    private func recognizeCluster(of member: MemberConnection) throws {
        guard !hasRecognizedCluster, let firstMirroredGroup = logs.groups.min() else { return }
        let heldGroups = member.groups.keys.filter(member.holds)
        guard !heldGroups.isEmpty else { return }

        let knowsMirroredGroup = logs.groups.contains { member.groups[$0] != nil }
        guard knowsMirroredGroup else { throw otherHistoryError(for: firstMirroredGroup) }
        hasRecognizedCluster = heldGroups.contains { logs.origin(of: $0) != nil }
    }

    private func otherHistoryError(for group: String) -> LockstepError {
        LockstepError(
            .incompatible,
            """
            "\(directory.store.disk.path)" has another history of "\(group)" than the cluster. The cluster was restored, has recovered \
            with a loss, or is another cluster of the same name. The mirror is kept, and can still be promoted. To follow the cluster \
            as it is now, begin a mirror in an empty directory, with `--replace \(greeting.mirror)`.
            """)
    }
}
