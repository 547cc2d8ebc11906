/// The name and the types that a keyed map has in one release, with the migrations from that release to the present release.
///
/// Only the code that `@Replicated` generates uses this type. Through it, the compiler checks that the migrations fit each other.
@_documentation(visibility: internal)
public struct KeyedMapForm<Key: ShardKey, Value: Codable & Sendable> {
    let name: String
    /// The migrations, the oldest first.
    let migrations: [any KeyedMigration]

    /// Returns the form that the map had before a ``Migrated(from:at:up:down:)``.
    public func migrated<Old>(
        from formerName: String, at level: Int, up: @escaping @Sendable (Old) -> Value,
        down: (@Sendable (Value) -> Old)? = nil
    ) -> KeyedMapForm<Key, Old> {
        let former = KeyedMapNames.Former(formerName, before: level, isReversible: down != nil)
        let migration = ValueMigration<Key, Old, Value>(former: former, name: name, up: up, down: down)
        return KeyedMapForm<Key, Old>(name: formerName, migrations: [migration] + migrations)
    }
}

extension KeyedMapForm {
    /// Creates the present form of a map. The closure only supplies the types, and is never called.
    public init<Actor: ReplicatedActor>(_ name: String, _ map: (isolated Actor) -> KeyedMap<Key, Value>) {
        self.init(name: name, migrations: [])
    }
}
