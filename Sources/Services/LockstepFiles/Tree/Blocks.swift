import LockstepStorage

/// The contents of all files, by the number of the content and the index of the block. Missing blocks, and the bytes after a short
/// block, are zeros.
typealias Blocks = SummarizedMap<NumberPair, BlockSize>

/// The length of a block, which is known without reading the block.
@Wire
struct BlockSize: Codable, ValueSummary {
    let bytes: Int

    init(of block: [UInt8]) { bytes = block.count }
}

extension Blocks {
    /// The size of a block. A small write hashes its whole block, and a large write pays for each block in the map.
    static let blockBytes = 32 << 10

    private static func key(_ content: UInt64, at offset: Int) -> NumberPair {
        NumberPair(content, UInt64(offset / blockBytes))
    }

    /// Splits the offsets of a file at the bounds of its blocks. Each piece has the offset of its block, and a range within the block.
    private static func pieces(of range: Range<Int>) -> some Sequence<(start: Int, range: Range<Int>)> {
        let firstBlock = range.lowerBound / blockBytes * blockBytes
        let end = range.isEmpty ? firstBlock : range.upperBound
        return stride(from: firstBlock, to: end, by: blockBytes).lazy.map { start in
            let lowerBound = Swift.max(0, range.lowerBound - start)
            let upperBound = Swift.min(blockBytes, range.upperBound - start)
            return (start, lowerBound..<upperBound)
        }
    }

    /// Returns some bytes of a content, with zeros where nothing is stored.
    func read(_ range: Range<Int>, of content: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        for (start, piece) in Self.pieces(of: range) {
            let block = self[Self.key(content, at: start)] ?? []
            let stored = block[piece.clamped(to: block.indices)]
            bytes += stored
            bytes += [UInt8](repeating: 0, count: piece.count - stored.count)
        }
        return bytes
    }

    /// Returns the number of bytes by which a write would make the stored content grow.
    func growth(byWriting range: Range<Int>, of content: UInt64) -> Int {
        var growth = 0
        for (start, piece) in Self.pieces(of: range) {
            let storedBytes = summaries[Self.key(content, at: start)]?.bytes ?? 0
            growth += Swift.max(0, piece.upperBound - storedBytes)
        }
        return growth
    }

    mutating func write(_ bytes: Blob, at offset: Int, of content: UInt64) {
        for (start, piece) in Self.pieces(of: offset..<offset + bytes.count) {
            let key = Self.key(content, at: start)
            let old = piece.count < Self.blockBytes ? self[key] ?? [] : []
            let first = start + piece.lowerBound - offset
            // A block that grew in place would take up to twice its size.
            var block: [UInt8] = []
            block.reserveCapacity(Swift.max(old.count, piece.upperBound))
            block += old.prefix(piece.lowerBound)
            block += [UInt8](repeating: 0, count: piece.lowerBound - block.count)
            bytes.withUnsafeBytes { block += UnsafeRawBufferPointer(rebasing: $0[first..<first + piece.count]) }
            block += old.dropFirst(piece.upperBound)
            self[key] = block
        }
    }

    /// Removes the bytes from an offset on, in at most `blocksMax` blocks. Returns the number of stored bytes that were removed.
    @discardableResult
    mutating func cut(_ content: UInt64, at offset: Int, blocksMax: Int = .max) -> Int {
        let first = Self.key(content, at: offset)
        var removedBytes = 0
        for (key, size) in summaries[first.onward].prefix(blocksMax) {
            let keptBytes = key == first ? min(size.bytes, offset % Self.blockBytes) : 0
            self[key] = keptBytes > 0 ? self[key].map { Array($0.prefix(keptBytes)) } : nil
            removedBytes += size.bytes - keptBytes
        }
        return removedBytes
    }

    /// Returns the first offset from `offset` on that lies in a stored block; nil if there is none.
    func firstData(of content: UInt64, from offset: Int) -> Int? {
        summaries[Self.key(content, at: offset).onward].first.map {
            Swift.max(offset, Int($0.key.second) * Self.blockBytes)
        }
    }

    /// Returns the first offset from `offset` on that lies in no stored block, or else the offset after `blocksMax` blocks.
    func endOfData(of content: UInt64, from offset: Int, blocksMax: Int) -> Int {
        var end = offset
        for (key, _) in summaries[Self.key(content, at: offset).onward].prefix(blocksMax) {
            guard key == Self.key(content, at: end) else { break }
            end = (Int(key.second) + 1) * Self.blockBytes
        }
        return end
    }

    /// Returns true if a content has any block.
    func has(_ content: UInt64) -> Bool { !summaries[NumberPair(content, 0).onward].isEmpty }
}
