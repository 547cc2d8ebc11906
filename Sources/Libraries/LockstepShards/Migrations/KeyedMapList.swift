/// The keyed maps of an actor, with their migrations. Only the code that `@Replicated` generates uses this type.
@_documentation(visibility: internal)
public struct KeyedMapList: Sendable {
    /// The migrations of each map, the oldest first, by the map's present name.
    private var migrations: [String: [any KeyedMigration]] = [:]
    /// The type of each map's keys, by the map's present name.
    private var keyTypes: [String: any ShardKey.Type] = [:]
    /// The present name for each name that a map has ever had. The runtime's own tables keep their names.
    private(set) var presentNames = Dictionary(
        uniqueKeysWithValues: KeyTableName.allCases.map { ($0.rawValue, $0.rawValue) })
    /// The lowest level of a release that can read the entries that this release sends.
    private(set) var leastReaderLevel = 1
    /// True if the actor also has a `@PerShard` property.
    public var hasPerShardState = false

    /// Creates a list without maps.
    public init() {}

    /// Adds a map, by its oldest form.
    public mutating func add<Key, Value>(_ oldest: KeyedMapForm<Key, Value>) {
        let name = oldest.migrations.last?.name ?? oldest.name
        migrations[name] = oldest.migrations
        keyTypes[name] = Key.self
        presentNames[name] = name
        for former in oldest.migrations.map(\.former) {
            presentNames[former.name] = name
            if !former.isReversible { leastReaderLevel = max(leastReaderLevel, former.level) }
        }
    }

    func describe(to schema: inout SchemaBuilder) {
        for (name, migrations) in migrations.sorted(by: { $0.key < $1.key }) {
            guard let keyType = keyTypes[name] else { preconditionFailure("each map must have a key type") }
            schema.add(
                keyedMap: KeyedMapNames(
                    name, former: migrations.map(\.former), samplePositions: keyType.samplePositions),
                formerTypes: migrations.map(\.formerType))
        }
    }

    /// Brings the maps of a snapshot to their present forms.
    func migrate(_ reader: inout StateReader) throws {
        for migration in migrations.values.joined() {
            try reader.migrate(
                to: migration.former.level, migration.name, fromMap: migration.former.name, migration.migrate)
        }
    }

    /// Returns entries of any release in the present form of their map; nil if this release does not have their map.
    func upgrade(_ entries: MapEntries) throws -> MapEntries? {
        guard let name = presentNames[entries.name] else { return nil }
        var entries = entries
        for migration in migrations[name, default: []] where migration.former.name == entries.name {
            entries = try migration.upgrade(entries)
        }
        return entries
    }

    /// Returns true if the entries of some map travel in an older form at a level.
    func hasOlderForms(at level: Int) -> Bool {
        migrations.values.joined().contains { $0.former.level > max(level, leastReaderLevel) }
    }

    /// Returns entries in the form that their map has at a level, or at ``leastReaderLevel`` if that is higher. Entries that an older
    /// form cannot hold exactly keep their newer form.
    func downgrade(_ entries: MapEntries, to level: Int, noteLoss: (LockstepError) -> Void) throws -> MapEntries {
        var result = entries
        for migration in migrations[entries.name, default: []].reversed()
        where migration.former.level > max(level, leastReaderLevel) {
            do {
                result = try migration.downgrade(result)
            } catch let loss as LockstepError where loss.code == .schemaMismatch {
                noteLoss(loss)
                break
            }
        }
        return result
    }

    /// Returns the level of the first release that knows the form of some entries.
    func level(of entries: MapEntries) -> Int {
        guard let name = presentNames[entries.name] else { return 1 }
        return migrations[name]?.first { $0.name == entries.name }?.former.level ?? 1
    }
}
