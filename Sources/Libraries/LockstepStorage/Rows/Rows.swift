import Lockstep
import Synchronization

/// The encoded entries of a stored map: recent changes in memory, over a table that never changes.
struct Rows: Sendable {
    /// The last write of a key. The tree encodes a change only to hash it.
    struct Change: Codable, WireCodable, Sendable {
        /// Nil for a removal.
        var value: RowValue?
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
    /// Nil unless the map is a property of a durable actor.
    var writeSums: WriteSums?
    /// The number of rows, which their map keeps up to date; nil if the map does not count. A map that is not keyed has only slot 0.
    var counts: SlotCounts?
    /// The key that was last found by its rank, with the number of rows below that key. A walk by ranks goes on from there.
    var bookmark: (rank: Int, key: RowKey)?
    /// A number that is new in each update.
    private var update: UInt64 = 0

    init(isCounted: Bool = false) { counts = isCounted ? SlotCounts() : nil }

    init(_ table: Table?, formerForms: [RowForm], writeSums: WriteSums?) {
        self.table = table
        self.formerForms = formerForms
        self.writeSums = writeSums
    }

    /// Adds the hashes for the audit. Releases with different types write different bytes, so only those of one form are compared.
    func hash(into hasher: inout StateHasher, named name: String, form: RowForm) {
        guard let writeSums else { return hasher.combine(changes.digest, named: name, fields: form.fingerprint) }
        if writeSums.isWhole { hasher.combine(writeSums.present, named: name, fields: form.fingerprint) }
        for view in writeSums.ended {
            hasher.combine(view.sum, named: name, fields: "\(form.fingerprint) \(view.index)")
        }
    }

    /// The error of a value that cannot be stored; nil if there is none.
    var unstorableError: (any Error)? {
        for case .unstorable(_, let error)? in changes.lazy.map(\.value.value) { return error }
        return nil
    }

    func value(for key: RowKey, caching form: Table.CachedForm = { .encoded($0) }) throws -> RowValue? {
        if let change = changes[key] { return change.value }
        return try table?.value(for: key, caching: form)
    }

    /// Returns nil if the answer would need the disk.
    func cachedValue(for key: RowKey) -> RowValue?? {
        if let change = changes[key] { return .some(change.value) }
        guard let table else { return .some(nil) }
        return table.cachedValue(for: key)
    }

    /// Sets or removes the value of a key, and reads nothing from the disk.
    mutating func set(_ value: RowValue?, for key: RowKey, hash: UInt64) {
        let needsChange = value != nil || writeSums != nil || table != nil
        let change = needsChange ? Change(value: value, hash: hash, update: update) : nil
        let former = exchange(&changes[key], with: change)
        changedBytes += Self.bytes(of: change, key) - Self.bytes(of: former, key)
        // Only an update's last write of a key counts, because a loop over `anyOrder` has other values in between.
        if let former, former.update == update { writeSums?.present &-= former.hash }
        writeSums?.present &+= hash
    }

    private static func bytes(of change: Change?, _ key: RowKey) -> Int {
        guard let change else { return 0 }
        return switch change.value {
        case .encoded(let value)?: changeBytes + key.bytes.count + value.count
        case .unencoded(let value)?: changeBytes + key.bytes.count + value.byteCount
        case .unstorable?: 0
        case nil: changeBytes + key.bytes.count
        }
    }

    /// Ends an entry of a durable group's log.
    mutating func endEntry(viewIndex: UInt64?) {
        update += 1
        if writeSums == nil { writeSums = WriteSums(present: changes.digest) }
        if let viewIndex { writeSums?.beginView(at: viewIndex) }
    }

    /// Leaves the present view out of the audit. A later write of the same update could not take back the hash of a spilled write.
    mutating func noteSpill() {
        writeSums = writeSums ?? WriteSums()
        writeSums?.isWhole = false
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

    /// Changes the rows of one map.
    static func change(_ box: inout RowsBox, _ body: (inout Rows) -> Void) {
        if !isKnownUniquelyReferenced(&box) { box = RowsBox(box.value) }
        MapDatabase.spill(box)
        box.rows.withLock { body(&$0) }
    }
}
