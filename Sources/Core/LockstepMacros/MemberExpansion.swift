extension ActorDescription {
    /// The source of the members that the user did not write.
    var members: [String] {
        if hasOtherSystem { return [] }
        var members: [String] = []
        if !namesItsSystem { members.append(systemMember) }
        if !takenNames.contains(.unownedExecutor) { members.append(executorMember) }
        if !namesItsContext { members.append(contextMember) }
        if !takenNames.contains(.schema) { members.append(schemaMember) }
        if !takenNames.contains(.deliver) { members.append(deliverMember) }
        if hasAtomicMethods { members.append(atomicMember) }
        if !takenNames.contains(.hashState) { members.append(hashStateMember) }
        if !takenNames.contains(.writeState) { members.append(writeStateMember) }
        if !takenNames.contains(.readState) { members.append(readStateMember) }
        if canConform { members += [ofOneShard.handleMember, deferredMember, ofOneShard.queriesMember] }
        if canConform, isSharded { members += shardMembers }
        if canConform, let keyType { members += keyedActorMembers(keyType: keyType) }
        return members
    }

    private var systemMember: String {
        """
        /// The system that replicates the actor.
        \(access)typealias ActorSystem = Lockstep.LockstepSystem
        """
    }

    private var executorMember: String {
        """
        /// The thread that runs the actor: the one that delivers its group's messages.
        nonisolated \(access)var unownedExecutor: UnownedSerialExecutor { self.actorSystem.unownedExecutor }
        """
    }

    private var contextMember: String {
        """
        /// The time, random numbers and identifiers of the update that runs, equal on every replica.
        \(access)var context: Lockstep.UpdateContext {
            get { self.actorSystem.context }
            set { self.actorSystem.context = newValue }
        }
        """
    }

    private var schemaMember: String {
        var items =
            methods.flatMap { $0.lines(\.schemaItem) } + properties.flatMap { $0.lines { [$0.schemaItem] } }
            + ofShards("LockstepShards.Shard.describe(Sharded.keyedMaps, to: &schema)")
        items += properties.flatMap { $0.lines { $0.migrationItems(inside: name) } }
        items += migrations.flatMap { $0.lines { ["schema.add(migrationTo: \($0.level))"] } }
        items += ActorStateExpansion(actor: self).schemaItems
        items += keyTypeChecks
        items += effectDefaults.map(\.schemaItem)
        let body =
            ["\(items.isEmpty ? "let" : "var") schema = Lockstep.SchemaBuilder(Self.self\(levelArgument))"] + items
            + ["return schema.schema"]
        return """
            /// The methods and properties, which must go together on every member of a group.
            \(body.inBraces(after: "\(access)static var schema: Lockstep.ActorSchema"))
            """
    }

    /// Returns a line of code if the actor has the members of a shard.
    func ofShards(_ line: String) -> [String] { canConform && isSharded ? [line] : [] }

    private var levelArgument: String { level == 1 ? "" : ", level: \(level)" }
}

extension MethodDescription {
    /// The method's schema entry. The compiler reports types that are not `Sendable` here.
    fileprivate var schemaItem: [String] {
        let actorKey = hasActorKey ? ["self"] : []
        let types = ((hasActorKey ? ["Key"] : []) + signature).map { "(\($0)).self" }
        let parameters = types.dropLast().joined(separator: ", ")
        let thrown = failure.map { ", throwing: (\($0)).self" } ?? ""
        let renamed = oldName.map { ", renamedFrom: \($0.quoted)" } ?? ""
        let kind = kind == .update ? "" : ", kind: .\(kind.rawValue)"
        let parameterNames = actorKey + self.parameters.map(\.name.withoutBackticks)
        let names = parameterNames.isEmpty ? "" : ", named: \(Self.list(parameterNames))"
        let keyed = keys.map { ", keys: \(Self.list(actorKey + $0))" } ?? ""
        let code =
            "schema.add(\(number), \(fullName.quoted)\(renamed)\(kind), taking: [\(parameters)], "
            + "returning: \(types.last ?? "Void.self")\(thrown)\(names)\(keyed))"
        let forms = shorterForms.map { form in
            let value = self.parameters[form.omitted[0]].constantDefault ?? ""
            let item =
                "schema.addForm(\(form.number), \(form.name.quoted), omitting: \(actorKey.count + form.omitted[0]), \(value))"
            return condition(of: form).map { "if \($0) { \(item) }" } ?? item
        }
        return (place?.reporting(code) ?? [code]) + forms
    }

    private static func list(_ names: [String]) -> String { "[\(names.map(\.quoted).joined(separator: ", "))]" }
}

extension PropertyDescription {
    fileprivate var schemaItem: String {
        "schema.add(property: \(label)) { (actor: isolated Self) in actor.\(name) }"
    }
}
