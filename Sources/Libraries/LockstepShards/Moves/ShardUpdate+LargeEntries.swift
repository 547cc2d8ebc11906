import Synchronization

/// The encoding of an entry that is too large to be encoded or decoded within an update. Its bytes travel in pieces.
struct LargeEntry: Sendable {
    /// The start of a piece.
    @Wire
    struct Offset: Codable, Sendable {
        /// A hash of all bytes. The pieces of two releases may not fit together.
        let digest: UInt64
        let bytes: Int
        /// True once the target has decoded all pieces.
        var isDecoded: Bool?
    }

    let encoded: MapEntries
    let digest: UInt64

    /// Encodes the first entry of some slots, which must have an entry.
    init(firstIn slots: Range<Int>, of maps: CapturedMaps, convertedBy convert: ([MapEntries]) throws -> [MapEntries])
        throws
    {
        var work = KeyedMapVisit(.copy, slots: [slots])
        work.entriesLeft = 1
        work.sizeLimit = .unlimited
        work = maps.visit(work)
        if let failure = work.failure { throw failure }
        encoded = try convert(work.copied)[0]
        digest = encoded.bytes.withUnsafeBytes { StableHash.of($0) }
    }
}

// The source sends the pieces, and then empty pieces until the target has decoded the entry. A final empty piece lets the target add the
// entry, and only the receipt for that piece lets the source remove the entry.
extension ShardUpdate {
    /// The multiple of its own time for decoding that a replica allows the other replicas. A slower replica waits within an update.
    private static let decodingStretch: Int64 = 2

    // MARK: - The source

    /// Adds the next piece of the first leaving entry to a part. The part stays empty while the entry is being encoded.
    func addPiece(from offset: LargeEntry.Offset?, to part: inout MovePart) {
        var receipt = PartReceipt(entryCounts: [:], isLast: false)
        defer { part.receipt = receipt }
        guard let entry = encodedFirstEntry(in: part.slots) else {
            receipt.pause = shard.moveWork.encoding.pause
            return
        }
        let offset = offset?.digest == entry.digest ? offset : nil
        let piece = entry.encoded.bytes.dropFirst(offset?.bytes ?? 0).prefix(shard.tuning.pieceBytes)
        part.entries = [MapEntries(name: entry.encoded.name, bytes: Array(piece))]
        part.pieceStart = piece.startIndex
        if offset?.isDecoded == true {
            receipt.entryCounts = [entry.encoded.name: 1]
        } else {
            receipt.nextPiece = LargeEntry.Offset(digest: entry.digest, bytes: piece.endIndex)
        }
    }

    /// Returns the first entry of some slots that are given up, and so cannot change; nil until its encoding has ended.
    private func encodedFirstEntry(in slots: Range<Int>) -> LargeEntry? {
        let level = system.context.level
        let result = shard.moveWork.encoding.poll(inline: shard.tuning.worksInline) {
            { [maps = captureMaps(), outgoing, log = shard.log] in
                do {
                    return (level, try LargeEntry(firstIn: slots, of: maps, convertedBy: outgoing))
                } catch {
                    log?.error("a large entry has passed its check, and now cannot be encoded", because: "\(error)")
                    return (level, nil)
                }
            }
        }
        guard let result else { return nil }
        if result.level == level { return result.entry }
        shard.moveWork.encoding.discard()
        return nil
    }

    /// Removes entries that have arrived at their target. Another thread frees a large entry.
    func removeMovedEntries(by removal: KeyedMapVisit) {
        guard shard.moveWork.encoding.hasBegun else {
            visit(removal)
            return
        }
        let former = Mutex<CapturedMaps?>(captureMaps())
        visit(removal)
        shard.moveWork.encoding.discard()
        BlockingThread.run(named: MoveWork.threadName) { former.withLock { $0 = nil } }
    }

    // MARK: - The target

    /// Adds the entries of a part to the maps, or keeps its piece. Returns the receipt for the part.
    func takeEntries(of part: MovePart, from source: Int) -> PartReceipt {
        var all = shard.state.pieces.take()?.value ?? [:]
        defer { shard.state.pieces = all.isEmpty ? nil : Unhashed(all) }
        var pieces = all.removeValue(forKey: source) ?? []
        let decoding = shard.moveWork.decodings[source] ?? BackgroundWork()
        shard.moveWork.decodings[source] = decoding
        if part.pieceStart == nil || part.pieceStart == 0 {
            pieces = []
            decoding.discard()
        }
        var receipt = part.receipt
        switch part.content {
        case .wholeEntries: visit(KeyedMapVisit(.count, adding: part.entries))
        case .piece(let bytes): all[source] = pieces + [bytes]
        case .pollOfDecoding(let name):
            all[source] = pieces
            let result = decoding.poll(inline: shard.tuning.worksInline, stretch: Self.decodingStretch) {
                decoder(of: pieces, inMap: name)
            }
            if result == nil { receipt.pause = decoding.pause } else { receipt.nextPiece?.isDecoded = true }
        case .finalPiece(let last):
            // Decoding again records the reason of a failure.
            let isAdded = insert(decoding.take() ?? nil)
            let rest = isAdded ? [] : [MapEntries(name: last.name, joining: pieces + [last.bytes])]
            visit(KeyedMapVisit(.count, adding: part.entries.dropLast() + rest))
        }
        return receipt
    }

    private func decoder(of pieces: [[UInt8]], inMap name: String) -> @Sendable () -> KeyedMapVisit.DecodedMap? {
        { [maps = captureMaps(), forms = shard.keyedMaps] in
            // The update that adds the entry meets the error again.
            guard let entries = try? forms.upgrade(MapEntries(name: name, joining: pieces)) else { return nil }
            let work = maps.visit(KeyedMapVisit(.decode, adding: [entries]))
            return work.unreadable.isEmpty ? work.decoded : nil
        }
    }

    /// Adds a decoded entry. Returns false if there is no such entry, or if its map has that key already.
    private func insert(_ decoded: KeyedMapVisit.DecodedMap?) -> Bool {
        var work = KeyedMapVisit(.insert)
        work.decoded = decoded
        return visit(work).count == 1
    }
}

extension MovePart {
    fileprivate enum Content {
        case wholeEntries
        case piece([UInt8])
        case pollOfDecoding(map: String)
        case finalPiece(MapEntries)
    }

    fileprivate var content: Content {
        guard pieceStart != nil, let last = entries.last else { return .wholeEntries }
        guard receipt.nextPiece != nil else { return .finalPiece(last) }
        return last.bytes.isEmpty ? .pollOfDecoding(map: last.name) : .piece(last.bytes)
    }
}

extension MapEntries {
    fileprivate init(name: String, joining pieces: [[UInt8]]) {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { bytes += piece }
        self.init(name: name, bytes: bytes)
    }
}
