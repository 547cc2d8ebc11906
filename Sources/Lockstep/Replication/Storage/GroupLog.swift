import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// One hosted group's part of a node's log.
final class GroupLog: Sendable {
    let group: GroupID
    let node: NodeLog
    let schema: ActorSchema
    /// Nil unless the history is signed.
    let signer: HistorySigner?
    /// The index up to which the entries of the last session have run.
    let applied = Atomic<UInt64>(0)
    /// True if other hosts have recorded a vote, and wait for this one.
    let owesVote = Atomic<Bool>(false)
    let build: UInt64
    /// True if another release has hosted the group in this directory last.
    let isNewRelease: Bool
    let crashNote: CrashNote?
    /// The entry in which this build has crashed, if loading the log at the start would run it again.
    let poison: Poison?
    private let policy: SnapshotPolicy
    private let state: Mutex<State>

    private struct State {
        /// The intact part of a damaged history. The files stay as they are until the group goes on from it.
        var intact: GroupHistory?
        var session: LogSession?
        /// The index of the last snapshot, and the size of the node's log and the time at which the next one is due.
        var snapshot: (index: UInt64, bytes: Int, time: Int64) = (0, .max, .max)
        /// True if damage was found after the start, so that only the last snapshot is trusted.
        var isSuspect = false
    }

    /// Reads and checks the stored history, and writes nothing. It blocks.
    ///
    /// - Parameter decode: Checks that a snapshot of another release can be decoded.
    init(
        _ group: GroupID, _ schema: ActorSchema, build: UInt64, _ policy: SnapshotPolicy,
        signing: HistorySigning? = nil, in node: NodeLog,
        decode: (LoggedState) throws -> Void
    ) throws {
        (self.group, self.schema, self.policy, self.node) = (group, schema, policy, node)
        var reader = node.store.reader(of: group.name)
        let stored = reader.history.stored
        self.build = build
        isNewRelease = stored.schema != nil && (stored.schema, stored.build) != (schema, build)
        let damage =
            try isNewRelease
            ? ReleaseCheck(schema, of: group, against: stored).verify(&reader, decode: decode) : reader.verify()
        crashNote = CrashNote(of: group.name, on: node.store.disk, build: build)
        if let crash = crashNote?.read(), crash.isOfThisBuild, !reader.history.skips.avoids(crash.entry) {
            poison = try Poison(in: reader) { LogEntryID(before: $0) == crash.entry }
        } else {
            poison = nil
        }
        if !damage.isEmpty || reader.history.isDamaged {
            let reason = damage.first?.description ?? "Batches are missing at the end of the log."
            node.logger.warning(
                "a log is damaged, and is repaired from its intact parts and the other members",
                metadata: ["group": "\(group)", "reason": "\(reason)"])
        }
        let verified = reader.history
        signer = try signing?.signer(of: group, resuming: &reader, in: node.store)
        state = Mutex(State(intact: damage.isEmpty && reader.history == verified ? nil : reader.history))
    }

    /// A reader of the durable, intact history.
    var reader: HistoryReader {
        let intact = state.withLock(\.intact)
        var reader = node.store.reader(of: group.name)
        if let intact { reader.history.shorten(to: intact) }
        return reader
    }

    /// Keeps the first state of a group that has no entries yet: the next process may create its actor with other arguments. It blocks.
    func begin(with first: LoggedState) throws {
        try node.start()
        guard node.store.reader(of: group.name).history.end.index == 0 else { return }
        // The manifest comes before all other files.
        try node.wait(for: (group.name, { _ in }))
        try node.keepingLocked {
            let file = try first.write(at: LogPosition(), to: node.store)
            let notes = try signer?.sign(first: file.snapshot, in: reader)
            let add: @Sendable (inout GroupHistory) -> Void = { history in
                history.add(file.snapshot)
                history.add(notes)
            }
            try node.wait(for: (group.name, add))
        }
        state.withLock { $0.intact = nil }
    }

    // MARK: - Sessions

    var session: LogSession? { state.withLock(\.session) }

    /// Ends the present session, and begins one that goes on from the intact history.
    func beginSession(waking wake: @escaping @Sendable () -> Void) -> LogSession {
        endSession()
        applied.store(0, ordering: .relaxed)
        let session = LogSession(self, wake)
        let intact = state.withLock { state in
            state.session = session
            return state.intact
        }
        if let intact {
            node.apply((group.name, { $0.shorten(to: intact) })) { _ in self.state.withLock { $0.intact = nil } }
        }
        return session
    }

    func endSession() { state.withLock { $0.session.take() }?.end() }

