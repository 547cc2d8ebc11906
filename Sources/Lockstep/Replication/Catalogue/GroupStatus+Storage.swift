import LockstepLog

extension DurableEntry {
    func status(of log: GroupLog) -> GroupStatus.Storage {
        GroupStatus.Storage(
            log.reader.history, awaited: awaited, isRecovering: stage == .recovering || stage == .catchingUp)
    }
}

extension GroupStatus.Storage {
    package init(_ history: GroupHistory, awaited: [String], isRecovering: Bool) {
        let set = history.stored.vote.sets.last
        self.init(
            holders: set?.holders.values.sorted() ?? [], voters: set?.voters.values.sorted() ?? [], awaited: awaited,
            isRecovering: isRecovering, version: history.end.version,
            time: history.end.version == 0 ? nil : Timestamp(nanoseconds: history.end.time),
            snapshotVersion: history.snapshots.last?.position.version,
            bytes: history.snapshots.first.map(history.bytes) ?? 0)
    }
}
