import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// A member's part in one backup. The pinned files are freed when this object is released.
final class BackupSource: Sendable {
    private let incarnation: Incarnation
    private let log: NodeLog?
    private let pinned = Mutex<(readers: [HistoryReader], files: Set<String>)>(([], []))

    /// The signatures from before the first survey. A later signature may cover entries after the cut.
    private let signedHeads: [String: (origin: UInt64, head: SignedHead)]

    init(_ incarnation: Incarnation, for author: String) {
        self.incarnation = incarnation
        log = incarnation.registry.pollers.log
        signedHeads =
            log?.store.manifest.groups.compactMapValues { history in
                history.signedHead.map { (history.stored.vote.origin, $0) }
            } ?? [:]
        incarnation.logger.notice("an operator takes a backup", metadata: ["author": "\(author)"])
    }

    /// Answers on another thread.
    func answer(_ request: BackupRequest, then reply: @escaping @Sendable (BackupReply) -> Void) {
        guard let log else { return reply(.refusal("It has no data directory.")) }
        @Sendable func replyFromThread(_ work: @escaping @Sendable () -> BackupReply) {
            BlockingThread.run(named: "lockstep-backup") { reply(work()) }
        }
        switch request {
        case .survey:
            let time = incarnation.registry.clock.present.nanoseconds
            incarnation.surveyLogs(in: log) { logs in
                guard let logs else { return reply(.refusal("It is joining, or has no majority.")) }
                replyFromThread { .survey(BackupSurvey(logs, log.store.manifest, at: time)) }
            }
        case .pin:
            replyFromThread { .pinned(self.pin(log)) }
        case .read(let file, let offset, let count):
            replyFromThread { self.read(offset..<offset + count, of: file, in: log) }
        }
    }

    private func pin(_ log: NodeLog) -> PinnedHistories {
        var readers: [String: HistoryReader] = [:]
        for group in log.store.manifest.groups.keys {
            var reader = log.store.reader(of: group)
            let trusted = log[GroupID(group)]?.firstTrustedIndex(of: reader.history) ?? 0
            guard let first = reader.history.snapshots.first(where: { $0.position.index >= trusted }) else { continue }
            reader.history.removeAll(before: first)
            if let (origin, head) = signedHeads[group], origin == reader.history.stored.vote.origin,
                first.position <= head.position
            {
                while let last = reader.history.snapshots.last, last.position > head.position {
                    reader.history.removeLastSnapshot()
                }
                reader.history.signedHead = head
            }
            readers[group] = reader
        }
        pinned.withLock { $0 = (Array(readers.values), Set(readers.values.flatMap(\.history.files))) }
        return PinnedHistories(
            directory: log.store.manifest.identity, histories: readers.mapValues(\.history),
            revocations: incarnation.denialKeeper.denials.revocations, windowStart: log.recoveryWindow?.lowerBound)
    }

    private func read(_ bytes: Range<Int>, of file: String, in log: NodeLog) -> BackupReply {
        let files = pinned.withLock { $0.files }
        guard files.contains(file) else { return .refusal("It has not pinned that file.") }
        if log.diskWatch.pressure >= .short, !files.isSubset(of: log.store.manifest.files) {
            pinned.withLock { $0 = ([], []) }
            return .refusal("Its disk is too full to keep the files during the backup. Make room on that disk.")
        }
        do {
            return .piece(try log.store.disk.read(bytes, of: file))
        } catch {
            if case .damaged = error { return .piece([]) }
            return .refusal("\(error)")
        }
    }
}

extension BackupSurvey {
    fileprivate init(_ logs: LogSurvey, _ manifest: Manifest, at time: Int64) {
        self.init(time: time)
        active = logs.expected
        held = logs.held.mapValues {
            Log(origin: $0.origin, committed: $0.committed, committedTime: $0.appliedTime, end: $0.end)
        }
        for (group, history) in manifest.groups where !active.contains(group) {
            let origin = history.stored.vote.origin
            let awaitsRestoredNode = origin == 0 && history.stored.betterBackups != nil
            if awaitsRestoredNode, !logs.deleted.contains(where: { $0.group == group }) { dormant.insert(group) }
            guard origin != 0, !logs.deleted.contains(DeletedHistory(group: group, origin: origin)) else { continue }
            if history.end.index > 0 || !history.stored.vote.sets.isEmpty { dormant.insert(group) }
            guard manifest.holds(history) else { continue }
            kept[group] = Log(
                origin: origin, committed: history.end.index, committedTime: history.end.time, end: history.end)
        }
        lastDeletionTime = logs.deleted.isSubset(of: manifest.deleted ?? []) ? manifest.lastDeletionTime : time
    }
}
