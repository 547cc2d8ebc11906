import SwiftSyntax
import SwiftSyntaxMacros

/// Marks a method that runs in the shard of its keys.
struct KeyedMacro: MarkerMacro {
    static func diagnostic(of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool)
        -> MacroDiagnostic?
    {
        guard isReplicated, let function = declaration.as(FunctionDeclSyntax.self),
            function.modifiers.contains("distributed"),
            !function.attributes.has("Direct")
        else {
            return MacroDiagnostic(
                "keyed-other", at: attribute,
                "'@Keyed' can only mark an update or a query of a '@Replicated distributed actor'; remove it"
            ).removing(attribute)
        }
        let names = function.innerNames
        let given = attribute.keyNames
        guard given.isEmpty || given.contains(where: { !names.contains($0) }) else { return nil }
        let choice =
            names.isEmpty ? "add a parameter for the key" : "choose from \(names.map(\.quoted).joined(separator: ", "))"
        return MacroDiagnostic(
            "keyed-name", at: attribute,
            "'@Keyed(by:)' takes the names of the method's parameters, as string literals; \(choice)")
    }
}

/// Marks a stored property of which each shard has its own value.
struct PerShardMacro: MarkerMacro {
    static func diagnostic(of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool)
        -> MacroDiagnostic?
    {
        if isReplicated, let variable = declaration.as(VariableDeclSyntax.self), !variable.modifiers.isStatic,
            !variable.isComputed,
            !variable.bindings.contains(where: \.isKeyedMap)
        {
            return nil
        }
        return MacroDiagnostic(
            "per-shard-other", at: attribute,
            "'@PerShard' can only mark a stored property of a '@Replicated distributed actor' that is no 'KeyedMap'; remove it"
        ).removing(attribute)
    }
}

extension AttributeSyntax {
    /// The names in `@Keyed(by:)`. An argument that is no string literal is empty.
    fileprivate var keyNames: [String] {
        arguments?.as(LabeledExprListSyntax.self)?.map { argument in
            argument.expression.as(StringLiteralExprSyntax.self)?.segments.trimmedDescription ?? ""
        } ?? []
    }
}

extension FunctionDeclSyntax {
    /// The names of the parameters inside the method, without backticks.
    var innerNames: [String] {
        signature.parameterClause.parameters.map { ($0.secondName ?? $0.firstName).text.withoutBackticks }.filter {
            $0 != "_"
        }
    }

    /// The parameters that are keys; nil unless the method is marked `@Keyed`.
    var keyNames: [String]? { attributes.first(named: "Keyed")?.keyNames.filter(innerNames.contains) }
}

extension PatternBindingSyntax {
    /// True if the declaration spells the type `KeyedMap`.
    var isKeyedMap: Bool {
        let spelled =
            typeAnnotation?.type.trimmedDescription
            ?? initializer?.value.as(FunctionCallExprSyntax.self)?.calledExpression.trimmedDescription
        guard let spelled, !spelled.hasSuffix("?") else { return false }
        return ["KeyedMap", "LockstepShards.KeyedMap"].contains(spelled.prefix { $0 != "<" })
    }
}
