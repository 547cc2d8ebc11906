import SwiftSyntax
import SwiftSyntaxBuilder

/// The struct in which a shard stores the variables of an actor by key.
///
/// Each level with a `@Migrated` variable nests one more struct, `Former`, with the variables as they were before that level. The keyed
/// map of the actors then migrates from one struct to the next, like any other keyed map.
struct ActorStateExpansion {
    /// `checkTypes` reports a variable that is not `Sendable` at the user's line, so the struct must not report it again.
    private static let conformances = "LockstepShards.ActorState, @unchecked Swift.Sendable"

    let actor: ActorDescription

    private var variables: [ActorVariable] { actor.variables }
    private var access: String { actor.access }

    /// The first level of each form of the struct, the latest first.
    private var levels: [Int] { Set(variables.flatMap(\.property.migrations).map(\.level) + [1]).sorted(by: >) }

    private func typeName(ofForm form: Int) -> String { "LockstepState" + String(repeating: ".Former", count: form) }

    private func mapName(ofForm form: Int) -> String { "state.\(levels[form])" }

    /// Returns the migration of a variable from a former form to the next form.
    private func migration(of variable: ActorVariable, from form: Int) -> MigratedDescription? {
        variable.property.migrations.first { $0.level == levels[form - 1] }
    }

    private func isReversible(_ form: Int) -> Bool {
        variables.compactMap { migration(of: $0, from: form) }.allSatisfy {
            $0.function("down", inside: actor.name) != nil
        }
    }

    /// Returns the keyed map of all actors, as a property of the shard's instance.
    func keyedMap(index: Int) -> PropertyDescription {
        let migrations = levels.indices.dropFirst().compactMap { form in
            let type = typeName(ofForm: form)
            let functions =
                "up: { (old: \(type)) in old.upgraded }" + (isReversible(form) ? ", down: { \(type)($0) }" : "")
            let source = "@Migrated(from: \(mapName(ofForm: form).quoted), at: \(levels[form - 1]), \(functions))"
            return MigratedDescription(AttributeSyntax("\(raw: source)"))
        }
        return PropertyDescription(
            name: "lockstepActors.states", oldName: mapName(ofForm: 0), index: index, place: nil, isConstant: false,
            isObserved: false, isKeyedMap: true, migrations: migrations)
    }

    /// The schema's entries for the names and the initial values of the variables.
    var schemaItems: [String] {
        guard actor.canConform, !variables.isEmpty else { return [] }
        let names = variables.map { variable in
            let property = variable.property
            let since = variable.since.map { ", since: \($0)" } ?? ""
            let former = property.migrations.reversed().map { "(\($0.formerName.quoted), \($0.level))" }
            return "schema.add(variable: \(property.label), former: [\(former.joined(separator: ", "))]\(since))"
        }
        return names + ["LockstepState().addInitialValues(to: &schema)"]
    }

    /// The source of the struct.
    var member: String {
        let copies = variables.map { "self.\($0.field) = actor.\($0.property.name)" }
        let loads = variables.map { "actor.\($0.property.name) = self.\($0.field)" }
        let checks = variables.flatMap { variable in
            let code = "Self.require(self.\(variable.field))"
            return variable.property.place?.reporting(code) ?? [code]
        }
        let changes = variables.map {
            "try self.hashes.note(self.\($0.field), at: \($0.property.index), since: previous.\($0.field), previous.hashes)"
        }
        let conversions = [
            "\(access)static var needsCreation: Swift.Bool { \(actor.needsCreation) }",
            checks.inBraces(after: "private func checkTypes()"),
            copies.inBraces(after: "init(of actor: isolated \(actor.name))"),
            loads.inBraces(after: "func load(into actor: isolated \(actor.name))"),
            changes.inBraces(after: "\(access)mutating func noteChanges(since previous: Self) throws"),
        ]
        let resets = variables.compactMap { variable in
            variable.since.map {
                "if system.context.level < \($0) { self.\(variable.field) = Self().\(variable.field) }"
            }
        }
        let resetting = resets.inBraces(
            after: "\(access)mutating func resetLaterVariables(in system: Lockstep.LockstepSystem)")
        let body = members(ofForm: 0) + conversions + (resets.isEmpty ? [] : [resetting]) + indexMembers
        return """
            /// The variables of one actor, as its shard stores them.
            \(body.inBraces(after: "\(access)struct LockstepState: \(Self.conformances)"))
            """
    }

