import Lockstep
import Synchronization

// A stored map as a replicated property. The code that `@Replicated` generates calls the public methods of this file.

/// A stored map as the runtime sees it.
private struct Property<Key: StoredKey, Value: Codable & Sendable>: RowsOwner {
    var box: RowsBox

    static var keyForm: String { Key.storedKeyForm }

    func decode(_ key: RowKey, _ value: RowValue) throws -> (key: Key, value: Value) {
        try (key.decoded(), value.decoded())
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
        let isCounted = current.entryCount != nil
        var map = StoredMap<Key, Value>(countingEntries: isCounted)
        let isPresent = try readStored(name) { reader in
            let key = try reader.read(Key.self)
            map[key] = .some(try reader.read(Value.self))
            try writeIfLarge(map.box)
        } reference: { bytes in
            var rows = try rows(at: bytes, as: .of(Property<Key, Value>.self))
            if isCounted, rows.counts == nil {
                var counts = SlotCounts()
                try rows.forEach { _, _ in counts.add(1) }
                rows.counts = counts
            }
            map = StoredMap(rows)
        }
        if !isPresent { map = current }
        finish(&map.box)
        return map
    }

    /// Refuses a constant. An unavailable overload would lose to the generic overload.
    @_documentation(visibility: internal)
    @available(*, deprecated, message: "a 'StoredMap' must be a 'var'")
    public func check<Key, Value>(_ current: StoredMap<Key, Value>, named name: String) throws {
        throw LockstepError(.unsupported, "The stored map \"\(name)\" is a constant. Declare it with `var`.")
    }
}
