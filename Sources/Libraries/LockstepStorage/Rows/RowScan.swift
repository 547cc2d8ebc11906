import Lockstep

/// Merges the changes of a map with the rows of its table. A copy of a scan goes on by itself.
struct RowScan {
    let rows: Rows
    private let range: RowRange
    /// The ranks of the changes that are left.
    private var ranks = 0..<0
    private var cursor: RocksSnapshot.Cursor?
    private var stored = StoredRow.unread(after: nil)

    /// The next row of the table. It is read as late as possible, because many tombstones may come before it.
    private enum StoredRow {
        case unread(after: RowKey?)
        case read(RowKey, [UInt8])
        case end
    }

    init(_ rows: Rows, in range: RowRange = RowRange()) {
        self.rows = rows
        self.range = range
        guard !range.isEmpty else { return }
        let end = range.end.map(rows.changes.rank(of:)) ?? rows.changes.count
        ranks = rows.changes.rank(of: range.start)..<end
    }

    mutating func next() throws -> (key: RowKey, value: RowValue)? {
        while true {
            if case .unread(let last) = stored { stored = try readRow(after: last) }
            let change = (range.isReversed ? ranks.last : ranks.first).map { rows.changes[rank: $0] }
            if case .read(let key, let value) = stored, !isBefore(change?.key, key) {
                stored = .unread(after: key)
                if change?.key != key { return (key, .encoded(value)) }
            }
            guard let change else { return nil }
            ranks = range.isReversed ? ranks.dropLast() : ranks.dropFirst()
            if let value = change.value.value { return (change.key, value) }
        }
    }

    private func isBefore(_ key: RowKey?, _ other: RowKey) -> Bool {
        guard let key else { return false }
        return range.isReversed ? other < key : key < other
    }

    private mutating func readRow(after last: RowKey?) throws -> StoredRow {
        guard let table = rows.table else { return .end }
        if !isKnownUniquelyReferenced(&cursor) { cursor = table.cursor(in: last.map(range.rest) ?? range) }
        return try cursor.flatMap(table.nextRow).map { .read($0.key, $0.value) } ?? .end
    }
}
