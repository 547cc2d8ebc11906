import LockstepFabric
import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// One hosted group's part of a node's log.
package final class GroupLog: Sendable {
    package let group: GroupID
    package let node: NodeLog
    let schema: ActorSchema
    /// The schema that the directory had when another release opened it; nil if the release is the same.
    let formerSchema: ActorSchema?
    /// Nil unless the history is signed.
    let signer: HistorySigner?
    /// The index up to which the entries of the last session have run.
    package let applied = Atomic<UInt64>(0)
    /// True if other hosts have recorded a vote, and wait for this one.
    let owesVote = Atomic<Bool>(false)
    /// True for a shard without a database.
    package let keepsKeysInMemory = Atomic(false)
    /// The identities of the database files that a transfer has found damaged, and must not reuse.
    let unusableFiles = Mutex<Set<UInt64>>([])
    let build: UInt64
    /// True if another release has hosted the group in this directory last.
    let isNewRelease: Bool
    /// True if this release is of a higher level than the group had in this directory.
    let raisesLevel: Bool
    /// A snapshot that this release cannot read, after a rollback. The state must then come from another member.
    private let snapshotOfLaterLevel: Snapshot?
    package let crashNote: CrashNote?
    let policy: GroupOptions.SnapshotPolicy
    let weighing = Mutex(Weighing())
    /// True if the replica should hand its state to ``weigh(_:at:writeSnapshot:)``.
    let wantsWeighing = Atomic(false)
    /// The least version of a snapshot that the replica should write as soon as it can; 0 if there is no such snapshot.
    let wantedVersion = Atomic<UInt64>(0)
    private let state: Mutex<State>

    /// The least nanoseconds before an early snapshot, and that pause as a multiple of the last encoding of the state in memory.
    private static let snapshotPauseMin: Int64 = 1_000_000_000
    private static let snapshotPausePerEncoding: Int64 = 10

    private struct State {
        /// The intact part of a damaged history. The files stay as they are until the group goes on from it.
        var intact: HistoryReader?
        var session: LogSession?
        var poison: Poison?
        /// The index of the last snapshot, the size of the node's log at that point, and the time at which the next one is due.
        var snapshot: (index: UInt64, bytes: Int, time: Int64) = (.max, 0, .max)
        /// The bytes that the next snapshot is expected to write; nil until the group is loaded.
        var snapshotCost: Int?
        /// The index after which the entries are kept for a member that catches up, and the time at which that ends at the latest.
        var hold: (index: UInt64, deadline: Int64)?
        /// The time before which ``requestEarlySnapshot()`` causes no snapshot.
        var pauseEnd: Int64 = 0
        /// The index of the first snapshot after the damage that was found since the start; nil until that snapshot is written.
        var firstTrusted: UInt64? = 0
    }

    /// Reads and checks the stored history, and writes nothing. It blocks.
    ///
    /// - Parameter decode: Checks that a snapshot of another release can be decoded.
    package init(
        _ group: GroupID, _ schema: ActorSchema, build: UInt64, _ policy: GroupOptions.SnapshotPolicy,
        signing: GroupOptions.HistorySigning? = nil, in node: NodeLog,
        decode: (LoggedState) throws -> Void
    ) throws {
        self.group = group
        self.schema = schema
        self.policy = policy
        self.node = node
        var reader = node.store.reader(of: group.name, sharingReads: Self.pause)
        let stored = reader.history.stored
        try stored.checkSchema(of: group, in: node.store.disk.path)
        self.build = build
        isNewRelease = stored.schema != nil && (stored.schema, stored.build) != (schema, build)
        raisesLevel = stored.schema != nil && schema.level > stored.vote.level
        let former = isNewRelease ? stored.schema : nil
        formerSchema = former
        var release = former.map { ReleaseCheck(CallCheck(schema, after: [$0]), of: group, against: stored) }
        let damage = try release?.verify(&reader, for: build, decode: decode) ?? reader.verify()
        snapshotOfLaterLevel = release?.snapshotOfLaterLevel
        crashNote = CrashNote(of: group.name, on: node.store.disk, build: build)
        let poison = try crashNote.flatMap { try Poison(notedIn: $0, of: reader) }
        if let poison {
            node.logger.error(
                "this node has crashed in an update, and does not run it again",
                metadata: ["group": "\(group)", "version": "\(poison.version)", "in": "\(poison.method)"])
        }
        if !damage.isEmpty || reader.history.isDamaged {
            let reason = damage.first?.description ?? "Batches are missing at the end of the log."
            node.logger.warning(
                "a log is damaged, and is repaired from its intact parts and the other members",
                metadata: ["group": "\(group)", "reason": "\(reason)"])
        }
        let verified = reader.history
        signer = try signing?.signer(of: group, resuming: &reader, in: node.store)
        state = Mutex(State(intact: damage.isEmpty && reader.history == verified ? nil : reader, poison: poison))
    }

    deinit { node.replaceSnapshotCost(state.withLock(\.snapshotCost), by: nil) }

    /// A reader of the durable, intact history.
    var reader: HistoryReader { intactPart { node.store.reader(of: group.name) } }

    /// A reader for the segments that the node's other groups are about to read too: at a start, and for a member that comes back.
    package var sharingReader: HistoryReader {
        intactPart { node.store.reader(of: group.name, sharingReads: Self.pause) }
    }

    private func intactPart(of whole: () -> HistoryReader) -> HistoryReader {
        let intact = state.withLock(\.intact)
        let reader = whole()
        // That reader keeps its files, which a compaction may have replaced since.
        guard var intact else { return reader }
        intact.history.metadata = reader.history.metadata
        return intact
    }

    @Sendable package static func pause() {
        let sleeper = Sleeper()
        sleeper.sleep(since: sleeper.wakes, until: Duration.milliseconds(1).deadline)
    }

    /// Keeps the first state of a group that has no entries yet: the next process may create its actor with other arguments.
    /// Cuts any other history to its retention, which may have been lowered because the disk is full. It blocks.
    package func begin(with first: LoggedState) throws {
        try node.start()
        guard node.store.reader(of: group.name).history.end.index == 0 else { return try prune() }
        // The manifest comes before all other files.
        try node.wait(for: (group.name, { _ in }))
        try node.keepingLocked {
            let file: SnapshotWriter
            do {
                file = try first.write(at: LogPosition(), to: node.store).file
            } catch let error as LogError {
                // The other members would wait for this member to host the group, as long as its disk is full.
                node.fail(LockstepError(error))
                throw error
            }
            let notes = try signer?.sign(first: file.snapshot, in: reader)
            let add: @Sendable (inout GroupHistory) -> Void = { history in
                history.add(file.snapshot)
                history.add(notes)
            }
            try node.wait(for: (group.name, add))
        }
        state.withLock { $0.intact = nil }
    }

    private func prune() throws {
        let history = reader.history
        // The node may still be alone with a wrong clock. The times in the log were those of the cluster.
        let window = node.recoveryWindow(endingBy: history.end.time)
        guard state.withLock({ $0.intact == nil }),
            history.oldestSnapshot(in: policy.retention, or: window) != history.snapshots.first
        else { return }
        try node.wait(for: (group.name, { [policy] in $0.keep(policy.retention, and: window) }))
    }

    // MARK: - Entries that this build must not run

    /// The entry in which this build has crashed, until the replica has been loaded without running that entry.
    var poison: Poison? { state.withLock(\.poison) }

    func forgetCrash() {
        crashNote?.remove()
        state.withLock { $0.poison = nil }
    }

    /// Returns the least version of a snapshot from which this build may load a history of this log.
    private func firstLoadableVersion(of history: GroupHistory) -> UInt64 {
        let isUnreadable = snapshotOfLaterLevel != nil && history.snapshots.last == snapshotOfLaterLevel
        let isBarred = isUnreadable || history.stored.comparison == .bypassed
        return max(history.lastVersion(foreignTo: build), isBarred ? history.snapshotVersion + 1 : 0)
    }

    /// Returns the least version of a snapshot from which this build may follow the history of another member.
    func firstContinuableVersion(of history: GroupHistory) -> UInt64 {
        max(firstLoadableVersion(of: history), history.stored.comparison == nil ? 0 : history.snapshotVersion + 1)
    }

    /// Returns true if this build may load a history of this log from its last snapshot.
    func mayLoad(_ history: GroupHistory) -> Bool { firstLoadableVersion(of: history) <= history.snapshotVersion }

    /// Returns the reason why the replica cannot be loaded from a history of this log; nil if it can.
    func obstacle(in history: GroupHistory) -> LoadObstacle? {
        guard mayLoad(history) else { return history.stored.comparison == .bypassed ? .uncompared : .otherRelease }
        return poison.flatMap { history.skips.avoids($0.entry) ? nil : .crash($0.entry) }
    }

    /// True if another release has left updates that this build must not run, in this group or in another group of the directory.
    ///
    /// Hosting a group raises its level. If only some groups refused this release, neither release could start afterwards.
    package var needsStateOfOtherRelease: Bool {
        let history = reader.history
        // A recovery may not need this log at all, so it decides.
        guard history.stored.comparison != .bypassed else { return false }
        guard mayLoad(history) else { return true }
        let previous = history.stored.build
        guard BuildID.differ(previous, build) else { return false }
        let manifest = node.store.manifest
        return manifest.groups.values.contains {
            $0.end.version > $0.snapshotVersion && $0.stored.build == previous && manifest.holds($0)
        }
    }

    /// True if the node hosts a group whose level this release raises. The previous release may then be unable to start.
    package var isPastRollback: Bool { node.hostedGroups.contains(where: \.raisesLevel) }

    /// Lets the replica write a snapshot of at least a version.
    func requestSnapshot(ofVersion version: UInt64) {
        wantedVersion.max(version, ordering: .relaxed)
        session?.wake()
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
            let shorten: @Sendable (inout GroupHistory) -> Void = { [disk = node.store.disk] in
                $0.shorten(to: intact.history, freeBytes: disk.space?.freeBytes)
            }
            node.apply((group.name, shorten)) { _ in self.state.withLock { $0.intact = nil } }
        }
        return session
    }

    func endSession() { state.withLock { $0.session.take() }?.end() }

    /// Marks a history as written by this release, and as skipping exactly `skipped`. Its snapshots must agree with
    /// these skips.
    func adopt(_ history: inout GroupHistory, skipping skipped: Set<LogEntryID>) {
        var stored = history.stored
        let dropped = stored.skipped.subtracting(skipped)
        let remembered = skipped.firstRememberedIndex
        // A query of the past must not run an update whose skip is forgotten.
        if dropped.contains(where: { $0.index < remembered }) { stored.lastForeignVersion = history.snapshotVersion }
        if dropped.contains(where: { $0.index >= remembered }) {
            node.logger.warning(
                "a skip is dropped, because other members have run the update", metadata: ["group": "\(group)"])
        }
        stored.noteRelease(schema, build: build, after: history, at: node.presentTime)
        // Without skips their term means nothing, and an unchanged history needs no write.
        if !skipped.isEmpty || !stored.skipped.isEmpty { stored.skip(only: skipped) }
        history.stored = stored
        history.noteRetention(policy.retention, besides: node.recoveryWindow)
    }

    // MARK: - State transfers

    /// Removes the files of an interrupted transfer that will not resume.
    func dropReceivedFiles() {
        guard node.store.manifest.groups[group.name]?.receivedFiles != nil else { return }
        node.apply((group.name, { @Sendable in $0.receivedFiles = nil }))
    }

    /// Keeps the entries after an index for the next round of a state transfer, unless the disk is tight.
    func holdEntries(after index: UInt64) {
        let first = min(index, heldIndex ?? .max)
        state.withLock { $0.hold = (first, .max) }
    }

    func releaseEntries(after delay: Duration = .zero) {
        state.withLock { state in state.hold = state.hold.map { ($0.index, min($0.deadline, delay.deadline)) } }
    }

    var heldIndex: UInt64? { state.withLock { $0.hold }.flatMap { now() < $0.deadline ? $0.index : nil } }

    /// Frees the snapshots and the entries of a replica that has moved to another member. Readers see that at once.
    func dropHistory() {
        var emptied = reader
        emptied.history.removeAll()
        let cost = state.withLock { state in
            state.intact = emptied
            return state.snapshotCost.take()
        }
        node.replaceSnapshotCost(cost, by: nil)
        node.apply((group.name, { @Sendable in $0.removeAll() })) { [self] _ in
            state.withLock { $0.intact = nil }
            // The compaction that follows snapshots frees the group's parts of shared segments.
            node.runSnapshot {}
        }
    }

    // MARK: - Votes

    /// Records a vote after the group's queued entries, and calls `done` when both are durable.
    ///
    /// - Parameter isHolder: True if the log has all entries of the group, whatever it lacked before.
    func record(_ vote: Vote, isHolder: Bool, then done: @escaping @Sendable () -> Void) {
        let apply: @Sendable (inout GroupHistory) -> Void = { [schema, build, node] history in
            var stored = history.stored
            stored.vote.merge(vote)
            if isHolder {
                history.isDamaged = false
                history.damagedFiles = nil
                stored.noteRelease(schema, build: build, after: history, at: node.presentTime)
            }
            history.stored = stored
        }
        node.apply((group.name, apply)) { if $0 == nil { done() } }
        if !node.rules.contains(.persistedBeforePublished), !vote.sets.isEmpty { done() }
    }

    /// Records a vote for which no member waits, so that it can share a write with the votes of other groups.
    func recordLater(_ vote: Vote) {
        let merge: @Sendable (inout GroupHistory) -> Void = { $0.stored.vote.merge(vote) }
        node.applyLater((group.name, merge))
    }

    // MARK: - Snapshots

    /// True once the replica has loaded the history.
    var isLoaded: Bool { state.withLock { $0.snapshotCost != nil } }

    /// Returns true if a snapshot is due, and the group has changed since the last one.
    func isSnapshotDue(at index: UInt64) -> Bool {
        let (last, cost) = state.withLock { ($0.snapshot, $0.snapshotCost ?? 0) }
        guard index > last.index else { return false }
        let growth = node.bytesWritten.load(ordering: .relaxed) - last.bytes
        return growth >= policy.logBytes && growth >= node.logBytes(perSnapshotOf: cost) || now() >= last.time
    }

    /// Makes the next snapshot due soon, however short the log is.
    func requestEarlySnapshot() {
        let due = state.withLock { state -> Int64? in
            guard state.pauseEnd < state.snapshot.time else { return nil }
            state.snapshot.time = state.pauseEnd
            return state.pauseEnd
        }
        guard let due else { return }
        // The group may be idle by then.
        Task { [weak self] in
            await sleepUnlessCancelled(for: .nanoseconds(max(0, due - now())))
            self?.session?.wake()
        }
    }

    /// Plans the next snapshot of a history that was loaded, or that has just got one.
    ///
    /// - Parameter cost: The bytes that the next snapshot is expected to write; nil for the size of the last one.
    func planSnapshot(countingLog: Bool, cost: Int? = nil) {
        let history = reader.history
        guard let last = history.snapshots.last else { return }
        // Each start uses up a segment, however little it writes.
        let segments = countingLog ? history.extents.count { $0.end > last.position.index } : 0
        let bytes = node.bytesWritten.load(ordering: .relaxed) - segments * node.store.segmentBytes
        let former = state.withLock { state in
            state.snapshot = (last.position.index, bytes, policy.interval.deadline)
            return exchange(&state.snapshotCost, with: cost ?? last.layerBytes)
        }
        node.replaceSnapshotCost(former, by: cost ?? last.layerBytes)
    }

    enum SnapshotCause: Comparable {
        /// The snapshot is written only if a weighing shows that it frees space.
        case freeingSpace
        case due, requested, requestedWhole
    }

    /// Writes a snapshot beside the replica, and cuts the history behind it. `done` must not block.
    func save(
        _ captured: LoggedState, at position: LogPosition, because cause: SnapshotCause, in session: LogSession,
        after verdict: VerdictID?, then done: @escaping NodeLog.Completion
    ) {
        node.runSnapshot { [self] in
            guard !session.hasEnded else { return }
            func write(then done: @escaping NodeLog.Completion) throws {
                try self.write(captured, at: position, because: cause, in: session, after: verdict, then: done)
            }
            do {
                guard cause == .freeingSpace else { return try write(then: done) }
                try weigh(captured, at: position.index) {
                    try write { _ in }
                    try node.wait(in: session)
                }
                done(nil)
            } catch let error as LockstepError where error.code == .encodingFailed || error.code == .overloaded {
                node.logger.error(
                    "a snapshot has failed, so the log grows",
                    metadata: ["group": "\(group)", "reason": "\(error.message)"])
                // The unfinished file has left the log little room.
                node.diskWatch.wake()
                planSnapshot(countingLog: false)
                done(error)
            }
        }
    }

    private func write(
        _ captured: LoggedState, at position: LogPosition, because cause: SnapshotCause, in session: LogSession,
        after verdict: VerdictID?, then done: @escaping NodeLog.Completion
    ) throws {
        // Taken first: once the signed head has passed the position, the chain must be computed again.
        var former = signer.map { _ in reader }
        let isWhole = cause == .requestedWhole || cause == .freeingSpace
        let base = isWhole ? nil : intactBase(in: session, isRequested: cause == .requested)
        let repairs = isSuspect || verdict != nil && verdict != reader.history.stored.snapshotVerdict
        let space = SnapshotSpace(for: self, mayGiveUp: !repairs)
        let start = now()
        let (file, next) = try captured.write(at: position, to: node.store, after: base, taking: space)
        let pause = max(Self.snapshotPauseMin, Self.snapshotPausePerEncoding * (now() - start))
        if let checkpoint = captured.checkpoint {
            try linkFiles(of: checkpoint, into: file)
            // A weighing starts its own compaction.
            if cause != .freeingSpace { compact(checkpoint.database, isTight: false) }
        }
        state.withLock { $0.pauseEnd = now() + pause }
        let notes = try former.take().flatMap { try signer?.sign(file.snapshot, in: $0) }
        let freesSpace = cause == .freeingSpace || node.diskWatch.pressure > .normal
        let held = node.diskWatch.pressure == .normal ? heldIndex : nil
        let retention = (freesSpace ? retentionWhenFreeing : nil) ?? policy.retention
        let window = node.recoveryWindow
        let add: @Sendable (inout GroupHistory) -> Void = { history in
            history.add(file.snapshot)
            history.add(notes)
            history.keep(retention, and: window, andEntriesAfter: held)
            if let verdict { history.stored.snapshotVerdict = verdict }
        }
        node.apply((group.name, add), in: session) { [self] failure in
            session.snapshotBase.withLock { $0 = next }
            // A delta that was begun before the damage was found repairs nothing.
            if next.layers.count == 1 { state.withLock { $0.firstTrusted = $0.firstTrusted ?? position.index } }
            if !isSuspect { planSnapshot(countingLog: false, cost: next.cost) }
            weighing.withLock {
                $0.bytes = file.snapshot.bytes
                $0.databaseBytes = file.snapshot.databaseFiles.bytes
                $0.replacedBytes = 0
            }
            withExtendedLifetime(space) { done(failure) }
        }
    }

    /// Returns the base for a delta, unless its files are damaged. All kept snapshots may depend on those files, and a delta would
    /// let the log go that could still replace them.
    private func intactBase(in session: LogSession, isRequested: Bool) -> SnapshotBase? {
        guard !isSuspect, var base = session.snapshotBase.withLock({ $0 }) else { return nil }
        do {
            if isRequested || base.isCheckDue { try base.check(in: reader) }
            return base
        } catch {
            noteDamage(error)
            return nil
        }
    }

    /// True from the discovery of damage until the next whole snapshot.
    var isSuspect: Bool { state.withLock { $0.firstTrusted == nil } }

    /// Returns the oldest snapshot of a history that has no known damage after it; nil if there is none.
    func firstTrustedSnapshot(of history: GroupHistory) -> Snapshot? {
        state.withLock(\.firstTrusted).flatMap { index in history.snapshots.first { $0.position.index >= index } }
    }

    /// Returns the index from which a history has entries without known damage; nil if there is no such index.
    package func firstTrustedIndex(of history: GroupHistory) -> UInt64? {
        guard let trusted = state.withLock(\.firstTrusted) else { return nil }
        return history.earlyEntriesStart.map { max($0, trusted) } ?? firstTrustedSnapshot(of: history)?.position.index
    }

    /// Notes damage in the history of a running replica, which then writes a new snapshot.
    package func noteDamage(_ error: LogError) {
        guard !isDamageOfRows(error) else { return stop(because: LockstepError(error)) }
        node.logger.warning(
            "a log is damaged, and gets a new snapshot", metadata: ["group": "\(group)", "reason": "\(error)"])
        state.withLock {
            $0.firstTrusted = nil
            $0.snapshot = (0, 0, 0)
        }
        session?.wake()
    }
}

extension GroupHistory {
    fileprivate mutating func shorten(to intact: GroupHistory, freeBytes: Int?) {
        let files = snapshots.last?.databaseFiles ?? []
        let metadata = metadata
        self = intact
        self.metadata = metadata
        // The other members may turn out to be damaged too. The replacement and its reserve must fit beside these files.
        let hasRoom = freeBytes.map { $0 > 3 * files.bytes } ?? true
        if isDamaged, !files.isEmpty, hasRoom { damagedFiles = files }
    }
}
