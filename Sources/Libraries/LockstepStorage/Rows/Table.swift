import Synchronization

/// The rows of one map in a database, as they were at one moment. Their keys begin with the table's number.
struct Table: Sendable {
    /// One state of a table.
    struct ID: Sendable {
        /// A random number. No table has the least or the greatest number.
        var number = UInt64.random(in: 1 ..< .max)
        /// The number of times that this process has changed the table.
        var revision = 0

        var prefix: [UInt8] { number.rowKey.bytes }
        var end: [UInt8] { (number + 1).rowKey.bytes }
    }

    /// The cost of finding a key, as a multiple of the cost of a step to the next key.
    static let seekCost = 16

    let id: ID
    let database: MapDatabase
    let snapshot: RocksSnapshot

    /// A function that brings the bytes of a row to the form in which the cache keeps them.
    typealias CachedForm = ([UInt8]) throws -> RowValue

    func value(for key: RowKey, caching form: CachedForm = { .encoded($0) }) throws -> RowValue? {
        if let cached = cachedValue(for: key) {
            // A replay has a cold cache, but reads many such rows only once.
            database.noteRead(costing: 1)
            return cached
        }
        database.noteRead(costing: Self.seekCost)
        let value = try snapshot.value(for: id.prefix + key.bytes).map(form)
        database.cache.noteRead(value, for: key, in: id)
        return value
    }

    /// Returns nil if the answer would need RocksDB.
    func cachedValue(for key: RowKey) -> RowValue?? { database.cache.value(for: key, in: id) }

    /// Returns nil for an empty range.
    func cursor(in range: RowRange) -> RocksSnapshot.Cursor? {
        guard !range.isEmpty else { return nil }
        database.noteRead(costing: Self.seekCost)
        return RocksSnapshot.Cursor(
            in: snapshot, from: id.prefix + range.start.bytes, before: range.end.map { id.prefix + $0.bytes } ?? id.end,
            isReversed: range.isReversed)
    }

    func nextRow(of cursor: RocksSnapshot.Cursor) throws -> (key: RowKey, value: [UInt8])? {
        database.scannedRows.add(1, ordering: .relaxed)
        database.noteRead(costing: 1)
        return try cursor.next().map { (RowKey(Array($0.key[MemoryLayout<UInt64>.size...])), $0.value) }
    }
}
