import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// The state transfer of a durable group, from disk to disk: the entries that the receiver lacks. If the sender no longer has all of
/// them, or if they are too many, the receiver begins anew with the snapshots that its retention asks for, and the entries between them.
private enum LogTransfer: Codable {
    /// A snapshot, which shares its first layers with the snapshot before it. Its other layers follow.
    case snapshot(LogPosition, sharedLayers: Int, isLast: Bool)
    /// A database file, whose pieces follow as frames. These files come before the layers.
    case databaseFile(name: String, identity: UInt64)
    /// A database file that the snapshot before has too.
    case sharedDatabaseFile(name: String)
    /// A database file that the receiver has from an earlier transfer.
    case receivedDatabaseFile(identity: UInt64)
    /// A layer, whose frames follow.
    case layer
    case frame(bytes: Int)
    case record(start: LogPosition, end: LogPosition, bytes: Int)
    case end(LogPosition)

    /// The position from which this part and the later parts have only entries; nil if this part is of a snapshot.
    var startOfEntries: LogPosition? {
        switch self {
        case .record(let start, _, _), .end(let start): start
        default: nil
        }
    }
}

/// The beginning of a transfer.
private struct LogSender: Codable {
    let build: UInt64
    let skipped: Set<LogEntryID>
    let outline: LogOutline
    /// The verdict that the sender's snapshots agree with.
    let verdict: VerdictID?
    /// The identities of the receiver's files that this transfer leaves out.
    let reusedFiles: Set<UInt64>?
    let formerReleases: [StoredGroup.FormerRelease]?
    /// The sender's release, if the receiver runs another release.
    let release: StoredGroup.FormerRelease?
    let formerDeletionTime: Int64?
    /// The version up to which the receiver must not run the updates of the sender's log.
    let lastForeignVersion: UInt64

    /// Marks a history as continuing the sender's history.
    func pass(to history: inout GroupHistory, of log: GroupLog, mixesBuilds: Bool) {
        history.stored.comparison = mixesBuilds ? .bypassed : nil
        log.adopt(&history, skipping: skipped)
        if let formerDeletionTime { history.stored.formerDeletionTime = formerDeletionTime }
        // Only the sender knows which releases have written the entries that the receiver has missed.
        if let release {
            history.stored.succeed(release, after: formerReleases ?? [])
        } else if build == log.build, let formerReleases {
            history.stored.formerReleases = formerReleases
        }
    }
}

extension GroupLog {
    /// The time within which a member is expected to load a transferred state, and to ask for the later entries.
    private static let loadTimeMax = Duration.seconds(1800)

    /// Returns the part of a request for the state that tells which entries this node has.
    func request(acceptingLess: Bool) -> LogRequest {
        let history = reader.history
        let isLoaded = session?.awaitsEntries.load(ordering: .relaxed)
        // A node that has just started may have no sample yet.
        let budget = node.diskWatch.budget ?? node.measureDisk()
        return LogRequest(
            outline: history.outline, firstSnapshot: history.snapshots.first?.position.index ?? .max,
            skips: history.skips, lastSnapshot: history.snapshots.last?.position ?? LogPosition(),
            lastForeignVersion: isLoaded == true
                ? history.lastVersion(foreignTo: build) : firstContinuableVersion(of: history),
            crash: poison.map { LogRequest.Crash(entry: $0.entry, version: $0.version) },
            retention: policy.retention,
            acceptsLess: acceptingLess,
            snapshotVerdict: history.stored.snapshotVerdict, freeBytes: budget?.headroom,
            keptBytes: budget?.history,
            isLoaded: isLoaded,
            keepsKeysInMemory: keepsKeysInMemory.load(ordering: .relaxed),
            receivedFiles: ReceivedFiles.identities(in: history).subtracting(unusableFiles.withLock { $0 }),
            build: build)
    }

