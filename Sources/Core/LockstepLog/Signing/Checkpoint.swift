import LockstepCrypto

/// The contents of a signed note: the SHA-256 chain of a group's history at one position. `docs/internals/log-format.md` has the text.
package struct Checkpoint: Sendable {
    let group: String
    package private(set) var position: LogPosition
    private(set) var chain: [UInt8]
    /// The hash of the snapshot that carries the note; nil in the note of the head.
    var snapshot: [UInt8]?
    /// The versions that the node has found unsigned on its disk, and so cannot vouch for. Only the head has them.
    package internal(set) var unattested: [ClosedRange<UInt64>] = []

    var text: String {
        var lines = [
            "lockstep history 1", "group \(group)",
            "position \(position.term) \(position.index) \(position.version) \(position.time)", "chain \(chain.base64)",
        ]
        if let snapshot { lines.append("snapshot \(snapshot.base64)") }
        lines += unattested.map { "unattested \($0.lowerBound) \($0.upperBound)" }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Extends the chain over the entries up to an index.
    mutating func advance(to index: UInt64, in reader: HistoryReader) throws {
        try reader.forEachRecord(from: position.index, to: index) { record in
            guard record.start == position else {
                throw SignatureError("The entries behind version \(position.version) do not continue it.")
            }
            record.forEach { entry, next in
                let words = (
                    next.term.littleEndian, next.version.littleEndian, next.time.littleEndian,
                    UInt64(entry.kind.rawValue).littleEndian, UInt64(entry.sender).littleEndian, entry.time.littleEndian
                )
                let prefix = withUnsafeBytes(of: words) { chain + $0 }
                chain = HashFunction.sha256.hash(prefix, followedBy: entry.payload)
                position = next
            }
        }
    }
}

extension Checkpoint {
    /// Reads a note, which one of the keys must have signed for this group and position.
    init(_ note: String?, of group: String, at position: LogPosition, keys: [VerifierKey]) throws(SignatureError) {
        guard let note else { throw SignatureError("The signature at version \(position.version) is missing.") }
        guard let signed = keys.lazy.compactMap({ $0.open(note) }).first else {
            throw SignatureError("None of the keys has signed the note at version \(position.version).")
        }
        self.init(group: group, position: position, chain: [])
        for words in signed.split(separator: "\n").map({ $0.split(separator: " ") }) {
            switch (words.first, words.count) {
            case ("chain", 2): chain = [UInt8](base64: words[1]) ?? []
            case ("snapshot", 2): snapshot = [UInt8](base64: words[1])
            case ("unattested", 3):
                if let first = UInt64(words[1]), let last = UInt64(words[2]), first <= last {
                    unattested.append(first...last)
                }
            default: break
            }
        }
        guard text == signed, chain.count == HashFunction.sha256.byteCount else {
            throw SignatureError("The note at version \(position.version) is that of another group or position.")
        }
    }
}

/// The signed note for the latest position of a history.
package struct SignedHead: Sendable, Hashable, Codable {
    package let position: LogPosition
    package let note: String
}

extension HistoryReader {
    /// Returns the SHA-256 chain over the frames of layers, continued from the hash of the layers below them.
    func hash(of layers: [Snapshot.Layer], after below: [UInt8]? = nil)
        throws(LogError) -> [UInt8]
    {
        var hash = below ?? [UInt8](repeating: 0, count: HashFunction.sha256.byteCount)
        for layer in layers {
            var frames = try open(layer)
            while let frame = try frames.next() {
                hash = frame.withUnsafeBytes { HashFunction.sha256.hash(hash, followedBy: $0) }
            }
        }
        return hash
    }

    /// Returns the hash of a snapshot: the chain over its layers, continued by the name and the hash of each database file.
    func hash(of snapshot: Snapshot, _ files: FileHashes) throws(LogError)
        -> [UInt8]
    {
        var hash = try hash(of: snapshot.layers)
        for file in snapshot.databaseFiles {
            let link = try files.hash(of: file, in: self) + file.name.utf8
            hash = link.withUnsafeBytes { HashFunction.sha256.hash(hash, followedBy: $0) }
        }
        files.keep(only: snapshot.databaseFiles)
        return hash
    }

    /// Checks the snapshots from an index on, and the entries from the first of them to the signed head, against their notes.
    ///
    /// - Returns: The contents of the head's note.
    /// - Throws: ``SignatureError``, or ``LogError``.
    @discardableResult
    package func verifySignatures(
        of group: String, with keys: [VerifierKey], from index: UInt64 = 0,
        _ files: FileHashes = FileHashes()
    ) throws
        -> Checkpoint
    {
        guard let head = history.signedHead, !history.snapshots.isEmpty else {
            throw SignatureError("The history is not signed.")
        }
        var last: Checkpoint?
        func check(_ note: String?, at position: LogPosition, snapshot: [UInt8]?) throws -> Checkpoint {
            let signed = try Checkpoint(note, of: group, at: position, keys: keys)
            guard signed.snapshot == snapshot else {
                throw SignatureError("The snapshot at version \(position.version) is not the one that was signed.")
            }
            guard let last else { return signed }
            var found = last
            try found.advance(to: position.index, in: self)
            guard found.position == position, found.chain == signed.chain else {
                throw SignatureError(
                    "The entries between versions \(last.position.version) and \(position.version) are not those that were signed."
                )
            }
            return signed
        }
        for snapshot in history.snapshots where snapshot.position.index >= index {
            last = try check(
                snapshot.note, at: snapshot.position, snapshot: hash(of: snapshot, files))
        }
        return try check(head.note, at: head.position, snapshot: nil)
    }
}
