import LockstepLog
import LockstepProtocol
import Logging

/// The state transfer of a durable group, from disk to disk: the entries that the receiver lacks, behind a snapshot if the sender
/// no longer has all of them.
private enum LogTransfer: Codable {
    /// The receiver begins anew with a snapshot, whose frames follow.
    case snapshot(LogPosition)
    case frame(bytes: Int)
    case record(start: LogPosition, end: LogPosition, bytes: Int)
    case end(LogPosition)
}

/// The beginning of a transfer.
private struct LogSender: Codable {
    let build: UInt64
    let skipped: Set<LogEntryID>
    let outline: LogOutline
}

extension GroupLog {
    /// The part of a request for the state that tells which entries this node has.
    var request: LogRequest {
        let history = reader.history
        return LogRequest(
            outline: history.outline, firstSnapshot: history.snapshots.first?.position.index ?? .max,
            skips: history.skips, poison: poison?.entry)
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
    func send(upTo end: LogPosition, for request: LogRequest, to open: (_ bytes: Int) throws -> OutgoingState) throws {
        let reader = reader
        let history = reader.history
        guard let first = history.snapshots.first,
            let last = history.snapshots.last(where: { $0.position.index <= end.index })
        else { throw StateInterruption.isNotReady }
        let common =
            node.rules.contains(.voidBeyondTrim)
            ? history.outline.commonPrefix(with: request.outline) : request.outline.end.index
        let skips = history.skips
        // The receiver has run an entry that the group skips, or has crashed in one that a snapshot spares it.
        let needsSnapshot =
            !request.skips.agrees(with: skips.entries)
            || request.poison.map { skips.hasRun($0) && !request.skips.avoids($0) } == true
        let isEnough =
            !needsSnapshot && common > 0
            && common >= max(request.firstSnapshot, (isSuspect ? last : first).position.index)
        let start = isEnough ? min(common, end.index) : last.position.index
        let weight = history.extents.filter { $0.end > start }.reduce(isEnough ? 0 : last.bytes) { $0 + $1.bytes.count }
        var chunks = try StateChunkWriter(to: open(weight), weight: weight)
        try chunks.write { try $0.write(LogSender(build: build, skipped: skips.entries, outline: history.outline)) }
        if !isEnough {
            try chunks.write(.snapshot(last.position))
            var frames = try reader.open(last)
            while let frame = try frames.next() { try chunks.write(.frame(bytes: frame.count), frame) }
        }
        try reader.forEachJoinedRecord(from: start, to: end.index) {
            try chunks.write(.record(start: $0.start, end: $0.end, bytes: $0.bytes.count), $0.bytes)
        }
        try chunks.write(.end(end))
        try chunks.finish()
    }
}

extension LogSession {
    /// Writes the history that another member sends into this log. It blocks.
    func receive(_ incoming: IncomingState) throws {
        var chunks = StateChunkReader(incoming)
        defer { chunks.finish() }
        let sender: LogSender = try chunks.read { try $0.read() }
        try log.checkMarks(against: sender.outline)
        var part: LogTransfer = try chunks.read { try $0.read() }
        var snapshotBytes = 0
        switch part {
        case .snapshot(let position):
            let file = try log.node.store.makeSnapshot(at: position)
            part = try chunks.read { try $0.read() }
            while case .frame(let count) = part {
                try file.append(chunks.readBytes(count))
                part = try chunks.read { try $0.read() }
            }
            try file.finish()
            snapshotBytes = file.snapshot.bytes
            let notes = try log.signer?.sign(first: file.snapshot, in: log.reader)
            try wait { [log] history in
                // Entries behind the snapshot may have run, and are missing until the rest has come.
                if history.outline.commonPrefix(with: sender.outline) > position.index { history.isDamaged = true }
                history.replace(with: file.snapshot, of: sender.outline)
                history.add(notes)
                log.adopt(&history, skipping: sender.skipped)
            }
        case .record(let position, _, _), .end(let position):
            // Signed entries become void only if an operator has accepted their loss.
            let signed = log.reader.history.signedHead?.position.index ?? 0
            let notes = try log.signer?.sign(upTo: min(signed, position.index), in: log.reader)
            try wait { [log] history in
                if position.index <= history.end.index { history.truncate(to: position) }
                history.add(notes)
                log.adopt(&history, skipping: sender.skipped)
            }
        case .frame: break
        }
        let start = log.reader.history.end
        let release =
            log.isNewRelease || sender.build != log.build
            ? ReleaseCheck(log.schema, of: log.group, against: log.reader.history.stored) : nil
        var (end, queued) = (start, 0)
        while case .record(end, let next, let count) = part {
            let record = LogRecord(start: end, end: next, bytes: try chunks.readBytes(count))
            try release?.check(received: record)
            append(record)
            if (queued + count) >> 22 > queued >> 22 { try wait() }
            (end, queued, part) = (next, queued + count, try chunks.read { try $0.read() })
        }
        guard case .end(end) = part else {
            throw WireError.malformed(offset: 0, reason: "a part of a log is out of place")
        }
        log.node.logger.info(
            "a log has caught up",
            metadata: [
                "group": "\(log.group)", "entries": "\(end.index - start.index)", "snapshot-bytes": "\(snapshotBytes)",
            ])
    }
}

extension StateChunkWriter {
    fileprivate mutating func write(_ part: LogTransfer, _ bytes: [UInt8] = []) throws {
        try write { try $0.write(part) }
        try bytes.withUnsafeBytes { try write(bytes: $0) }
    }
}