    /// Throws if catching up with another log would cut marked entries, which may have been answered.
    fileprivate func checkMarks(against other: LogOutline) throws(LockstepError) {
        let history = reader.history
        guard node.rules.contains(.keepMarked), other.lacksAny(ofFirst: history.marked, of: history.outline) else {
            return
        }
        let path = node.store.disk.path
        throw LockstepError(
            .incompatible,
            """
            This node cannot host "\(group)": "\(path)" has updates that the other members lack, and that may have been answered. Its log \
            ends with version \(history.end.version), and is kept. The others have gone on from an old copy of a data directory, from a \
            damaged log, or with `--accept-loss`. Save the updates with `lockstep log export \(path)`. Then move the directory away and start \
            this node with an empty one; or, to return to this history, restore all nodes from a backup of this directory.
            """)
    }

    /// Sends another member the history up to a position that is durable here. It blocks.
    ///
    /// - Parameters:
    ///   - verdict: The mark without which the receiver's own snapshots may be wrong.
    ///   - sharedAfter: The version after which all builds of the present replicas run the updates side by side.
    func send(
        upTo end: LogPosition, for request: LogRequest, requiring verdict: VerdictID?, sharedAfter: UInt64,
        to open: (_ bytes: Int) throws -> OutgoingState
    ) throws {
        holdEntries(after: end.index)
        defer { releaseEntries(after: Self.loadTimeMax) }
        let reader = sharingReader
        let history = reader.history
        guard let last = history.snapshots.last(where: { $0.position.index <= end.index }) else {
            throw StateInterruption.isNotReady
        }
        let first = firstTrustedSnapshot(of: history) ?? last
        let firstIndex = firstTrustedIndex(of: history) ?? last.position.index
        let common =
            node.rules.contains(.voidBeyondTrim)
            ? history.outline.commonPrefix(with: request.outline) : request.outline.end.index
        let skips = history.skips
        let foreign = max(history.lastVersion(foreignTo: build), BuildID.differ(build, request.build) ? sharedAfter : 0)
        let barred = request.lastBarredVersion(ofFirst: common, skipping: skips.entries)
        let needsSnapshot =
            !request.skips.agrees(with: skips.entries)
            || !request.canContinue(from: common, barred: barred, foreign: foreign)
        let mayBeWrong = verdict != nil && request.snapshotVerdict != verdict
        // A fast log outgrows the last sample of the disk.
        let budget = node.measureDisk()
        // The receiver's other groups need their share of its disk, and each received byte adds a byte to its reserve.
        let mayFillDisk = request.freeBytes.map { $0 < 2 * (budget?.history ?? 0) } ?? false
        let retention = (mayFillDisk ? request.retention.whenFreeingSpace : nil) ?? request.retention
        let bytesWithWindows = budget.map { $0.history + $0.reserve } ?? 0
        let hasRoomForWindows =
            request.freeBytes.map {
                $0 + (request.keptBytes ?? 0) > bytesWithWindows && $0 > history.bytes(from: first)
            } ?? true
        let window = hasRoomForWindows ? node.recoveryWindow : nil
        let oldest = max(first.position, (history.oldestSnapshot(in: retention, or: window) ?? last).position)
        let snapshots = history.snapshots.filter { (min(oldest, last.position)...last.position).contains($0.position) }
        // More entries than the receiver's retention asks for might not fit on its disk.
        let takesAllEntries = request.isLoaded == true && !mayFillDisk
        let isEnough =
            !needsSnapshot && !mayBeWrong && common > 0 && common >= max(request.firstSnapshot, firstIndex)
            && (takesAllEntries || history.logBytes(after: common) <= history.bytes(from: snapshots[0]))
        let leastVersion = min(max(foreign, barred), end.version)
        guard isEnough || last.position.version >= leastVersion else {
            requestSnapshot(ofVersion: leastVersion)
            throw StateInterruption.isNotReady
        }
        guard isEnough || request.acceptsLess || !history.lacksPast(before: first, for: request.retention) else {
            throw StateInterruption.isNotReady
        }
        guard isEnough || request.keepsKeysInMemory != true || last.databaseFiles.isEmpty else {
            throw LockstepError(
                .incompatible,
                "The source has its keys on disk, and this node keeps them in memory. Set `keyedStorage` to `.disk`, or give `lockstep store` the option --on-disk."
            )
        }
        let start = isEnough ? min(common, end.index) : last.position.index
        let reused = Set(snapshots.flatMap(\.databaseFiles)).filter {
            $0.isAmong(request.receivedFiles)
        }
        let weight = isEnough ? history.logBytes(after: start) : history.bytes(from: snapshots[0]) - reused.bytes
        let stored = history.stored
        let release = request.build == build ? nil : stored.release(endingAt: end.index, time: node.presentTime)
        var chunks = try StateChunkWriter(to: open(weight), weight: weight)
        try chunks.write {
            try $0.write(
                LogSender(
                    build: build, skipped: skips.entries, outline: history.outline, verdict: verdict,
                    reusedFiles: Set(reused.map(\.identity)), formerReleases: stored.formerReleases,
                    release: release, formerDeletionTime: stored.formerDeletionTime,
                    lastForeignVersion: leastVersion))
        }
        for (former, snapshot) in zip([nil] + snapshots, snapshots) where !isEnough {
            if let former { try chunks.write(reader, from: former.position.index, to: snapshot.position.index) }
            let shared = zip(former?.layers ?? [], snapshot.layers).count(where: ==)
            try chunks.write(.snapshot(snapshot.position, sharedLayers: shared, isLast: snapshot == last))
            try chunks.write(
                snapshot.databaseFiles, after: Set(former?.databaseFiles ?? []), reusing: reused, in: reader)
            for layer in snapshot.layers.dropFirst(shared) {
                try chunks.write(.layer)
                var frames = try reader.open(layer)
                while let frame = try frames.next() { try chunks.write(.frame(bytes: frame.count), frame) }
            }
        }
        try chunks.write(reader, from: start, to: end.index)
        try chunks.write(.end(end))
        try chunks.finish()
    }
}

