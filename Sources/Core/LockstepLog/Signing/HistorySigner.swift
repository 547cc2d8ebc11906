/// Signs one group's history. Each note continues the chain of an earlier one, so an entry that was changed after it
/// was signed never gets another. The methods read files, and block.
package struct HistorySigner: Sendable {
    private let group: String
    private let key: SignerKey
    private let trusted: [VerifierKey]
    private var unattested: [ClosedRange<UInt64>] = []

    private let fileHashes = FileHashes()

    private static let unattestedMax = 64

    /// Notes for a history. They must become durable in the same change as the snapshot or the truncation that they are for.
    package struct Notes: Sendable {
        let head: SignedHead
        /// The note of a snapshot at the head's position.
        var snapshot: String?
    }

    package init(group: String, key: SignerKey, trusting others: [VerifierKey]) {
        self.group = group
        trusted = [key.verifier] + others
        self.key = key
    }

    /// Checks all that a replica would load from the intact part of a stored history. The reader's history changes if signing
    /// cannot go on from it.
    package mutating func resume(_ reader: inout HistoryReader, of stored: GroupHistory, adoptsUnsigned: Bool) throws {
        guard stored.end.index > 0, let last = reader.history.snapshots.last else { return }
        // A note that no trusted key has signed proves nothing, so its ranges do not count.
        unattested = stored.signedHead.flatMap { try? open($0.note, at: $0.position) }?.unattested ?? []
        if reader.history.signedHead == nil, reader.history.isDamaged, last.note != nil {
            // The signed head lay behind the damage, so no note covers the entries before the damage.
            reader.history.truncate(to: last.position)
            reader.history.add(try notes(open(last.note, at: last.position)))
        } else if adoptsUnsigned, reader.history.signedHead == nil || last.note == nil {
            return try adopt(&reader)
        }
        let head = try reader.verifySignatures(
            of: group, with: trusted, from: last.position.index, fileHashes)
        var end = head
        try end.advance(to: .max, in: reader)
        if end.position.version > head.position.version { disclaim(head.position.version + 1...end.position.version) }
    }

    private mutating func adopt(_ reader: inout HistoryReader) throws {
        unattested = [0...reader.history.end.version]
        try signSnapshots(&reader)
    }

    /// Signs all snapshots of a history anew, and the entries between them. The reader's history gets the notes.
    package func signSnapshots(_ reader: inout HistoryReader) throws {
        reader.history.signedHead = nil
        for snapshot in reader.history.snapshots {
            let isFirst = reader.history.signedHead == nil
            reader.history.add(try isFirst ? sign(first: snapshot, in: reader) : sign(snapshot, in: reader))
        }
    }

    private mutating func disclaim(_ versions: ClosedRange<UInt64>) {
        if !unattested.contains(versions) { unattested.append(versions) }
        guard unattested.count > Self.unattestedMax else { return }
        let one = unattested.removeFirst()
        let other = unattested[0]
        unattested[0] = min(one.lowerBound, other.lowerBound)...max(one.upperBound, other.upperBound)
    }

    /// Signs a snapshot with which a history begins. The chain begins with the snapshot's hash.
    package func sign(first snapshot: Snapshot, in reader: HistoryReader) throws -> Notes {
        let hash = try reader.hash(of: snapshot, fileHashes)
        return notes(Checkpoint(group: group, position: snapshot.position, chain: hash), snapshot: hash)
    }

    /// Signs a snapshot and the entries before it; nil if the history begins later.
    package func sign(_ snapshot: Snapshot, in reader: HistoryReader) throws -> Notes? {
        guard let checkpoint = try checkpoint(at: snapshot.position.index, in: reader) else { return nil }
        guard snapshot.databaseFiles.isEmpty else {
            return try notes(checkpoint, snapshot: reader.hash(of: snapshot, fileHashes))
        }
        let base = reader.history.snapshots.last { $0.layers == snapshot.layers.dropLast() && $0.databaseFiles.isEmpty }
        // Without a valid note of the lower layers, all layers are hashed again.
        let below = base.flatMap { try? open($0.note, at: $0.position).snapshot }
        let layers = below == nil ? snapshot.layers : [snapshot.top]
        return try notes(checkpoint, snapshot: reader.hash(of: layers, after: below))
    }

    /// Signs the entries up to an index; nil if the history begins later.
    package func sign(upTo index: UInt64, in reader: HistoryReader) throws -> Notes? {
        try checkpoint(at: index, in: reader).map { notes($0) }
    }

    private func checkpoint(at index: UInt64, in reader: HistoryReader) throws -> Checkpoint? {
        var checkpoint: Checkpoint
        if let head = reader.history.signedHead, head.position.index <= index {
            checkpoint = try open(head.note, at: head.position)
        } else {
            guard let base = reader.history.snapshots.last(where: { $0.position.index <= index }) else { return nil }
            try reader.verifySignatures(
                of: group, with: trusted, from: base.position.index, fileHashes)
            checkpoint = try open(base.note, at: base.position)
        }
        try checkpoint.advance(to: index, in: reader)
        return checkpoint
    }

    private func open(_ note: String?, at position: LogPosition) throws -> Checkpoint {
        try Checkpoint(note, of: group, at: position, keys: trusted)
    }

    private func notes(_ checkpoint: Checkpoint, snapshot hash: [UInt8]? = nil) -> Notes {
        var head = checkpoint
        var snapshot = checkpoint
        head.snapshot = nil
        head.unattested = unattested
        snapshot.snapshot = hash
        snapshot.unattested = []
        return Notes(
            head: SignedHead(position: head.position, note: key.sign(head.text)),
            snapshot: hash == nil ? nil : key.sign(snapshot.text))
    }
}
