import LockstepLog
import Logging
import Synchronization

// A durable replica always gets its state from its own disk. A member that comes back first brings that disk up to date.
extension DurableReplica {
    /// Loads the log that this member has offered in a recovery. New entries are logged meanwhile.
    func loadOwnLog(skipping skipped: Set<LogEntryID>) {
        let reader = log.sharingReader
        let loader = beginSession()
        open = LogRecord(after: reader.history.end)
        comparison = reader.history.stored.comparison
        log.dropReceivedFiles()
        let changesSkips = skipped != reader.history.stored.skipped
        if changesSkips || log.build != reader.history.stored.build {
            // Queued before the first entry of the term.
            log.node.apply((log.group.name, { [log] in log.adopt(&$0, skipping: skipped) }), in: loader.session)
        }
        log.node.run(named: "lockstep-load") {
            do {
                // A crash in the replay replaces the note of the last crash, so the skip of that crash must be stored by then.
                if changesSkips { try loader.session.wait() }
                try loader.load(reader, skipping: skipped, executed: [])
            } catch {
                if !loader.session.hasEnded { throw error }
            }
        }
    }

    package var continuedSession: LogSession? {
        session?.awaitsEntries.load(ordering: .relaxed) == true ? session : nil
    }

    package func restore(
        from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        guard case .incoming(let incoming) = snapshot.state else {
            preconditionFailure("a log must come from another member")
        }
        let loadedEnd = continuedSession.map { _ in applied }
        let loader = continuedSession.map { Loader(replica: self, session: $0, poller: queue.poller) } ?? beginSession()
        loader.session.awaitsEntries.store(false, ordering: .relaxed)
        loader.session.isBehind = true
        comparison = snapshot.callCheck == nil ? nil : .bypassed
        log.node.run(named: "lockstep-load") { [log] in
            let result = Result {
                try loader.session.receive(incoming, after: loadedEnd, snapshot.callCheck, decode: loader.decode)
                try loader.session.wait {
                    $0.isDamaged = false
                    $0.receivedFiles = nil
                    $0.damagedFiles = nil
                }
                let reader = log.sharingReader
                try loader.onPoller { replica, done in
                    replica.open = LogRecord(after: reader.history.end)
                    replica.sharedAfter = reader.history.end.version
                    replica.ordered = snapshot.executed
                    done(nil)
                }
                if let loadedEnd {
                    return try loader.runEntries(of: reader, after: loadedEnd, executed: snapshot.executed)
                }
                try loader.load(reader, skipping: reader.history.stored.skipped, executed: snapshot.executed)
            }
            if case .failure(let error as LogError) = result { throw error }
            done(result)
        }
    }

    private func beginSession() -> Loader {
        unload()
        let session = log.beginSession { [queue] in queue.mark() }
        self.session = session
        return Loader(replica: self, session: session, poller: queue.poller)
    }

    package func takeSnapshot(_ body: @escaping @Sendable (Result<ReplicaSnapshot, any Error>) -> Void) {
        // A replica that is not live cannot take a snapshot, and may need the receiver as a holder to become live.
        let awaitsSnapshot = isLive && owesSnapshot
        guard let session, !awaitsSnapshot else { return body(.failure(StateInterruption.isNotReady)) }
        flush()
        let state = ReplicaSnapshot.State.logged {
            [log, isLive, requiredVerdict, sharedAfter, end = open.end] request, open in
            // The session has ended, or the disk has failed and ends the node. The receiver asks another member.
            guard (try? session.wait()) != nil else { throw StateInterruption.isNotReady }
            do {
                try log.send(upTo: end, for: request, requiring: requiredVerdict, sharedAfter: sharedAfter, to: open)
            } catch let error as LogError {
                // Only a live replica can replace its last snapshot. The next start offers the log as damaged.
                if log.isSuspect, !isLive { log.node.fail(LockstepError(error)) }
                log.noteDamage(error)
                throw StateInterruption.isNotReady
            }
        }
        body(.success(ReplicaSnapshot(updates: 0, executed: ordered, state: state)))
    }

    // MARK: - Snapshots

    package func requestSnapshot(_ reply: PendingReply, whole: Bool) {
        snapshotRequests.append(reply)
        nextSnapshot = max(nextSnapshot, whole ? .requestedWhole : .requested)
        snapshotIfDue()
    }

