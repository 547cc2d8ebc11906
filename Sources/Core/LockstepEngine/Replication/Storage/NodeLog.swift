import DequeModule
import LockstepFabric
import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// The data directory of a running node. One thread writes all that its groups have queued meanwhile, in one batch (group commit).
package final class NodeLog: Sendable {
    package let store: LogStore
    package let configuration: NodeConfiguration
    /// The time for checking a group's files: `joinTimeout`, and a second for each MiB, because a new release decodes each snapshot.
    package let loadTimeout: Duration
    let rules: Rules
    package let logger: Logger
    /// The time at which the directory was locked. Its former process has granted no lease since.
    let lockedAt = now()
    /// Nil unless the cluster has a mirror.
    package let fence: Fence?
    /// The votes that this node records in the directories of ended nodes.
    let proxyVotes = ProxyVotes()
    /// The groups whose next recovery may lose updates. An operator's consent counts for one start only.
    package let acceptedLosses: Mutex<Set<String>>
    /// The groups that are about to be hosted, and whose snapshots this release has already been able to decode.
    package let decodedGroups = Mutex<Set<GroupID>>([])
    package let diskWatch = DiskWatch()
    /// The clock of the node; nil until the node begins to join.
    let clock = Mutex<ClusterClock?>(nil)
    /// The bytes written since the start, with padding.
    package let bytesWritten = Atomic<Int>(0)
    /// The times that batches took to become durable.
    package let writes = DurationHistogram(DurationHistogram.writesName)
    /// The longest time that a batch or a change has lately taken.
    let writeTime = RecentPeak()
    /// The number of loaded groups, and the bytes that their next snapshots are expected to write.
    private let snapshotCosts = Mutex((groups: 0, bytes: 0))
    private let state = Mutex(State())
    /// The last turn of the writing thread that has lasted for `diskTimeout`.
    private let stalledTurn = Atomic<Int>(-1)
    private let sleeper = Sleeper()
    private let closed = PendingReply(onCancel: .waitsOn)

    private static let batchBytesMax = 1 << 20
    private static let snapshotThreadsMax = 4
    /// The time between two checks that all files are still there. Each batch checks the file that it is written to.
    private static let checkInterval = Duration.seconds(1)

    /// The longest time for which a change of ``applyLater(_:)`` waits for other work.
    private static let laterMax = Duration.seconds(1)

    package typealias Completion = @Sendable (_ failure: LockstepError?) -> Void

    private enum Work {
        case append(LogRecord, LogSession)
        case change(LogStore.Change?, LogSession?, Completion)

        var isAppend: Bool { if case .append = self { true } else { false } }

        /// The group within which the work keeps its order; nil if it keeps its order among all work.
        var group: String? {
            switch self {
            case .append(_, let session): session.log.group.name
            case .change(let change, let session, _): change?.group ?? session?.log.group.name
            }
        }
    }

    private struct State {
        var queue: Deque<Work> = []
        var groups: [GroupID: GroupLog] = [:]
        /// The reason why no more work is taken.
        var ending: LockstepError?
        var onFailure: (@Sendable (LockstepError) -> Void)?
        /// Watches the disk; nil until the writing thread has started.
        var watch: Task<Void, any Error>?
        var isAsleep = false
        /// The number of threads that are queueing work which is to share a write.
        var gatherers = 0
        /// The thread whose records do not wake the writing thread yet.
        var deferringThread: UInt?
        /// True while the queue has only changes for which no caller and no member waits.
        var mayWait = false
        var isFillingSpare = false
        /// The snapshots that wait for a thread, at most one of each group, and the number of those threads.
        var snapshots: Deque<@Sendable () throws -> Void> = []
        var snapshotThreads = 0
        var isCompacting = false
        /// The number of times that the thread has taken work.
        var turns = 0
        /// The threads that may still create files. The directory stays locked until all have ended.
        var threads = 0
    }

    private init(_ store: LogStore, _ configuration: NodeConfiguration, _ rules: Rules, _ logger: Logger) {
        let bytes = store.manifest.groups.values.reduce(0) { $0 + ($1.snapshots.first.map($1.bytes(from:)) ?? 0) }
        loadTimeout = configuration.joinTimeout.clamped + .seconds(bytes >> 20)
        self.store = store
        self.configuration = configuration
        self.rules = rules
        self.logger = logger
        fence = configuration.mirror.map { _ in Fence() }
        acceptedLosses = Mutex(Set(store.manifest.groups.filter(\.value.stored.acceptsLoss).keys))
    }

    /// The votes in the directory, as a joining node reports them.
    package var votes: [VoteSummary] { VoteSummary.all(in: store.manifest) }

    /// Locks and reads a node's directory. No thread stays, and nothing is written, until a durable group is hosted.
    package static func open(
        _ disk: any Disk, for configuration: NodeConfiguration, segmentBytes: Int = LogStore.usualSegmentBytes,
        rules: Rules = .all, logger: Logger
    ) async throws -> NodeLog {
        let empty = Manifest(
            owner: LogOwner(cluster: configuration.cluster, node: configuration.name), identity: randomNumber())
        // A process that is ending may have the lock, or a member that leaves a vote here.
        let lockDeadline = Duration.seconds(2).deadline
        while true {
            do {
                let store = try await read(within: configuration.joinTimeout) {
                    let store = try LogStore.open(disk, .create(empty), segmentBytes: segmentBytes)
                    guard store.manifest.isSuperseded != true else { throw LogError.superseded(disk.path) }
                    try (disk as? LocalDisk)?.removeScratchFolders()
                    return store
                }
                return NodeLog(store, configuration, rules, logger)
            } catch let error as LockstepError
                where error.cause as? LogError == .locked(disk.path) && now() < lockDeadline
            {
                try await sleep(for: .milliseconds(10))
            }
        }
    }

    /// Runs blocking work on a thread of its own.
    package static func read<Value: Sendable>(within timeout: Duration, _ body: @escaping @Sendable () throws -> Value)
        async throws -> Value
    {
        let reply = PendingReply(onCancel: .ends)
        return try await reply.value(
            within: timeout,
            or: "The data directory did not answer within \(timeout). Check its disk, or raise `joinTimeout`."
        ) {
            BlockingThread.run(named: "lockstep-disk") {
                do { reply.succeed(try body()) } catch { reply.fail(LockstepError(storage: error)) }
            }
        }
    }

    /// The identity of the directory.
    var identity: UInt64 { store.manifest.identity }

    /// The reason why nothing is written any more; nil until then.
    package var ending: LockstepError? { state.withLock(\.ending) }

    /// A sentence about the present write if that has lasted for `diskTimeout`; otherwise nil.
    package var stall: String? {
        guard state.withLock({ $0.turns }) == stalledTurn.load(ordering: .relaxed) else { return nil }
        return "A write to \"\(store.disk.path)\" has not ended within `diskTimeout` (\(configuration.diskTimeout))."
    }

    /// The logs of the hosted groups.
    package subscript(group: GroupID) -> GroupLog? {
        get { state.withLock { $0.groups[group] } }
        set { state.withLock { if $0.ending == nil { $0.groups[group] = newValue } } }
    }

    var hostedGroups: [GroupLog] { state.withLock { Array($0.groups.values) } }

    // MARK: - Queueing

    /// Starts the writing thread unless it runs.
    package func start() throws(LockstepError) {
        let isFirst = state.withLock { state in
            guard state.watch == nil, state.ending == nil else { return false }
            state.watch = Task { try await watch() }
            return true
        }
        if isFirst {
            for group in acceptedLosses.withLock(\.self) {
                apply((group, { @Sendable in $0.stored.acceptsLoss = false }))
            }
            run(named: "lockstep-log") { try self.write() }
            if store.disk.space != nil { run(named: "lockstep-space") { try self.diskWatch.run(for: self) } }
        }
        if let ending { throw ending }
    }

    /// Queues a record or a mark. The session is told when it is durable.
    func append(_ record: LogRecord, in session: LogSession) { _ = add(.append(record, session)) }

    /// Queues a change after the earlier work of its group. It is dropped if its session has ended by then.
    ///
    /// Without a change and a session, `done` follows the earlier work of all groups.
    func apply(_ change: LogStore.Change?, in session: LogSession? = nil, then done: @escaping Completion = { _ in }) {
        if let ending = add(.change(change, session, done)) { done(ending) }
    }

    /// Queues a change that is written with the next other work, or after a second. It keeps its order like any change.
    func applyLater(_ change: LogStore.Change) {
        let isFirst = state.withLock { state in
            guard state.ending == nil else { return false }
            let wasEmpty = state.queue.isEmpty
            if wasEmpty { state.mayWait = true }
            state.queue.append(.change(change, nil, { _ in }))
            return wasEmpty
        }
        guard isFirst else { return }
        Task { [weak self] in
            await sleepUnlessCancelled(for: NodeLog.laterMax)
            self?.apply(nil)
        }
    }

    /// Blocks until a change and the work that it follows are durable.
    func wait(for change: LogStore.Change? = nil, in session: LogSession? = nil) throws {
        try BlockingThread.wait { done in apply(change, in: session, then: done) }
    }

    /// Lets the work that `body` queues share its writes. No write begins meanwhile, so `body` must not block.
    func gather(_ body: () -> Void) {
        holdWrites()
        body()
        releaseWrites()
    }

    /// Lets no write begin until ``releaseWrites()``.
    package func holdWrites() { state.withLock { $0.gatherers += 1 } }

    package func releaseWrites() { wake { $0.gatherers -= 1 } }

    /// Lets the records of this thread begin no write until ``endDeferring()``. The work of other threads does not wait.
    func beginDeferring() { state.withLock { $0.deferringThread = currentThread() } }

    func endDeferring() { wake { $0.deferringThread = nil } }

    /// Changes the state, and then wakes the writing thread if it has work.
    private func wake(after change: (inout State) -> Void) {
        let mustWake = state.withLock { state in
            change(&state)
            guard !state.queue.isEmpty else { return false }
            return exchange(&state.isAsleep, with: false)
        }
        if mustWake { sleeper.wake() }
    }

    private func add(_ work: Work) -> LockstepError? {
        let (ending, mustWake) = state.withLock { state in
            if state.ending == nil { state.queue.append(work) }
            state.mayWait = false
            let isDeferred = work.isAppend && state.deferringThread == currentThread()
            guard state.gatherers == 0, !isDeferred else { return (state.ending, false) }
            return (state.ending, exchange(&state.isAsleep, with: false))
        }
        if mustWake { sleeper.wake() }
        return ending
    }

    /// Changes the store on the writing thread, after all earlier work. An error ends the node.
    package func write(_ change: @escaping @Sendable (LogStore) throws -> Void, then done: @escaping Completion) {
        apply(nil) { [self] failure in
            if let failure { return done(failure) }
            do {
                try change(store)
                done(nil)
            } catch {
                fail(LockstepError(storage: error))
                done(LockstepError(storage: error))
            }
        }
    }

    // MARK: - Snapshots

    /// Replaces a group's part in the cost of all snapshots; nil stands for a group that is not loaded.
    func replaceSnapshotCost(_ former: Int?, by next: Int?) {
        snapshotCosts.withLock {
            $0.groups += (next == nil ? 0 : 1) - (former == nil ? 0 : 1)
            $0.bytes += (next ?? 0) - (former ?? 0)
        }
    }

    /// Returns the growth of the log that pays for a group's next snapshot: the cost of all groups' snapshots. A small group need not
    /// wait that long, only until the log would pay for as many snapshots like its own.
    func logBytes(perSnapshotOf cost: Int) -> Int { snapshotCosts.withLock { min($0.bytes, $0.groups * cost) } }

    /// Writes a snapshot on one of a few threads. Snapshots free parts of segments, so a compaction follows the last of them.
    func runSnapshot(_ body: @escaping @Sendable () throws -> Void) {
        let needsThread = state.withLock { state in
            state.snapshots.append(body)
            guard state.snapshotThreads < Self.snapshotThreadsMax else { return false }
            state.snapshotThreads += 1
            return true
        }
        guard needsThread else { return }
        run(named: "lockstep-state") { [self] in
            while let snapshot = takeSnapshot() { try snapshot() }
            try wait()
            try compact()
        }
    }

    private func takeSnapshot() -> (@Sendable () throws -> Void)? {
        state.withLock { state in
            if state.snapshots.isEmpty || state.ending != nil { state.snapshotThreads -= 1 }
            return state.ending == nil ? state.snapshots.popFirst() : nil
        }
    }

    private func compact() throws {
        guard state.withLock({ $0.snapshotThreads == 0 && !exchange(&$0.isCompacting, with: true) }) else { return }
        defer { state.withLock { $0.isCompacting = false } }
        guard case let changes = try store.compact(), !changes.isEmpty else { return }
        try BlockingThread.wait { done in
            // A change would create a group anew that was deleted meanwhile.
            write({ store in try store.apply(changes.filter { store.manifest.groups[$0.group] != nil }) }, then: done)
        }
    }

    // MARK: - Threads

    /// Runs work that creates files on a thread of its own. An error ends the node.
    func run(named name: String, _ body: @escaping @Sendable () throws -> Void) {
        do {
            try BlockingThread.start(named: name) { [self] in
                do { try keepingLocked(body) } catch { fail(LockstepError(storage: error)) }
            }
        } catch {
            fail(LockstepError(.unsupportedHost, error.description, cause: error))
        }
    }

    /// Keeps the directory locked while `body` runs. Throws if the log has ended.
    func keepingLocked(_ body: () throws -> Void) throws {
        try state.withLock { state in
            if let ending = state.ending { throw ending }
            state.threads += 1
        }
        defer {
            state.withLock { state in
                state.threads -= 1
                unlockIfDone(state)
            }
        }
        try body()
    }

    private func unlockIfDone(_ state: borrowing State) {
        guard state.ending != nil, state.threads == 0 else { return }
        store.close()
        closed.succeed(())
    }

    private func write() throws {
        var checkAt = Self.checkInterval.deadline
        while case let wakes = sleeper.wakes, let work = takeWork() {
            if now() >= checkAt {
                try store.checkFiles()
                checkAt = Self.checkInterval.deadline
            }
            switch work.first {
            case nil: sleeper.sleep(since: wakes)
            case .append: try timing { try append(work) }
            case .change: try timing { try apply(work) }
            }
        }
    }

    private func timing(_ write: () throws -> Void) rethrows {
        let start = now()
        try write()
        let end = now()
        writeTime.note(end - start, endingAt: end)
    }

    /// Takes the next records, or the next changes; nil when the log has ended.
    private func takeWork() -> [Work]? {
        state.withLock { state in
            let isDue = state.gatherers == 0 && !state.mayWait
            let work: [Work] = isDue ? Self.takeBatch(from: &state.queue) : []
            state.turns += 1
            state.isAsleep = work.isEmpty
            return state.ending == nil ? work : nil
        }
    }

    /// Takes the first work of a queue, and the later work of the same kind that overtakes no work of its own group.
    ///
    /// Groups that catch up or vote queue records and changes in turn. In the order of the queue, each would need its own write.
    private static func takeBatch(from queue: inout Deque<Work>) -> [Work] {
        let takesAppends = queue.first?.isAppend == true
        var batch: [Work] = []
        var bytes = 0
        var overtaken: [Work] = []
        var overtakenGroups: Set<String> = []
        while bytes < batchBytesMax, let work = queue.popFirst() {
            let keepsOrder = overtaken.isEmpty || work.group.map { !overtakenGroups.contains($0) } == true
            if work.isAppend == takesAppends, keepsOrder {
                if case .append(let record, _) = work { bytes += record.bytes.count }
                batch.append(work)
                continue
            }
            overtaken.append(work)
            guard let group = work.group else { break }
            overtakenGroups.insert(group)
        }
        queue.prepend(contentsOf: overtaken)
        return batch
    }

    private func append(_ work: [Work]) throws {
        var records: [(group: String, record: LogRecord)] = []
        var ends: [(session: LogSession, index: UInt64?, mark: UInt64?)] = []
        var places: [ObjectIdentifier: Int] = [:]
        for case .append(let record, let session) in work where !session.hasEnded {
            let group = session.log.group.name
            let place = places[ObjectIdentifier(session)] ?? ends.count
            if place == ends.count {
                // The latest mark stands for all that were queued.
                let mark = session.nextMark
                if let mark { records.append((group, mark)) }
                places[ObjectIdentifier(session)] = place
                ends.append((session, nil, mark?.end.index))
            }
            guard !record.isMark else { continue }
            records.append((group, record))
            ends[place].index = record.end.index
        }
        guard !records.isEmpty else { return }
        let start = now()
        try store.append(records)
        for (session, index, mark) in ends { session.noteDurable(upTo: index, mark: mark) }
        writes.record(since: start)
        bytesWritten.add(
            max(store.disk.blockBytes, records.reduce(0) { $0 + $1.record.bytes.count }), ordering: .relaxed)
        diskWatch.note(bytesWritten: bytesWritten.load(ordering: .relaxed))
        guard store.needsSpare, store.hasRoomForSpare, !state.withLock({ exchange(&$0.isFillingSpare, with: true) })
        else { return }
        run(named: "lockstep-disk") { [self] in
            try store.makeSpare()
            state.withLock { $0.isFillingSpare = false }
        }
    }

    private func apply(_ work: [Work]) throws {
        var changes: [LogStore.Change] = []
        for case .change(let change?, let session, _) in work where session?.hasEnded != true { changes.append(change) }
        var failure: LockstepError?
        do { if !changes.isEmpty { try store.apply(changes) } } catch { failure = LockstepError(error) }
        if let failure { fail(failure) }
        for case .change(_, _, let done) in work { done(failure) }
    }

    /// Finds a write that hangs, and idle groups whose snapshot is due. It counts checks and not time, so a pause of
    /// the whole process is not blamed on the disk.
    private func watch() async throws {
        var lastTurn = 0
        var looks = 0
        while true {
            try await sleep(for: configuration.diskTimeout / 4)
            let (turn, isAsleep, groups) = state.withLock { ($0.turns, $0.isAsleep, $0.groups) }
            let sessions = groups.sorted { $0.key.name < $1.key.name }.compactMap(\.value.session)
            for session in sessions where session.log.isSnapshotDue(at: session.persisted) { session.wake() }
            // Other threads write and load a snapshot. If their disk hangs, this empty change hangs too, and is noticed.
            if isAsleep, sessions.contains(where: \.isBehind) {
                write({ store in try store.change { _ in } }, then: { _ in })
            }
            store.forgetIdleReads()
            // An idle writer checks its files too.
            if isAsleep, store.disk.isExposed { sleeper.wake() }
            looks = turn == lastTurn && !isAsleep ? looks + 1 : 0
            lastTurn = turn
            if looks >= 4 { stalledTurn.store(turn, ordering: .relaxed) }
            let isAwaited =
                sessions.contains(where: \.isBehind) || groups.values.contains { $0.owesVote.load(ordering: .relaxed) }
            guard looks >= 4, isAwaited else { continue }
            fail(
                LockstepError(
                    .storageFailed,
                    """
                    A write to "\(store.disk.path)" has not ended within `diskTimeout` (\(configuration.diskTimeout)), while the disks of \
                    other members answer. Check the disk, and start the node again.
                    """))
        }
    }

    // MARK: - The end

    /// Sets the closure that takes the node out of its cluster.
    package func onFailure(_ body: @escaping @Sendable (LockstepError) -> Void) {
        state.withLock { $0.onFailure = body }
    }

    /// Writes nothing more, and lets the node leave: the contents of a file are unknown after a failed write.
    package func fail(_ error: LockstepError) { end(because: error)?(error) }

    /// Takes no more work. Returns the closure of ``onFailure(_:)`` the first time.
    @discardableResult
    package func end(because error: LockstepError) -> (@Sendable (LockstepError) -> Void)? {
        let former = state.withLock { state in
            let former = state
            state.ending = state.ending ?? error
            state.queue = []
            state.groups = [:]
            state.onFailure = nil
            state.snapshots = []
            unlockIfDone(state)
            return former
        }
        former.watch?.cancel()
        diskWatch.wake()
        sleeper.wake()
        for group in former.groups.values { group.endSession() }
        for case .change(_, _, let done) in former.queue { done(error) }
        return former.onFailure
    }

    /// The error for a log that has ended, and that still locks its directory because a write hangs; otherwise nil.
    package var hangingWrite: LockstepError? {
        guard ending != nil, !closed.isAnswered else { return nil }
        return LockstepError(
            .storageFailed,
            "A write to \"\(store.disk.path)\" hangs. Check the disk; the node joins again when the write has ended.")
    }

    /// Writes the queued work and unlocks the directory, unless the disk hangs.
    package func close() async {
        for log in state.withLock(\.groups).values where log.signer != nil {
            // A task of its own, since a node often leaves because its task was cancelled.
            await Task { await log.sign(within: configuration.diskTimeout) }.value
        }
        // After a timeout, the work that is still queued fails. No caller was told that it is durable.
        try? await closed.value(as: Void.self, within: configuration.diskTimeout, or: "") {
            if state.withLock(\.watch) == nil {
                end(because: .hasLeft)
            } else {
                apply(nil) { _ in self.end(because: .hasLeft) }
            }
        }
        end(because: .hasLeft)
    }
}
