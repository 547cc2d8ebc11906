import LockstepLog

extension DurableEntry {
    func status(of log: GroupLog) -> GroupStatus.Storage {
        GroupStatus.Storage(
            log.reader.history, bytes: log.node.store.bytesOnDisk(of: log.group.name), awaited: awaited,
            isRecovering: stage == .recovering || stage == .catchingUp)
    }
}

extension GroupStatus.Storage {
    package init(_ history: GroupHistory, bytes: Int, awaited: [String], isRecovering: Bool) {
        let set = history.stored.vote.sets.last
        self.init(
            holders: set?.holders.values.sorted() ?? [], voters: set?.voters.values.sorted() ?? [], awaited: awaited,
            isRecovering: isRecovering, version: history.end.version,
            time: history.end.version == 0 ? nil : Timestamp(nanoseconds: history.end.time),
            snapshotVersion: history.snapshots.last?.position.version,
            bytes: bytes)
    }
}
