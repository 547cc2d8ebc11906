import Lockstep
import Synchronization

/// The encoded entries of a stored map: recent changes in memory, over a table that never changes.
struct Rows: Sendable {
    enum Value: Sendable {
        case encoded([UInt8])
        /// A value that cannot be encoded and decoded again. It stays in memory, and snapshots fail until it is replaced.
        case unstorable(any Sendable, any Error)
    }

    /// The last write of a key. The tree encodes a change only to hash it.
    struct Change: Codable, WireCodable, Sendable {
        /// Nil for a removal.
        var value: Value?
        let hash: UInt64
        var update: UInt64 = 0

        private enum CodingKeys: CodingKey { case hash }

        func write(to writer: inout WireWriter) throws { try writer.write(hash) }
    }

    /// The memory that a change takes beside its key and its value, roughly.
    private static let changeBytes = 192

    /// Nil until some changes have been written to a database.
    private(set) var table: Table?
    private(set) var changes = ReplicatedSortedMap<RowKey, Change>()
    /// The memory of the changes that a database could take.
    private(set) var changedBytes = 0
    /// The types with which earlier releases have written rows of the table.
    private(set) var formerForms: [RowForm] = []
    /// The sum of the hashes of all writes in this view; nil unless the map is a property of a durable actor.
    private(set) var writeSum: UInt64?
    /// A number that is new in each update.
    private var update: UInt64 = 0

    init() {}

    init(_ table: Table?, formerForms: [RowForm], writeSum: UInt64?) {
        self.table = table
        self.formerForms = formerForms
        self.writeSum = writeSum
    }

    /// The hash for the audit. A hash of the rows on disk would need a read for each write.
    var digest: UInt64 { writeSum ?? changes.digest }

    /// The error of a value that cannot be stored; nil if there is none.
    var unstorableError: (any Error)? {
        for case .unstorable(_, let error)? in changes.lazy.map(\.value.value) { return error }
        return nil
    }

    func value(for key: RowKey) throws -> Value? {
        if let change = changes[key] { return change.value }
        return try table?.value(for: key).map(Value.encoded)
    }

    /// Sets or removes the value of a key, and reads nothing from the disk.
    mutating func set(_ value: Value?, for key: RowKey, hash: UInt64) {
        let needsChange = value != nil || writeSum != nil
        let change = needsChange ? Change(value: value, hash: hash, update: update) : nil
        let former = exchange(&changes[key], with: change)
        changedBytes += Self.bytes(of: change, key) - Self.bytes(of: former, key)
        // Only an update's last write of a key counts, because a loop over `anyOrder` has other values in between.
        if let former, former.update == update { writeSum? &-= former.hash }
        writeSum? &+= hash
    }

    private static func bytes(of change: Change?, _ key: RowKey) -> Int {
        guard let change else { return 0 }
        return switch change.value {
        case .encoded(let value)?: changeBytes + key.bytes.count + value.count
        case .unstorable?: 0
        case nil: changeBytes + key.bytes.count
        }
    }

    /// Ends an entry of a durable group's log.
    mutating func endEntry(beginsView: Bool) {
        update += 1
        writeSum = beginsView ? 0 : digest
    }

    /// Goes on from a table that has all storable changes.
    mutating func rebase(on table: Table?) {
        self.table = table
        changedBytes = 0
        for (key, change) in exchange(&changes, with: .init()) {
            if case .unstorable? = change.value { changes[key] = change }
        }
    }
}

extension Rows.Change {
    init(wire reader: inout WireReader) throws { self.init(hash: try reader.read()) }
}

/// The rows of equal copies of a map. A database replaces them in place by equal rows, and a write first gets a box of its own.
final class RowsBox: Sendable {
    let rows: Mutex<Rows>

    init(_ rows: Rows) { self.rows = Mutex(rows) }

    var value: Rows { rows.withLock { $0 } }
}

/// A stored map of any types.
protocol RowsOwner: StoredCollection {
    var box: RowsBox { get }
    var form: RowForm { get }
}
