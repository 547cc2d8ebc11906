// A keyed map as a replicated property. The code that `@Replicated` generates calls the public methods of this file. A map in memory
// goes on to the general overloads.

extension StateHasher {
    /// Adds a property that is a keyed map.
    @_documentation(visibility: internal)
    public mutating func combine<Key, Value>(_ map: KeyedMap<Key, Value>, named name: String) {
        if let disk = map.entries.disk {
            disk.rows.hash(into: &self, named: name)
        } else {
            combine(map.entries.memory, named: name)
        }
    }

    /// Adds the keyed map of the actors by key, whose variables have some names.
    @_documentation(visibility: internal)
    public mutating func combine<Key, Value>(_ map: KeyedMap<Key, Value>, named name: String, fields: String) {
        if map.isOnDisk { combine(map, named: name) } else { combine(map.entries.memory, named: name, fields: fields) }
    }
}

extension StateWriter {
    /// Adds a property that is a keyed map.
    @_documentation(visibility: internal)
    @inlinable
    public mutating func write<Key, Value>(_ map: KeyedMap<Key, Value>, named name: String) {
        func writeInMemory(_ map: some StateCollection) { write(map, named: name) }
        if let disk = map.entries.disk { disk.write(to: &self, named: name) } else { writeInMemory(map) }
    }
}

extension StateReader {
    /// Returns the value of a property that is a keyed map, or `current` if the snapshot lacks it.
    ///
    /// - Throws: `decodingFailed`, which names the property.
    @_documentation(visibility: internal)
    @inlinable
    public func read<Key, Value>(_ name: String, or current: KeyedMap<Key, Value>) throws -> KeyedMap<Key, Value> {
        func readInMemory<Map: StateCollection>(_ current: Map) throws -> Map { try read(name, or: current) }
        return try readOnDisk(name, or: current) ?? readInMemory(current)
    }

    /// Returns nil for a map in memory.
    @usableFromInline
    func readOnDisk<Key, Value>(_ name: String, or current: KeyedMap<Key, Value>) throws -> KeyedMap<Key, Value>? {
        var map = current
        if let disk = map.entries.ownDisk() {
            try disk.rows.read(name, from: self)
            return map
        }
        guard try rowMigrations[name] != nil || isReferenceToRows(name) else { return nil }
        throw LockstepError(
            .decodingFailed,
            "The snapshot has the keyed map \"\(name)\" on disk, and this node keeps it in memory. Set `keyedStorage` to `.disk`, or give `lockstep store` the option --on-disk."
        )
    }
}
