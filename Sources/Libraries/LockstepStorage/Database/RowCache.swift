import Lockstep
import Synchronization

/// The small rows of one database that were read lately. A hit is many times faster than RocksDB's cache of blocks, and never waits for the disk.
///
/// The cache has the latest revision of each table only. It drops the rows that were not used while it has taken in half of its size.
final class RowCache: Sendable {
    /// The largest row that is worth caching as bytes.
    private static let encodedBytesMax = 4 << 10
    /// The number of the largest decoded rows that the cache can hold.
    private static let rowsMin = 6
    /// The memory that a row takes beside its key and its value, roughly.
    private static let rowBytes = 200

    private struct Row {
        let table: UInt64
        let key: RowKey
        /// Nil if the table lacks the key.
        let value: RowValue?

        var byteCount: Int { rowBytes + key.bytes.count + RowCache.bytes(of: value) }
    }

    private struct State {
        var revisions: [UInt64: Int] = [:]
        /// The rows by the hashes of their tables and keys. Of two rows with one hash, the later row stays.
        var young: [UInt64: Row] = [:]
        var old: [UInt64: Row] = [:]
        var bytes = (young: 0, old: 0)
        var hits = 0
        var misses = 0

        func has(_ table: Table.ID) -> Bool { revisions[table.number] == table.revision }

        mutating func add(_ row: Row, as hash: UInt64, within share: StorageMemory.Share) {
            bytes.young += row.byteCount - (young.updateValue(row, forKey: hash)?.byteCount ?? 0)
            if 2 * bytes.young > share.limit(using: bytes.young + bytes.old) {
                old = exchange(&young, with: [:])
                bytes = (0, bytes.young)
            }
        }

        mutating func removeOld(_ hash: UInt64) -> Row? {
            let row = old.removeValue(forKey: hash)
            bytes.old -= row?.byteCount ?? 0
            return row
        }

    }

    private let state = Mutex(State())
    private let share = StorageMemory.Share(of: .rowCaches)

    var figures: (bytes: Int, hits: Int, misses: Int) {
        state.withLock { ($0.bytes.young + $0.bytes.old, $0.hits, $0.misses) }
    }

    private static func hash(_ key: RowKey, _ table: Table.ID) -> UInt64 {
        key.bytes.withUnsafeBytes { StableHash.of($0, seed: table.number) }
    }

    /// Returns nil after a miss.
    func value(for key: RowKey, in table: Table.ID) -> RowValue?? {
        let hash = Self.hash(key, table)
        return state.withLock { state in
            guard state.has(table) else { return nil }
            var row = state.young[hash]
            if row == nil, let old = state.removeOld(hash) {
                state.add(old, as: hash, within: share)
                row = old
            }
            guard let row, row.table == table.number, row.key == key else { return nil }
            state.hits += 1
            return .some(row.value)
        }
    }

    func noteRead(_ value: RowValue?, for key: RowKey, in table: Table.ID) {
        state.withLock { state in
            state.misses += 1
            guard state.has(table), fits(value, in: state) else { return }
            state.add(Row(table: table.number, key: key, value: value), as: Self.hash(key, table), within: share)
        }
    }

    /// Begins a revision of a table. No map may have that revision until all its writes are noted.
    func begin(_ table: Table.ID) { state.withLock { $0.revisions[table.number] = table.revision } }

    func forget(_ table: Table.ID) { state.withLock { $0.revisions[table.number] = nil } }

    func noteWrite(_ value: RowValue?, for key: RowKey, in table: Table.ID) {
        let hash = Self.hash(key, table)
        state.withLock { state in
            guard state.removeOld(hash) != nil || state.young[hash] != nil else { return }
            // No table has the number 0.
            let row =
                fits(value, in: state)
                ? Row(table: table.number, key: key, value: value) : Row(table: 0, key: key, value: nil)
            state.add(row, as: hash, within: share)
        }
    }

    private func fits(_ value: RowValue?, in state: State) -> Bool {
        if case .unstorable = value { return false }
        guard case let bytes = Self.bytes(of: value), bytes > Self.encodedBytesMax else { return true }
        guard case .unencoded = value else { return false }
        return bytes <= share.limit(using: state.bytes.young + state.bytes.old) / Self.rowsMin
    }

    private static func bytes(of value: RowValue?) -> Int {
        switch value {
        case .encoded(let bytes): bytes.count
        case .unencoded(let row): row.byteCount
        case .unstorable, nil: 0
        }
    }
}
