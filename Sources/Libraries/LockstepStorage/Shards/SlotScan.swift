import LockstepShards

/// Walks over the rows of a keyed map. It skips the slots that count no rows: these are hidden, or may be full of tombstones.
struct SlotScan: Sequence, IteratorProtocol {
    let rows: Rows
    private let end: RowKey?
    private var scan: RowScan?

    init(_ rows: Rows, from start: RowKey, through last: UInt64 = .max) {
        self.rows = rows
        end = last.rowKey.endOfPrefix
        seek(to: start)
    }

    init(_ rows: Rows, in digests: ClosedRange<UInt64>) {
        self.init(rows, from: digests.lowerBound.rowKey, through: digests.upperBound)
    }

    private mutating func seek(to key: RowKey) {
        let slot = rows.counts.flatMap { $0.slot(ofRank: $0.rank(ofSlot: KeyPosition(rawValue: key.digest).slot)) }
        scan = slot.map { RowScan(rows, in: RowRange(start: Swift.max(key, RowKey(firstIn: $0)), end: end)) }
    }

    mutating func next() -> (key: RowKey, value: RowValue)? {
        while let row = rows.orAbandon({ try scan?.next() }) {
            if rows.hasSlot(of: row.key.digest) { return row }
            seek(to: row.key)
        }
        return nil
    }
}

// The ranks of a keyed map. Each takes a scan of one slot at most.
extension Rows {
    func hasSlot(of digest: UInt64) -> Bool { counts?[KeyPosition(rawValue: digest).slot] != 0 }

    func count(in digests: ClosedRange<UInt64>) -> Int {
        guard let counts else { return 0 }
        func count(inSlot slot: Int) -> Int {
            let whole = KeyPosition.rawValues(in: slot)
            let part = digests.clamped(to: whole)
            return part == whole ? counts[slot] : SlotScan(self, in: part).count { _ in true }
        }
        let first = KeyPosition(rawValue: digests.lowerBound).slot
        let last = KeyPosition(rawValue: digests.upperBound).slot
        guard first < last else { return count(inSlot: first) }
        return count(inSlot: first) + counts.rank(ofSlot: last) - counts.rank(ofSlot: first + 1) + count(inSlot: last)
    }

    func key(atRank rank: Int) -> RowKey? {
        guard rank >= 0, let counts, let slot = counts.slot(ofRank: rank) else { return nil }
        var start = (rank: counts.rank(ofSlot: slot), key: RowKey(firstIn: slot))
        if let bookmark, (start.rank...rank).contains(bookmark.rank) { start = bookmark }
        var scan = SlotScan(self, from: start.key)
        for _ in start.rank..<rank { _ = scan.next() }
        return scan.next()?.key
    }
}

// The keys of the rows of a keyed map.
extension RowKey {
    private static let digestBytes = MemoryLayout<UInt64>.size

    init(_ key: some Encodable, _ digest: UInt64) {
        self.init(
            WireWriter.withTemporary { writer in
                writer.writeFixed(digest.byteSwapped)
                // A key that cannot be encoded cannot be the argument that a method names.
                try? writer.write(key)
                return writer.bytes
            })
    }

    fileprivate init(firstIn slot: Int) { self = KeyPosition(firstIn: slot).rawValue.rowKey }

    var digest: UInt64 { bytes.prefix(Self.digestBytes).reduce(0) { $0 << 8 | UInt64($1) } }

    func shardKey<Key: ShardKey>() throws -> Key { try RowValue.encoded(encodedKey).decoded() }

    var encodedKey: [UInt8] { Array(bytes.dropFirst(Self.digestBytes)) }
}