    /// True if a replay of the log after the last snapshot could run the update that made the replicas differ.
    var owesSnapshot: Bool { requiredVerdict != nil && snapshotVerdict != requiredVerdict }

    package func retire(then done: @escaping @Sendable () -> Void) {
        guard session != nil, isLoaded, !isFenced else { return done() }
        runAhead()
        guard applied.version > log.reader.history.snapshotVersion else { return done() }
        isRetiring = true
        let reply = PendingReply()
        reply.whenAnswered(done)
        requestSnapshot(reply, whole: false)
    }

    /// Begins a snapshot if one is due or asked for, and none is being written.
    func snapshotIfDue() {
        guard let session, isLoaded, snapshotInProgress == nil else { return }
        let wanted = log.wantedVersion.load(ordering: .relaxed)
        // The held entries cannot be committed without the member that waits for this snapshot.
        if wanted > applied.version, lacksHolders { runAhead() }
        let isWanted = wanted > 0 && wanted <= applied.version && session.loadProgress.withLock { $0 == nil }
        guard isLive || isWanted || isRetiring else { return }
        let isDue = isWanted || !snapshotRequests.isEmpty || owesSnapshot || log.isSnapshotDue(at: applied.index)
        guard isDue || log.wantsWeighing.load(ordering: .relaxed) else { return }
        snapshotInProgress = exchange(&snapshotRequests, with: [])
        let cause = isDue ? exchange(&nextSnapshot, with: .due) : .freeingSpace
        // Touched only on the poller.
        nonisolated(unsafe) let replica = self
        runner.command { [log, applied, verdict = requiredVerdict, poller = queue.poller] runner in
            guard let runner, !session.hasEnded else { return }
            log.save(runner.log.captureLogged(), at: applied, because: cause, in: session, after: verdict) { failure in
                poller.run { _ in
                    guard !session.hasEnded else { return }
                    // Also after a failure, which is logged: another attempt would fail too.
                    replica.snapshotVerdict = verdict
                    if isWanted {
                        _ = log.wantedVersion.compareExchange(expected: wanted, desired: 0, ordering: .relaxed)
                    }
                    for reply in replica.snapshotInProgress.take() ?? [] {
                        if let failure { reply.fail(failure) } else { reply.succeed(applied.version) }
                    }
                    replica.snapshotIfDue()
                }
            }
        }
    }
}

/// Gives a thread that reads or writes files access to the replica of one session.
private struct Loader: Sendable {
    /// Touched only on the poller.
    nonisolated(unsafe) let replica: DurableReplica
    let session: LogSession
    let poller: Poller

    typealias Done = @Sendable ((any Error)?) -> Void

    /// Blocks until work that begins on the poller has ended.
    func onPoller(_ body: @escaping @Sendable (DurableReplica, _ done: @escaping Done) -> Void) throws {
        let wait = BlockingThread.begin { done in
            let isRunning = poller.run { _ in
                session.hasEnded ? done(StateInterruption.isNotWanted) : body(replica, done)
            }
            if !isRunning { done(StateInterruption.hasEnded) }
        }
        try wait()
    }

    /// Blocks until a closure has run on the actor's thread, with the part of the replica that runs the log.
    private func onRunner<Value: Sendable>(_ body: @escaping @Sendable (any LogRunner) throws -> Value) throws
        -> Value
    {
        let reply = PendingReply()
        try onPoller { replica, done in
            replica.runner.command { runner in
                guard let runner else { return done(StateInterruption.hasEnded) }
                do { reply.succeed(try body(runner.log)) } catch { reply.fail(error) }
                done(nil)
            }
        }
        return try reply.outcome()
    }

    /// Reads a snapshot into an instance that is dropped.
    func decode(_ state: LoggedState) throws {
        let read = try onRunner { try $0.beginReplay(from: state) }
        _ = try read()
    }

    /// Runs each record while it reads the next.
    private func replay(_ reader: HistoryReader, from index: UInt64, _ progress: LoadProgress) throws {
        let bytesPerEntry =
            Double(reader.history.logBytes(after: index)) / Double(max(reader.history.end.index - index, 1))
        var waitForLast: () throws -> Void = {}
        try reader.forEachJoinedRecord(from: index) { record in
            try waitForLast()
            progress.add(Int(bytesPerEntry * Double(record.end.index - record.start.index)))
            session.noteRoundWork(bytes: record.bytes.count)
            waitForLast = BlockingThread.begin { replay(record, then: $0) }
        }
        try waitForLast()
    }