extension LogRequest {
    /// Returns the version up to which the member must not run its own entries: another build has run them, or one has crashed it.
    ///
    /// - Parameter common: The number of entries that the member shares with the group. Its further entries are void.
    fileprivate func lastBarredVersion(ofFirst common: UInt64, skipping skipped: Set<LogEntryID>) -> UInt64 {
        guard let crash, crash.entry.index <= common, !skipped.covers(crash.entry) else { return lastForeignVersion }
        return max(lastForeignVersion, crash.version)
    }

    /// Returns true if the member may load its own snapshot, and run all entries after that snapshot.
    ///
    /// - Parameter foreign: The version up to which the member must not run the entries of the sender.
    fileprivate func canContinue(from common: UInt64, barred: UInt64, foreign: UInt64) -> Bool {
        let snapshotVersion = lastSnapshot.index <= common ? lastSnapshot.version : 0
        let commonVersion = outline.end.index == common ? outline.end.version : snapshotVersion
        return snapshotVersion >= barred && commonVersion >= foreign
    }
}

extension LogSession {
    /// Writes the history that another member sends into this log. It blocks.
    ///
    /// - Parameters:
    ///   - loadedEnd: The position that a loaded replica has reached, after which only entries may follow; nil for any transfer.
    ///   - check: The check of the other members' calls; nil if all replicas run one build.
    ///   - decode: Reads a snapshot into an instance that is dropped.
    func receive(
        _ incoming: IncomingState, after loadedEnd: LogPosition?, _ check: CallCheck?,
        decode: (LoggedState) throws -> Void
    ) throws {
        var chunks = StateChunkReader(incoming)
        defer { chunks.finish() }
        let sender: LogSender = try chunks.read { try $0.read() }
        try log.checkMarks(against: sender.outline)
        var part: LogTransfer = try chunks.read { try $0.read() }
        if let loadedEnd, part.startOfEntries != loadedEnd || sender.skipped != log.reader.history.stored.skipped {
            // The next transfer loads the replica anew.
            throw StateInterruption.isNotReady
        }
        let startTime = now()
        var snapshotBytes = 0
        switch part {
        case .snapshot:
            snapshotBytes = try beginAnew(with: &part, from: sender, mixesBuilds: check != nil, &chunks) { reader in
                guard let check, let last = reader.history.snapshots.last else { return }
                let progress = LoadProgress(of: last.bytes) { self.hasEnded }
                var state = try LoggedState(last, in: reader, progress: progress)
                state.callCheck = check
                try decode(state)
            }
        case .record(let position, _, _), .end(let position):
            // Signed entries become void only if an operator has accepted their loss.
            let signed = log.reader.history.signedHead?.position.index ?? 0
            let notes = try log.signer?.sign(upTo: min(signed, position.index), in: log.reader)
            try wait { [log] history in
                if position.index <= history.end.index, position != history.end { history.truncate(to: position) }
                history.add(notes)
                sender.pass(to: &history, of: log, mixesBuilds: check != nil)
            }
        case .databaseFile, .sharedDatabaseFile, .receivedDatabaseFile, .layer, .frame: break
        }
        let start = log.reader.history.end
        let calls = check ?? CallCheck(log.schema, after: [log.formerSchema].compactMap(\.self))
        var release =
            log.isNewRelease || sender.build != log.build
            ? ReleaseCheck(calls, of: log.group, against: log.reader.history.stored) : nil
        try release?.begin(after: log.sharingReader)
        var end = start
        var queued = 0
        while case .record(end, let next, let count) = part {
            let record = LogRecord(start: end, end: next, bytes: try chunks.readBytes(count))
            try release?.check(received: record)
            append(record)
            noteRoundWork(bytes: count)
            if (queued + count) >> 22 > queued >> 22 { try wait() }
            part = try chunks.read { try $0.read() }
            end = next
            queued += count
        }
        guard case .end(end) = part else { throw Self.outOfPlace }
        // An operator who has replaced a disk wants to know where the time goes. A few entries are no news.
        log.node.logger.log(
            level: snapshotBytes > 0 ? .notice : .info, "a log has caught up",
            metadata: [
                "group": "\(log.group)", "entries": "\(end.index - start.index)", "snapshot-bytes": "\(snapshotBytes)",
                "files": "\(Set(log.reader.history.files).count)", "milliseconds": "\((now() - startTime) / 1_000_000)",
            ])
    }

