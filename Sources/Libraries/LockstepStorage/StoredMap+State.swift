import Lockstep
import Synchronization

// A stored map as a replicated property. The code that `@Replicated` generates calls the public methods of this file.

/// A stored map as the runtime sees it.
private struct Property<Key: StoredKey, Value: Codable & Sendable>: RowsOwner {
    let box: RowsBox

    static var shape: StateCollectionShape { .map(key: Key.self, value: Value.self) }

    var form: RowForm { .of(StoredMap<Key, Value>.self) }
    var databaseType: any StateDatabase.Type { MapDatabase.self }
    var countInMemory: Int? { box.rows.withLock { $0.writeSums == nil ? $0.changes.count : nil } }

    func captured() -> any StoredCollection { Property(box: RowsBox(box.value)) }

    func hash(into hasher: inout StateHasher, named name: String) {
        box.value.hash(into: &hasher, named: name, form: form)
    }

    func forEachEntry(_ body: (() throws -> EntryWriter) throws -> Void) throws {
        var scan = RowScan(box.value)
        let database = scan.rows.table?.database
        func next() throws -> (key: RowKey, value: Rows.Value)? {
            if let database { try database.reportingFailure { try scan.next() } } else { try scan.next() }
        }
        while let row = try next() {
            try body {
                if case .unstorable(_, let error) = row.value { throw error }
                let key = try StoredMap<Key, Value>.decode(row.key)
                let value = try StoredMap<Key, Value>.decode(row.value)
                return { writer in
                    try writer.write(key)
                    try writer.write(value)
                }
            }
        }
    }
}

extension SchemaBuilder {
    /// Adds a property that is a stored map. The closure only supplies the type and is never called.
    @_documentation(visibility: internal)
    public mutating func add<Actor: ReplicatedActor, Key, Value>(
        property name: String, _ value: (isolated Actor) -> StoredMap<Key, Value>
    ) {
        add(storedMap: name, Property<Key, Value>.self)
    }
}

extension StateHasher {
    /// Adds a property that is a stored map.
    @_documentation(visibility: internal)
    public mutating func combine<Key, Value>(_ map: StoredMap<Key, Value>, named name: String) {
        Property<Key, Value>(box: map.box).hash(into: &self, named: name)
    }
}

extension StateWriter {
    /// Adds a property that is a stored map.
    @_documentation(visibility: internal)
    public mutating func write<Key, Value>(_ map: StoredMap<Key, Value>, named name: String) {
        write(stored: Property<Key, Value>(box: map.box), named: name)
    }
}

extension StateReader {
    /// Returns the value of a property that is a stored map, or `current` if the snapshot lacks it. The property may have been a map in memory.
    ///
    /// - Throws: `decodingFailed`, which names the property.
    @_documentation(visibility: internal)
    public func read<Key, Value>(_ name: String, or current: StoredMap<Key, Value>) throws -> StoredMap<Key, Value> {
        let database = database as? MapDatabase
        var map = StoredMap<Key, Value>()
        let isPresent = try readStored(name) { reader in
            let key = try reader.read(Key.self)
            map[key] = .some(try reader.read(Value.self))
            if map.box.value.changedBytes >= MapDatabase.changedBytesMax { try database?.writePart(of: map.box) }
        } reference: { bytes in
            guard let database else { throw WireError.malformed(offset: 0, reason: "the rows are in a data directory") }
            let reference: MapCheckpoint.Reference = try WireReader.value(in: bytes)
            map = StoredMap(try reference.rows(in: database, as: .of(StoredMap<Key, Value>.self)))
        }
        var rows = (isPresent ? map : current).box.value
        if database != nil, rows.writeSums == nil { rows.writeSums = WriteSums(isWhole: false) }
        return StoredMap(rows)
    }

    /// Refuses a constant. An unavailable overload would lose to the generic overload.
    @_documentation(visibility: internal)
    @available(*, deprecated, message: "a 'StoredMap' must be a 'var'")
    public func check<Key, Value>(_ current: StoredMap<Key, Value>, named name: String) throws {
        throw LockstepError(.unsupported, "The stored map \"\(name)\" is a constant. Declare it with `var`.")
    }
}