    /// The members that declare the indexes; none if no variable is indexed.
    private var indexMembers: [String] {
        let indexed = variables.filter(\.isIndexed)
        guard !indexed.isEmpty else { return [] }
        let indexes = indexed.flatMap { variable in
            let property = variable.property
            let code =
                "\(access)let \(property.name) = LockstepShards.ActorIndex(\(property.label), \\LockstepState.\(variable.field))"
            return property.place?.reporting(code) ?? [code]
        }
        let additions = indexed.map { "indexes.add(Self.lockstepIndexes.\($0.property.name))" }
        return [
            indexes.inBraces(after: "\(access)struct LockstepIndexes"),
            "\(access)static var lockstepIndexes: LockstepIndexes { LockstepIndexes() }",
            additions.inBraces(
                after: "\(access)static func addIndexes(to indexes: inout LockstepShards.ActorIndexes<Self>)"),
        ]
    }

    private func members(ofForm form: Int) -> [String] {
        let fields = variables.map { variable in
            let former = variable.formerForm(at: levels[form])?.formerType
            return "private var \(variable.field)\(former.map { ": (\($0))?" } ?? variable.declaration)"
        }
        let hashes = "\(access)var hashes = LockstepShards.VariableHashes()"
        let own = fields + [hashes, "\(access)init() {}"] + coding(ofForm: form)
        guard form + 1 < levels.count else { return own }
        let former = members(ofForm: form + 1) + conversions(ofFormer: form + 1)
        return own + [former.inBraces(after: "\(access)struct Former: \(Self.conformances)")]
    }

    private func coding(ofForm form: Int) -> [String] {
        // The field of a former type is optional already, because it has no initial value.
        let fields = variables.map { variable in
            let former = variable.formerForm(at: levels[form])
            return (
                key: former?.formerName ?? variable.property.storedName, name: variable.field,
                index: variable.property.index,
                isLater: former == nil && variable.since != nil,
                value: former == nil ? "Swift.Optional.some(self.\(variable.field))" : "self.\(variable.field)",
                type: former?.formerType.map { "(\($0))?.self" } ?? "Self.encodedType(of: Self().\(variable.field))"
            )
        }.sorted { $0.key.precedesAsFieldName($1.key) }
        // With its initial value, a later variable is left out. The encoding then equals that of the release without the variable.
        let later = fields.filter(\.isLater).map {
            "let \($0.name) = self.unlessInitial(self.\($0.name), at: \($0.index), Self().\($0.name))"
        }
        let counts = fields.map { "count += LockstepEncoding.WireFields.count(\($0.isLater ? $0.name : $0.value))" }
        let writes = fields.map {
            "    try self.hashes.write(\($0.isLater ? $0.name : $0.value), at: \($0.index), named: \($0.key.quoted), to: &writer)"
        }
        let writing =
            later + ["\(fields.isEmpty ? "let" : "var") count = 0"] + counts + [
                "try writer.writeFields(count) { writer in"
            ]
            + writes
            + ["}"]
        let reads = fields.map {
            "if let value = try fields.read(\($0.key.quoted), from: &reader, as: \($0.type)) { self.\($0.name) = value }"
        }
        let reading = ["var fields = try reader.readFields()"] + reads + ["try fields.finish(&reader)"]
        let describing = fields.map { "description.addField(\($0.key.quoted), \($0.type))" }
        var initial = fields.map { "schema.add(initialValue: \($0.value), of: \($0.key.quoted))" }
        if form + 1 < levels.count, isReversible(form + 1) {
            initial.append("Former(self).addInitialValues(to: &schema)")
        }
        return [
            initial.inBraces(after: "func addInitialValues(to schema: inout Lockstep.SchemaBuilder)"),
            writing.inBraces(after: "\(access)func write(to writer: inout LockstepEncoding.WireWriter) throws"),
            reading.inBraces(after: "\(access)init(wire reader: inout LockstepEncoding.WireReader) throws"),
            describing.inBraces(
                after: "\(access)static func describe(to description: inout LockstepEncoding.TypeDescription)"),
        ]
    }

    private func conversions(ofFormer form: Int) -> [String] {
        let newer = typeName(ofForm: form - 1)
        var ups: [String] = []
        var downs: [String] = []
        for variable in variables {
            let field = variable.field
            guard let migration = migration(of: variable, from: form) else {
                ups.append("newer.\(field) = self.\(field)")
                downs.append("self.\(field) = newer.\(field)")
                continue
            }
            let isOptional = variable.formerForm(at: levels[form - 1]) != nil
            let value = isOptional ? "newer.\(field)" : "Swift.Optional.some(newer.\(field))"
            let up = migration.function("up", inside: actor.name) ?? ""
            ups.append("if let value = self.\(field).map(\(up)) { newer.\(field) = value }")
            downs.append("self.\(field) = \(value).map(\(migration.function("down", inside: actor.name) ?? ""))")
        }
        let upgrade = (["var newer = \(newer)()"] + ups + ["return newer"]).inBraces(after: "var upgraded: \(newer)")
        return isReversible(form) ? [upgrade, downs.inBraces(after: "init(_ newer: \(newer))")] : [upgrade]
    }
}
