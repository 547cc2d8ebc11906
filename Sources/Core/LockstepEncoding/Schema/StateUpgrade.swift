/// Checks that a later release of an actor has a place for all the state of an earlier release.
///
/// The comparison of two schemas covers the properties that both have. This check covers the properties that only one has.
package struct StateUpgrade {
    /// A release, and the words that say where it is, such as the name of a member.
    private struct Release {
        let schema: ActorSchema
        let place: String

        var keyedMaps: [KeyedMapNames] { schema.keyedMaps ?? [] }

        /// The names of all properties that may have former names.
        var lineages: [KeyedMapNames] { keyedMaps + (schema.migratedProperties ?? []) }

        /// The names of the stored properties, without the names that migrations have replaced.
        var properties: Set<String> { Set(schema.properties.keys).subtracting(lineages.flatMap(\.former).map(\.name)) }

        /// All names under which the release may have saved or sent the entries of keyed maps.
        var keyedNames: Set<String> { Set(keyedMaps.flatMap(\.all)) }
    }

    private let old: Release
    private let new: Release

    /// Returns the reason why a release would lose state that is on a disk; nil if it keeps the state.
    static func loss(reading stored: ActorSchema, by schema: ActorSchema) -> String? {
        // After a rollback, the levels of the log and of the snapshot say whether the later release has left any state.
        guard stored.level <= schema.level else { return nil }
        let disk = Release(schema: stored, place: "the disk")
        return StateUpgrade(old: disk, new: Release(schema: schema, place: "this release")).loss
    }

    /// Returns the reason why two members would lose state if they ran side by side; nil if they keep the state.
    package static func loss(running schema: ActorSchema, on here: String, beside other: ActorSchema, on there: String)
        -> String?
    {
        let joiner = Release(schema: schema, place: here)
        let member = Release(schema: other, place: there)
        let upgrade =
            schema.level < other.level ? StateUpgrade(old: joiner, new: member) : StateUpgrade(old: member, new: joiner)
        return upgrade.loss ?? upgrade.variableWithoutLevel ?? upgrade.keyedMapWithoutLevel
            ?? upgrade.irreversibleMigration
    }

    private var loss: String? {
        lostVariable ?? lostKeyedMap ?? misplacedMigration ?? misnamedMigration ?? newlyKeyedProperty ?? changedKeys
            ?? renamedProperty
    }

    // MARK: - Rules for every upgrade

    private var lostVariable: String? {
        guard let former = old.schema.variables else { return nil }
        return new.schema.variables?.loss(since: former, at: old.schema.level, here: new.place, there: old.place)
    }

    /// Logs, snapshots and messages may hold entries under each name that a keyed map has ever had.
    private var lostKeyedMap: String? {
        guard let name = old.keyedNames.subtracting(new.keyedNames).min() else { return nil }
        return """
            the entries of the keyed map "\(name)" on \(old.place) have no place on \(new.place); keep that `KeyedMap`, or \
            name it in `@Migrated(from:at:up:down:)` or `@Renamed(from:)`
            """
    }

    /// A migration at the wrong level would not run, or would run on values that are migrated already.
    private var misplacedMigration: String? {
        let level = old.schema.level
        for names in new.lineages {
            let expected = names.name(at: level)
            guard let found = old.properties.intersection(names.all).subtracting([expected]).min() else { continue }
            return """
                at level \(level) a property is "\(found)" on \(old.place), and "\(expected)" on \(new.place); give \
                `@Migrated` the level of the first release that has the new name
                """
        }
        return nil
    }

    /// The migration of the next level must find its former property. Otherwise the property that goes was probably meant.
    private var misnamedMigration: String? {
        let formerNames = (new.schema.migratedProperties ?? []).flatMap(\.former).filter {
            $0.level == old.schema.level + 1
        }
        guard let missing = Set(formerNames.map(\.name)).subtracting(old.properties).min(),
            let removed = old.properties.subtracting(new.schema.properties.keys).min()
        else { return nil }
        return """
            `@Migrated` on \(new.place) names "\(missing)", which is not on \(old.place), and "\(removed)" is only there, so a value \
            would be lost; give the attribute the property's stored name
            """
    }

    /// The entries of such a property are not in the shards of their keys.
    private var newlyKeyedProperty: String? {
        guard old.schema.keyedMaps != nil,
            let name = old.properties.subtracting(old.keyedNames).intersection(new.keyedNames).min()
        else { return nil }
        return
            "\"\(name)\" is `@PerShard` on \(old.place), and a keyed map on \(new.place); give the keyed map a new name"
    }

    /// The releases would run one call in different shards.
    private var changedKeys: String? {
        guard old.schema.keyedMaps != nil else { return nil }
        for method in new.schema.methods {
            guard let same = old.schema.methods.first(where: { method.numbers.contains($0.number) }),
                same.keyPositions(in: same.number) != method.keyPositions(in: same.number)
            else { continue }
            return
                "\(method.name) has other keys on \(new.place) than on \(old.place); add a method with another name for these keys"
        }
        return nil
    }

    /// A property that goes while another property comes was probably renamed, unless a migration is there to decide.
    private var renamedProperty: String? {
        let migrates = new.schema.migrationLevels?.contains { $0 > old.schema.level } == true
        let inherited = new.lineages.filter { !old.properties.isDisjoint(with: $0.all) }.map(\.current)
        guard !migrates,
            let removed = old.properties.subtracting(new.schema.properties.keys).min(),
            let added = new.properties.subtracting(old.properties).subtracting(inherited).min()
        else { return nil }
        return """
            the property "\(removed)" is only on \(old.place) and "\(added)" is only on \(new.place), so a value would be lost; \
            use `@Renamed(from:)`, `@Migrated(from:at:up:)`, or a `@Migration` to a level above \(old.schema.level), which may be empty to drop the value
            """
    }

    // MARK: - Rules for releases that run side by side

    /// An actor that passes through a member of the old release would lose the variable's value, and other actors would keep theirs.
    private var variableWithoutLevel: String? {
        guard let former = old.schema.variables,
            let name = new.schema.variables?.unmarkedAddition(to: former, at: old.schema.level)
        else { return nil }
        let level = max(new.schema.level, old.schema.level + 1)
        return """
            the variable "\(name)" is only on \(new.place), so \(old.place) would lose its values; mark it `@Since(\(level))` in a \
            release of level \(level), or stop all members before the upgrade
            """
    }

    /// Only the level keeps the old release out after the new map has got entries.
    private var keyedMapWithoutLevel: String? {
        guard old.schema.level == new.schema.level, old.schema.keyedMaps != nil,
            let name = new.keyedNames.subtracting(old.keyedNames).min()
        else { return nil }
        return
            "the keyed map \"\(name)\" is new on \(new.place), whose level is that of \(old.place); raise `@Replicated(level:)`"
    }

    private var irreversibleMigration: String? {
        let pending = new.keyedMaps.flatMap(\.former).filter { $0.level > old.schema.level }
        guard let migration = pending.first(where: { !$0.isReversible }) else { return nil }
        return """
            the migration from "\(migration.name)" on \(new.place) has no `down`, so \(old.place) could not read its entries; \
            add `down`, or stop all members before the upgrade
            """
    }
}

extension ActorSchema.Method {
    /// Returns the positions of the keys among the parameters of one form of the method. An omitted key has the position nil.
    fileprivate func keyPositions(in form: UInt32) -> Set<Int?> {
        let omitted = (shorterForms ?? []).prefix(numbers.firstIndex(of: form) ?? 0).map(\.place)
        let names = (parameterNames ?? []).enumerated().filter { !omitted.contains($0.offset) }.map(\.element)
        return Set((keys ?? []).map { names.firstIndex(of: $0) })
    }
}
