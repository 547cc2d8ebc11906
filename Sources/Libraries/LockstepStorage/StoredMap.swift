@_exported import Lockstep
import Synchronization

/// A sorted dictionary whose entries are on disk, as a property of a durable actor. See <doc:LockstepStorage>.
///
/// ```swift
/// private var orders = StoredMap<Int, Order>()
///
/// distributed func add(_ order: Order) { orders[order.id] = order }
/// @Query distributed func page(from id: Int) -> [Order] { Array(orders[id...].values.prefix(100)) }
/// ```
///
/// The map is a value, and a copy takes constant time. It does not count its entries unless asked, so that a write reads nothing. It is not `Codable`, so it cannot
/// be an argument, a result or a part of another value. In a group that is not durable, all entries stay in memory.
///
/// Each write encodes its value, and each read decodes the value. No operation throws: a node that cannot read its disk stops.
public struct StoredMap<Key: StoredKey, Value: Codable & Sendable>: Sendable {
    var box: RowsBox

    /// Creates an empty map.
    public init() { self.init(Rows()) }

    /// Creates an empty map. If it counts its entries, each write first reads the former value.
    public init(countingEntries: Bool) { self.init(Rows(isCounted: countingEntries)) }

    init(_ rows: Rows) { box = RowsBox(rows) }

    /// The number of entries; nil unless the map was made with ``init(countingEntries:)``.
    public var entryCount: Int? { box.rows.withLock { $0.counts?.total } }

    /// The value of a key; nil if there is none. Assigning nil removes the key.
    public subscript(key: Key) -> Value? {
        get {
            let rows = box.value
            return rows.orAbandon { try rows.value(for: key.rowKey).map { try $0.decoded(as: Value.self) } }
        }
        set {
            let key = key.rowKey
            let stored = newValue.map(RowValue.encode)
            let hash = key.hash(with: stored.map { $0.decoded })
            let growth = entryCount == nil ? 0 : (stored == nil ? 0 : 1) - (hasRow(key) ? 1 : 0)
            RowsBox.change(&box) { rows in
                rows.set(stored?.row, for: key, hash: hash)
                rows.counts?.add(growth)
            }
        }
    }

    private func hasRow(_ key: RowKey) -> Bool {
        let rows = box.value
        return rows.orAbandon { try rows.value(for: key) != nil }
    }

    /// The value of a key, or `value` if there is none. A change through this subscript adds the key.
    public subscript(key: Key, default value: @autoclosure () -> Value) -> Value {
        get { self[key] ?? value() }
        set { self[key] = .some(newValue) }
    }

    /// Removes a key, and returns its value; nil if there was none. Unlike assigning nil, this may read the disk.
    @discardableResult
    public mutating func removeValue(forKey key: Key) -> Value? { self[key].take() }

    /// Removes all entries, in constant time.
    public mutating func removeAll() { self = StoredMap(countingEntries: entryCount != nil) }
}

extension StoredMap: ExpressibleByDictionaryLiteral {
    /// Creates a map with some entries. Of two entries with one key, the later entry stays.
    public init(dictionaryLiteral entries: (Key, Value)...) {
        self.init()
        for (key, value) in entries { self[key] = .some(value) }
    }
}

extension Rows {
    /// Returns the result of a read. After an error the replica stops, and this function never returns.
    func orAbandon<Result>(_ read: () throws -> Result) -> Result {
        do { return try read() } catch { abandon(because: error) }
    }

    /// Stops the replica after a read has failed.
    func abandon(because error: any Error) -> Never {
        guard let table else {
            preconditionFailure("a type must decode the same bytes in the same way each time: \(error)")
        }
        table.database.abandon(because: error)
    }
}