    /// Replaces the history by the snapshots that come next and the entries between them, and returns their size. The history changes
    /// in one step, since this release may be unable to run the entries before the last snapshot.
    ///
    /// - Parameter check: Throws if this release cannot go on from the new history. The former history stays then.
    private func beginAnew(
        with part: inout LogTransfer, from sender: LogSender, mixesBuilds: Bool, _ chunks: inout StateChunkReader,
        check: (HistoryReader) throws -> Void
    ) throws -> Int {
        let store = log.node.store
        var received = try ReceivedFiles(reusing: sender.reusedFiles ?? [], in: self)
        var reader = log.reader
        var snapshots = [Snapshot]()
        var files = [SnapshotWriter]()
        var archives = [Archive]()
        while true {
            guard case .snapshot(let position, let shared, let isLast) = part else { throw Self.outOfPlace }
            var layers = Array(snapshots.last?.layers.prefix(max(shared, 0)) ?? [])
            part = try chunks.read { try $0.read() }
            let database = try receiveDatabase(with: &part, after: snapshots.last, &received, &chunks)
            while case .layer = part {
                let file = try store.makeSnapshot(at: position, over: layers)
                part = try chunks.readFrames(file.append)
                try file.finish()
                files.append(file)
                layers = file.snapshot.layers
            }
            files.last?.attach(database.files, keeping: database.writers)
            guard let snapshot = files.last?.snapshot, snapshot.position == position else { throw Self.outOfPlace }
            snapshots.append(snapshot)
            if isLast { break }
            while case .record = part {
                var records = [LogRecord]()
                var bytes = 0
                while bytes < store.segmentBytes, case .record(let start, let end, let count) = part {
                    records.append(LogRecord(start: start, end: end, bytes: try chunks.readBytes(count)))
                    part = try chunks.read { try $0.read() }
                    bytes += count
                }
                archives.append(try Archive(records, of: reader.history, in: store))
            }
        }
        reader.history.replace(with: snapshots, and: archives, of: sender.outline)
        try check(reader)
        if reader.history.lacksPast(before: snapshots[0], for: log.policy.retention) {
            log.node.logger.warning(
                "a history begins later than its retention asks, because no other member has more",
                metadata: ["group": "\(log.group)", "version": "\(snapshots[0].position.version)"])
        }
        try log.signer?.signSnapshots(&reader)
        try wait { [log, received = reader.history, archives] history in
            // Entries behind the snapshot may have run, and are missing until the rest has come.
            if history.outline.commonPrefix(with: sender.outline) > received.end.index { history.isDamaged = true }
            history.replace(with: received.snapshots, and: archives, of: sender.outline)
            history.signedHead = received.signedHead
            history.stored.snapshotVerdict = sender.verdict
            sender.pass(to: &history, of: log, mixesBuilds: mixesBuilds)
            history.stored.lastForeignVersion = sender.lastForeignVersion
        }
        withExtendedLifetime(files) {}
        return reader.history.bytes(from: reader.history.snapshots[0])
    }