    /// Runs a record. If the actor runs on the poller, each turn of the poller runs one slice of the record.
    private func replay(_ record: LogRecord, then done: @escaping Done) {
        let isRunning = poller.run { loop in
            guard !session.hasEnded else { return done(StateInterruption.isNotWanted) }
            guard let runner = replica.inlineRunner else {
                return replica.runner.command { runner in
                    runner?.log.run(record, [], within: nil)
                    done(runner == nil ? StateInterruption.hasEnded : nil)
                }
            }
            guard loop.replaySlice?.isOver != true else { return replay(record, then: done) }
            loop.replaySlice = loop.replaySlice ?? ReplaySlice()
            poller.progress.beginReplay()
            let last = runner.log.run(record, [], within: loop.replaySlice)
            poller.progress.endGroup()
            guard last < record.end.index else { return done(nil) }
            replay(record.split { $1.index <= last }.tail, then: done)
        }
        if !isRunning { done(StateInterruption.hasEnded) }
    }

    /// Brings a loaded replica to the end of its log.
    func runEntries(of reader: HistoryReader, after start: LogPosition, executed: [UInt64]) throws {
        let progress = beginProgress(of: reader.history.logBytes(after: start.index))
        defer { session.loadProgress.withLock { $0 = nil } }
        try replay(reader, from: start.index, progress)
        try noteLoaded(reader.history, executed: executed)
    }

    private func beginProgress(of bytes: Int) -> LoadProgress {
        let progress = LoadProgress(of: bytes) { [session] in session.hasEnded }
        session.loadProgress.withLock { $0 = progress }
        return progress
    }

    private func noteLoaded(_ history: GroupHistory, executed: [UInt64]) throws {
        try onPoller { [verdict = history.stored.snapshotVerdict] replica, done in
            replica.snapshotVerdict = verdict
            replica.applied = history.end
            replica.stage = .loaded(executed: executed)
            session.wake()
            done(nil)
        }
    }

    /// Restores the last snapshot, and runs the entries after it.
    func load(_ reader: HistoryReader, skipping skipped: Set<LogEntryID>, executed: [UInt64]) throws {
        let log = session.log
        let end = reader.history.end
        let began = now()
        guard let snapshot = reader.history.snapshots.last else {
            throw LogError.damaged(
                log.node.store.disk.path, "no snapshot of \"\(log.group)\" can be read. Restore a backup")
        }
        session.notePersisted(end.index)
        let progress = beginProgress(of: reader.history.bytes(from: snapshot))
        defer { session.loadProgress.withLock { $0 = nil } }
        var state = try LoggedState(snapshot, in: reader, progress: progress)
        state.databaseSite?.serve(session)
        let decode = try onRunner { [state] in try $0.beginReplay(from: state) }
        do {
            let adopt = try decode()
            try onRunner { runner in
                adopt()
                runner.skippedEntries = skipped
            }
        } catch StateInterruption.cannotBeGiven(let reason) {
            guard !session.hasEnded else { throw StateInterruption.isNotWanted }
            // No other member has interrupted this, so asking one again would not help.
            throw LogError.damaged(
                "\(log.node.store.disk.path)/\(snapshot.top.file)",
                "it has changed since the start. \(reason) Start again")
        }
        try replay(reader, from: snapshot.position.index, progress)
        log.forgetCrash()
        // Only a skip that a snapshot covers can make room for a further skip.
        if skipped.contains(where: { $0.index > snapshot.position.index }) {
            log.requestSnapshot(ofVersion: end.version)
        }
        if reader.history.needsScrub == true { try session.wait { $0.needsScrub = nil } }
        log.planSnapshot(countingLog: true)
        try noteLoaded(reader.history, executed: executed)
        guard end.index > 0 else {
            return log.node.logger.info("a durable group begins empty", metadata: ["group": "\(log.group)"])
        }
        log.node.logger.info(
            "a durable group is loaded",
            metadata: [
                "group": "\(log.group)", "version": "\(end.version)",
                "replayed": "\(end.index - snapshot.position.index)",
                "microseconds": "\((now() - began) / 1000)",
            ])
    }
}
