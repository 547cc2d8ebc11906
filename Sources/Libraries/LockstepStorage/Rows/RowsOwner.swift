import Lockstep
import Synchronization

/// A map with rows, as the runtime sees it.
protocol RowsOwner: StoredCollection {
    associatedtype Key: Codable & Sendable
    associatedtype Value: Codable & Sendable

    /// The name of the encoding of the keys.
    static var keyForm: String { get }
    var box: RowsBox { get set }

    func decode(_ key: RowKey, _ value: RowValue) throws -> (key: Key, value: Value)
}

extension RowsOwner {
    static var shape: StateCollectionShape { .map(key: Key.self, value: Value.self) }
    var form: RowForm { .of(Self.self) }
    var databaseType: any StateDatabase.Type { MapDatabase.self }
    var rowsObject: AnyObject { box }
    var knownCount: Int? { box.rows.withLock { $0.counts?.total } }
    var countInMemory: Int? { box.rows.withLock { $0.writeSums == nil ? $0.changes.count : nil } }

    func captured() -> any StoredCollection {
        var copy = self
        copy.box = RowsBox(box.value)
        return copy
    }

    func hash(into hasher: inout StateHasher, named name: String) {
        box.value.hash(into: &hasher, named: name, form: form)
    }

    func forEachEntry(_ body: (() throws -> EntryWriter) throws -> Void) throws {
        try box.value.forEach { key, value in
            try body {
                if case .unstorable(_, let error) = value { throw error }
                let entry = try decode(key, value)
                return { writer in
                    try writer.write(entry.key)
                    try writer.write(entry.value)
                }
            }
        }
    }
}

extension Rows {
    /// Visits all rows outside of a method. A failed read is reported to the node, and thrown.
    func forEach(_ body: (RowKey, RowValue) throws -> Void) throws {
        var scan = RowScan(self)
        func next() throws -> (key: RowKey, value: RowValue)? {
            if let table { try table.database.reportingFailure { try scan.next() } } else { try scan.next() }
        }
        while let row = try next() { try body(row.key, row.value) }
    }
}

extension StateReader {
    /// Returns the rows that a reference in the snapshot stands for.
    ///
    /// - Parameter form: The form of this release; nil if the rows are about to be migrated.
    func rows(at reference: [UInt8], as form: RowForm?) throws -> Rows {
        guard let database = database as? MapDatabase else {
            throw WireError.malformed(offset: 0, reason: "the rows are in a data directory")
        }
        let reference: MapCheckpoint.Reference = try WireReader.value(in: reference)
        return try reference.rows(in: database, as: form ?? reference.form)
    }

    /// Writes the changes of a map that is being filled, if they have grown large.
    func writeIfLarge(_ box: RowsBox) throws {
        guard box.rows.withLock({ $0.changedBytes }) >= MapDatabase.changedBytesMax else { return }
        try (database as? MapDatabase)?.writePart(of: box)
    }

    /// Ends the reading of a map. The audit cannot compare a converted map until the next view.
    func finish(_ box: inout RowsBox) {
        guard database != nil else { return }
        RowsBox.change(&box) { $0.writeSums = $0.writeSums ?? WriteSums(isWhole: false) }
    }
}