    /// Writes the database files that come next, and returns all such files of their snapshot.
    private func receiveDatabase(
        with part: inout LogTransfer, after former: Snapshot?, _ received: inout ReceivedFiles,
        _ chunks: inout StateChunkReader
    ) throws -> (files: [DatabaseFile], writers: [DatabaseFile.Writer]) {
        let shared = Dictionary(grouping: former?.databaseFiles ?? [], by: \.name)
        var files: [DatabaseFile] = []
        var writers: [DatabaseFile.Writer] = []
        while true {
            switch part {
            case .sharedDatabaseFile(let name):
                guard let file = shared[name]?.first else { throw Self.outOfPlace }
                files.append(file)
                part = try chunks.read { try $0.read() }
            case .receivedDatabaseFile(let identity):
                guard let file = received[identity] else { throw Self.outOfPlace }
                files.append(file)
                part = try chunks.read { try $0.read() }
            case .databaseFile(let name, let identity):
                let writer = try DatabaseFile.Writer(named: name, identity: identity, in: log.node.store)
                part = try chunks.readFrames(writer.append)
                writers.append(writer)
                files.append(writer.result)
                try received.add(writer)
            default:
                try received.finishFiles()
                return (files, writers)
            }
        }
    }

    private static let outOfPlace = WireError.malformed(offset: 0, reason: "a part of a log is out of place")
}

extension StateChunkReader {
    /// Passes the frames that come next to `body`, and returns the part after them.
    fileprivate mutating func readFrames(_ body: ([UInt8]) throws -> Void) throws -> LogTransfer {
        while true {
            let part: LogTransfer = try read { try $0.read() }
            guard case .frame(let count) = part else { return part }
            try body(readBytes(count))
        }
    }
}

extension StateChunkWriter {
    fileprivate mutating func write(
        _ files: [DatabaseFile], after sent: Set<DatabaseFile>, reusing reused: Set<DatabaseFile>,
        in reader: HistoryReader
    )
        throws
    {
        for file in files {
            guard !sent.contains(file) else {
                try write(.sharedDatabaseFile(name: file.name))
                continue
            }
            if reused.contains(file) {
                try write(.receivedDatabaseFile(identity: file.identity))
                continue
            }
            try write(.databaseFile(name: file.name, identity: file.identity))
            var pieces = try reader.open(file)
            while let piece = try pieces.next() { try write(.frame(bytes: piece.count), piece) }
        }
    }

    fileprivate mutating func write(_ reader: HistoryReader, from first: UInt64, to last: UInt64) throws {
        try reader.forEachJoinedRecord(from: first, to: last) {
            try write(.record(start: $0.start, end: $0.end, bytes: $0.bytes.count), $0.bytes)
        }
    }

    fileprivate mutating func write(_ part: LogTransfer, _ bytes: [UInt8] = []) throws {
        try write { try $0.write(part) }
        try bytes.withUnsafeBytes { try write(bytes: $0) }
    }
}
