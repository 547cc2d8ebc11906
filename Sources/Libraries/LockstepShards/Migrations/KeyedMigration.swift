/// One ``Migrated(from:at:up:down:)`` of a keyed map, without the types of its entries.
protocol KeyedMigration: Sendable {
    var former: KeyedMapNames.Former { get }
    /// The type of the map before the migration.
    var formerType: any Sendable.Type { get }
    /// The name of the map after the migration.
    var name: String { get }

    /// Returns the encoded entries of a snapshot's former map as entries of the migrated map.
    ///
    /// - Throws: `schemaMismatch` for a value that could not travel to a shard of the former release.
    func migrate(_ entries: [UInt8]) throws -> [UInt8]

    /// Returns entries of the former map as entries of the migrated map.
    func upgrade(_ entries: MapEntries) throws -> MapEntries

    /// Returns entries of the migrated map as entries of the former map; unchanged if the migration has no inverse.
    ///
    /// - Throws: `schemaMismatch` for a value that the former map cannot hold exactly.
    func downgrade(_ entries: MapEntries) throws -> MapEntries
}

/// A migration with the types of its entries.
struct ValueMigration<Key: ShardKey, Old: Codable & Sendable, New: Codable & Sendable>: KeyedMigration {
    let former: KeyedMapNames.Former
    let name: String
    let up: @Sendable (Old) -> New
    let down: (@Sendable (New) -> Old)?

    var formerType: any Sendable.Type { KeyedMap<Key, Old>.self }

    func migrate(_ entries: [UInt8]) throws -> [UInt8] {
        try convert(MapEntries(name: former.name, bytes: entries), to: name) { (key, value: Old) -> New in
            let migrated = up(value)
            if let down, let error = try loss(of: migrated, sentAs: down(migrated), for: key) { throw error }
            return migrated
        }.bytes
    }

    func upgrade(_ entries: MapEntries) throws -> MapEntries {
        try convert(entries, to: name) { _, value in up(value) }
    }

    func downgrade(_ entries: MapEntries) throws -> MapEntries {
        guard let down else { return entries }
        return try convert(entries, to: former.name) { (key, value: New) -> Old in
            let old = down(value)
            if let error = try loss(of: value, sentAs: old, for: key) { throw error }
            return old
        }
    }

    private func convert<From: Decodable, To: Encodable>(
        _ entries: MapEntries, to name: String, _ convertValue: (Key, From) throws -> To
    ) throws -> MapEntries {
        var writer = WireWriter()
        try WireReader.readAll(of: entries.bytes) { reader in
            let key = try reader.read(Key.self)
            let value = try reader.read(From.self)
            try writer.write(key)
            try writer.write(convertValue(key, value))
        }
        return MapEntries(name: name, bytes: writer.bytes)
    }

    /// Returns an error if a value would change on its way to another shard.
    private func loss(of value: New, sentAs old: Old, for key: Key) throws -> LockstepError? {
        guard try WireWriter.bytes(of: up(old)) != WireWriter.bytes(of: value) else { return nil }
        return LockstepError(
            .schemaMismatch,
            """
            The value of the key \(String(reflecting: key).prefix(200)) in "\(name)" changes when it passes through `down` and `up`. \
            Make `down` the inverse of `up`, and store only values that "\(former.name)" can hold until the group has level \
            \(former.level).
            """)
    }
}
