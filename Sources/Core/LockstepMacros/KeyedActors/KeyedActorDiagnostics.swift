import SwiftSyntax

/// Finds the declarations that an actor by key cannot have, because one instance runs the calls of all keys in a shard.
struct KeyedActorDiagnostics {
    /// The attributes that concern a whole shard, each with its replacement.
    private static let refusedAttributes = [
        ("PerShard", "use a plain variable"), ("Direct", "use an update or a query"),
        ("Migration", "mark the variable '@Migrated'"),
    ]

    private(set) var all: [MacroDiagnostic] = []

    init(_ actor: ActorDeclSyntax, key: ExprSyntax) {
        if key.spelledType == nil {
            report(key, "spell the type of the keys, as in 'UUID.self'")
        }
        for member in actor.memberBlock.members.declarations {
            let attributes = member.asProtocol((any WithAttributesSyntax).self)?.attributes
            for (name, fix) in Self.refusedAttributes {
                if let attribute = attributes?.first(named: name) {
                    report(attribute, "an actor by key cannot use '@\(name)'; \(fix)")
                }
            }
            if let function = member.as(FunctionDeclSyntax.self), !function.modifiers.isStatic { read(function) }
            if let variable = member.as(VariableDeclSyntax.self), !variable.modifiers.isStatic { read(variable) }
        }
    }

    private mutating func read(_ function: FunctionDeclSyntax) {
        if function.fullName == "viewChanged(_:)" {
            report(function.name, "'\(function.fullName)' has no key, so no actor by key can run it; use a timer")
        }
        if let body = function.body { readIdentity(in: body, parameters: function.innerNames) }
    }

    private mutating func read(_ variable: VariableDeclSyntax) {
        for (name, binding) in variable.names {
            if let body = binding.accessorBlock, binding.isComputed {
                readIdentity(in: body, parameters: [])
            } else if let problem = variable.problemInKeyedActor(of: binding) {
                report(name, "'\(name.text)' \(problem)")
            }
        }
    }

    /// Reports `id`, and `self` as a value. Both name the shard's instance instead of one actor.
    private mutating func readIdentity(in body: some SyntaxProtocol, parameters: [String]) {
        let finder = NameFinder(viewMode: .sourceAccurate)
        finder.walk(body)
        let hasLocalID = finder.declared.contains("id") || parameters.contains("id")
        for (token, use, isOfSelf) in finder.uses {
            if token.text == "id", isOfSelf || !hasLocalID {
                report(token, "'id' names the shard of an actor by key; use 'key' or 'handle'")
            }
            let isBase = [.memberAccessExpr, .subscriptCallExpr, .closureCapture].contains(use.parent?.kind)
            if use.isSelf, !isBase { report(token, "'self' runs all keys of its shard; use 'handle'") }
        }
    }

    private mutating func report(_ node: some SyntaxProtocol, _ message: String) {
        all.append(MacroDiagnostic("actor-by-key", at: node, message))
    }
}

extension VariableDeclSyntax {
    /// Returns the reason why a stored property cannot be part of an actor by key; nil if it can.
    func problemInKeyedActor(of binding: PatternBindingSyntax) -> String? {
        if isConstant { return nil }
        if attributes.has("Local") {
            return "would be shared by all keys of a shard; remove '@Local', or make it a 'let'"
        }
        if binding.isKeyedMap { return "belongs to one key, so it cannot be a 'KeyedMap'; use 'ReplicatedMap'" }
        if binding.accessorBlock != nil { return "is set before each call, so it cannot have observers; use a method" }
        if sequence(first: Syntax(self), next: \.parent).contains(where: { $0.is(IfConfigClauseSyntax.self) }) {
            return "is stored with each key, so it must exist in every build; move it out of '#if'"
        }
        let hasValue = binding.initializer != nil || binding.typeAnnotation?.type.is(OptionalTypeSyntax.self) == true
        if !hasValue || !binding.pattern.is(IdentifierPatternSyntax.self) {
            return "needs an initial value of its own, with which the actor of a new key begins"
        }
        if migrations.contains(where: { $0.formerType == nil }) {
            return "needs its former type in '@Migrated'; write 'up: { (old: FormerType) in … }'"
        }
        return nil
    }
}
