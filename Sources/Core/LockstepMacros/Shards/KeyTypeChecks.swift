import SwiftSyntax

extension ActorDescription {
    /// The code through which the compiler reports a key type that is no `ShardKey`, at the first method with that type.
    var keyTypeChecks: [String] {
        guard canConform else { return [] }
        // The compiler reports these types at their maps.
        let mapKeys = properties.flatMap(\.elements).compactMap(\.keyType)
        let reported = Set(mapKeys.flatMap { [$0, "[\($0)]", "Set<\($0)>"] })
        let all = methods.flatMap(\.elements)
        func checks(of method: MethodDescription) -> [String] {
            let earlier = all.prefix { $0.typedName != method.typedName }.flatMap(\.keyTypes)
            return Set(method.keyTypes).subtracting(reported).subtracting(earlier).sorted().flatMap { type in
                let code = "LockstepShards.NamedKeys.require((\(type)).self)"
                return method.place?.reporting(code) ?? [code]
            }
        }
        return methods.flatMap { $0.lines(checks) }
    }
}

extension MethodDescription {
    /// The types of the parameters that `@Keyed` names. The actor's own key is checked by its conformance.
    fileprivate var keyTypes: [String] {
        let names = Set(keys ?? []).subtracting(["self"])
        return parameters.filter { names.contains($0.name.withoutBackticks) }.map(\.type)
    }
}

extension PatternBindingSyntax {
    /// The key type of a `KeyedMap` as spelled; nil for any other property.
    var keyType: String? {
        guard isKeyedMap else { return nil }
        let called = initializer?.value.as(FunctionCallExprSyntax.self)?.calledExpression
        let clause =
            typeAnnotation?.type.as(IdentifierTypeSyntax.self)?.genericArgumentClause
            ?? called?.as(GenericSpecializationExprSyntax.self)?.genericArgumentClause
        return clause?.arguments.first?.argument.trimmedDescription
    }
}
