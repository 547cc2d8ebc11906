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
/// The map is a value, and a copy takes constant time. It has no `count`, so that a write reads nothing. It is not `Codable`, so it cannot
/// be an argument, a result or a part of another value. In a group that is not durable, all entries stay in memory.
///
/// Each write encodes its value, and each read decodes the value. No operation throws: a node that cannot read its disk stops.
public struct StoredMap<Key: StoredKey, Value: Codable & Sendable>: Sendable {
    private(set) var box: RowsBox

    /// Creates an empty map.
    public init() { self.init(Rows()) }

    init(_ rows: Rows) { box = RowsBox(rows) }

    /// The value of a key; nil if there is none. Assigning nil removes the key.
    public subscript(key: Key) -> Value? {
        get {
            let rows = box.value
            return rows.orAbandon { try rows.value(for: key.rowKey).map(Self.decode) }
        }
        set {
            let key = key.rowKey
            let value = newValue.map(Self.encode)
            let hash = StateHasher.digest { writer in
                try key.write(to: &writer)
                // The decoded copy is what another replica hashes after a state transfer.
                if let value { try writer.write(value.decoded) }
            }
            if !isKnownUniquelyReferenced(&box) { box = RowsBox(box.value) }
            box.rows.withLock { $0.set(value?.row, for: key, hash: hash) }
        }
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
    public mutating func removeAll() { self = StoredMap() }

    // MARK: - Encoding

    /// Encodes a value, and decodes it again. A row that cannot be decoded would stop each replica that reads it.
    private static func encode(_ value: Value) -> (row: Rows.Value, decoded: Value) {
        do {
            let bytes = try WireWriter.bytes(of: value)
            return (.encoded(bytes), try WireReader.value(in: bytes))
        } catch {
            return (.unstorable(Unstorable(value: value), error), value)
        }
    }

    /// Keeps a cast from unwrapping a value that is an optional.
    private struct Unstorable { let value: Value }

    static func decode(_ row: Rows.Value) throws -> Value {
        do {
            switch row {
            case .encoded(let bytes): return try WireReader.value(in: bytes)
            case .unstorable(let kept as Unstorable, _): return kept.value
            case .unstorable(_, let error): throw error
            }
        } catch {
            throw undecodable(because: "\(error)")
        }
    }

    static func decode(_ row: RowKey) throws -> Key {
        var bytes = row.bytes[...]
        guard let key = Key(storedKey: &bytes), bytes.isEmpty else { throw undecodable(because: "its key is invalid") }
        return key
    }

    private static func undecodable(because reason: String) -> LockstepError {
        LockstepError(
            .decodingFailed,
            "This node has stopped, because it cannot decode a row of a \(Self.self): \(reason). Run a release that accepts all stored rows."
        )
    }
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
        do {
            return try read()
        } catch {
            guard let table else {
                preconditionFailure("a type must decode the same bytes in the same way each time: \(error)")
            }
            table.database.abandon(because: error)
        }
    }
}
