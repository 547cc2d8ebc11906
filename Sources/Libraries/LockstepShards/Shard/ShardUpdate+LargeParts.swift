/// The entries of a part of a move that is too large for one message. The bytes of its last map travel in pieces.
///
/// This is not replicated state: a replica that lacks it encodes the entries again. They cannot change, because their slots are given up.
struct LargePart {
    /// The start of a piece.
    @Wire
    struct Offset: Codable, Sendable {
        /// A hash of all bytes. The pieces of two releases may not fit together.
        let digest: UInt64
        let bytes: Int
    }

    let entries: [MapEntries]
    let entryCounts: [String: Int]
    let digest: UInt64
    /// The level for which the entries are encoded.
    let level: Int
}

extension ShardUpdate {
    /// Returns the entries of a part up to those of the first map that has too many bytes; nil if there is no such map.
    func largePart(of entries: [MapEntries], counts: [Int]) -> LargePart? {
        let last = entries.firstIndex {
            $0.bytes.count > shard.tuning.pieceBytes && KeyTableName(rawValue: $0.name) == nil
        }
        guard let last else { return nil }
        return LargePart(
            entries: Array(entries[...last]),
            entryCounts: Dictionary(zip(entries[...last].map(\.name), counts), uniquingKeysWith: +),
            digest: entries[last].bytes.withUnsafeBytes { StableHash.of($0) }, level: system.context.level)
    }

    /// Adds the next piece to a part. The last piece takes the other entries along, and only its receipt lets the source remove them.
    func addPiece(of large: LargePart, from offset: LargePart.Offset?, to part: inout MovePart) {
        guard let cut = large.entries.last else { return }
        let start = offset?.digest == large.digest ? offset?.bytes ?? 0 : 0
        let piece = cut.bytes.dropFirst(start).prefix(shard.tuning.pieceBytes)
        let isFinal = piece.endIndex == cut.bytes.count
        part.entries = (isFinal ? large.entries.dropLast() : []) + [MapEntries(name: cut.name, bytes: Array(piece))]
        part.pieceStart = start
        part.receipt = PartReceipt(
            entryCounts: isFinal ? large.entryCounts : [:], isLast: false, nextSlots: nextSlots,
            nextPiece: isFinal ? nil : LargePart.Offset(digest: large.digest, bytes: piece.endIndex))
        shard.largePart = isFinal ? nil : large
    }

    /// Returns the whole entries that a part brings, and keeps a piece that is not the last.
    func wholeEntries(of part: MovePart, from source: Int) -> [MapEntries] {
        var all = shard.state.pieces.take()?.value ?? [:]
        defer { shard.state.pieces = all.isEmpty ? nil : Unhashed(all) }
        let earlier = all.removeValue(forKey: source) ?? []
        guard let start = part.pieceStart, let cut = part.entries.last else { return part.entries }
        let pieces = (start == 0 ? [] : earlier) + [cut.bytes]
        guard part.receipt?.nextPiece == nil else {
            all[source] = pieces
            return []
        }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(start + cut.bytes.count)
        for piece in pieces { bytes += piece }
        return part.entries.dropLast() + [MapEntries(name: cut.name, bytes: bytes)]
    }
}