    /// Marks a history as written by this release, and as skipping exactly `skipped`. Its snapshots must agree with
    /// these skips.
    func adopt(_ history: inout GroupHistory, skipping skipped: Set<LogEntryID>) {
        var stored = history.stored
        if !stored.skipped.isSubset(of: skipped) {
            node.logger.warning(
                "a skip is dropped, because other members have run the update", metadata: ["group": "\(group)"])
        }
        (stored.schema, stored.build) = (schema, build)
        stored.skip(only: skipped)
        history.stored = stored
    }

    // MARK: - Votes

    /// Records a vote behind all queued entries, and calls `done` when both are durable.
    ///
    /// - Parameter isHolder: True if the log has all entries of the group, whatever it lacked before.
    func record(_ vote: Vote, isHolder: Bool, then done: @escaping @Sendable () -> Void) {
        let apply: @Sendable (inout GroupHistory) -> Void = { [schema, build] history in
            var stored = history.stored
            stored.vote.merge(vote)
            if isHolder { (history.isDamaged, stored.schema, stored.build) = (false, schema, build) }
            history.stored = stored
        }
        node.apply((group.name, apply)) { if $0 == nil { done() } }
        if !node.rules.contains(.persistedBeforePublished), !vote.sets.isEmpty { done() }
    }

    // MARK: - Snapshots

    /// Returns true if a snapshot is due, and the group has changed since the last one.
    func isSnapshotDue(at index: UInt64) -> Bool {
        let due = state.withLock(\.snapshot)
        return index > due.index && (node.bytesWritten.load(ordering: .relaxed) >= due.bytes || now() >= due.time)
    }

    /// Plans the next snapshot of a history that was loaded, or that has just got one.
    func planSnapshot(countingLog: Bool) {
        let history = reader.history
        guard let last = history.snapshots.last else { return }
        // Each start uses up a segment, however little it writes.
        let segments = countingLog ? history.extents.count { $0.end > last.position.index } : 0
        let left = min(max(policy.logBytes, last.bytes), .max / 2) - segments * node.store.segmentBytes
        let bytes = node.bytesWritten.load(ordering: .relaxed) + left
        state.withLock { $0.snapshot = (last.position.index, bytes, policy.interval.deadline) }
    }

    /// Writes a snapshot beside the replica, and cuts the history behind it.
    func save(
        _ captured: LoggedState, at position: LogPosition, in session: LogSession,
        then done: @escaping NodeLog.Completion
    ) {
        node.run(named: "lockstep-state") { [self] in
            do {
                // Taken first: once the signed head has passed the position, the chain must be computed again.
                var former = signer.map { _ in reader }
                let file = try captured.write(at: position, to: node.store)
                let notes = try former.take().flatMap { try signer?.sign(file.snapshot, in: $0) }
                let add: @Sendable (inout GroupHistory) -> Void = { [policy] history in
                    history.add(file.snapshot, keeping: policy.retention)
                    history.add(notes)
                }
                try node.wait(for: (group.name, add), in: session)
                planSnapshot(countingLog: false)
                done(nil)
            } catch let error as LockstepError where error.code == .encodingFailed {
                node.logger.error(
                    "a snapshot has failed, so the log grows",
                    metadata: ["group": "\(group)", "reason": "\(error.message)"])
                planSnapshot(countingLog: false)
                done(error)
            }
        }
    }

    var isSuspect: Bool { state.withLock(\.isSuspect) }

    /// Notes damage in the history of a running replica, which then writes a new snapshot.
    func noteDamage(_ error: LogError) {
        node.logger.warning(
            "a log is damaged, and gets a new snapshot", metadata: ["group": "\(group)", "reason": "\(error)"])
        state.withLock { ($0.isSuspect, $0.snapshot) = (true, (0, 0, 0)) }
        session?.wake()
    }
}

extension GroupHistory {
    fileprivate mutating func shorten(to intact: GroupHistory) {
        let metadata = metadata
        self = intact
        self.metadata = metadata
    }

    /// Adds a snapshot, and forgets the history that need not be kept.
    mutating func add(_ snapshot: Snapshot, keeping retention: SnapshotPolicy.Retention) {
        add(snapshot)
        let oldest: Snapshot? =
            switch retention {
            case .snapshots(let count): snapshots.suffix(count).first
            case .bytes(let limit): snapshots.first { bytes(from: $0) <= limit } ?? snapshot
            case .age(let age): snapshots.last { snapshot.position.time - $0.position.time >= age.nanoseconds }
            case .everything: nil
            }
        if let oldest { removeAll(before: oldest) }
    }
}
