import Lockstep
import LockstepCollections

/// The contents of all files, by the number of the content and the index of the block. Missing blocks, and the bytes after a short
/// block, are zeros.
typealias Blocks = ReplicatedSortedMap<NumberPair, [UInt8]>

extension Blocks {
    /// A small write hashes its whole block, and a large write pays for each block in the map.
    static let blockBytes = 32 << 10

    private static func key(_ content: UInt64, at offset: Int) -> NumberPair {
        NumberPair(content, UInt64(offset / blockBytes))
    }

    /// Splits the offsets of a file at the bounds of its blocks. Each piece has the offset of its block, and a range within the block.
    private static func pieces(of range: Range<Int>) -> some Sequence<(start: Int, range: Range<Int>)> {
        stride(
            from: range.lowerBound / blockBytes * blockBytes, to: range.isEmpty ? 0 : range.upperBound, by: blockBytes
        ).lazy.map {
            ($0, Swift.max(0, range.lowerBound - $0)..<Swift.min(blockBytes, range.upperBound - $0))
        }
    }

    func read(_ range: Range<Int>, of content: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        for (start, piece) in Self.pieces(of: range) {
            let block = self[Self.key(content, at: start)] ?? []
            let stored = block[piece.clamped(to: block.indices)]
            bytes += stored
            bytes += repeatElement(0, count: piece.count - stored.count)
        }
        return bytes
    }

    /// Returns the number of bytes by which a write would make the stored content grow.
    func growth(byWriting range: Range<Int>, of content: UInt64) -> Int {
        Self.pieces(of: range).reduce(0) {
            $0 + Swift.max(0, $1.range.upperBound - (self[Self.key(content, at: $1.start)]?.count ?? 0))
        }
    }

    mutating func write(_ bytes: Blob, at offset: Int, of content: UInt64) {
        for (start, piece) in Self.pieces(of: offset..<offset + bytes.count) {
            let key = Self.key(content, at: start)
            let old = self[key] ?? []
            let first = start + piece.lowerBound - offset
            // A block that grew in place would take up to twice its size.
            var block: [UInt8] = []
            block.reserveCapacity(Swift.max(old.count, piece.upperBound))
            block += old.prefix(piece.lowerBound)
            block += repeatElement(0, count: piece.lowerBound - block.count)
            bytes.withUnsafeBytes { block += UnsafeRawBufferPointer(rebasing: $0[first..<first + piece.count]) }
            block += old.dropFirst(piece.upperBound)
            self[key] = block
        }
    }

    /// Removes the bytes from an offset on, in at most `blocksMax` blocks. Returns the number of stored bytes that were removed.
    @discardableResult
    mutating func cut(_ content: UInt64, at offset: Int, blocksMax: Int = .max) -> Int {
        let first = Self.key(content, at: offset)
        return self[first.onward].prefix(blocksMax).map(\.key).reduce(0) { removed, key in
            let block = removeValue(forKey: key) ?? []
            let kept = block.prefix(key == first ? offset % Self.blockBytes : 0)
            if !kept.isEmpty { self[key] = Array(kept) }
            return removed + block.count - kept.count
        }
    }

    func has(_ content: UInt64) -> Bool { !self[NumberPair(content, 0).onward].isEmpty }
}
