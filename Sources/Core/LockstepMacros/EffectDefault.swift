import SwiftSyntax

/// A value with a constant default in a case of the actor's `Effect`.
struct EffectDefault {
    /// The name of the case, as spelled.
    let caseName: String
    /// The name of the value in the bytes.
    let key: String
    let value: String
    /// The patterns of the case's values, which bind this value alone.
    let patterns: [String]

    /// Reads the defaults of the enum `Effect` in the body of an actor.
    static func all(in actor: ActorDeclSyntax) -> [EffectDefault] {
        let enums = actor.memberBlock.members.compactMap { $0.decl.as(EnumDeclSyntax.self) }
        guard let effect = enums.first(where: { $0.name.text == "Effect" }) else { return [] }
        let cases = effect.memberBlock.members.compactMap { $0.decl.as(EnumCaseDeclSyntax.self) }
        return cases.flatMap(\.elements).flatMap { all(in: $0) }
    }

    private static func all(in element: EnumCaseElementSyntax) -> [EffectDefault] {
        let values = element.parameterClause.map { Array($0.parameters) } ?? []
        return values.enumerated().compactMap { place, value in
            // An optional value that is missing is nil.
            guard let usual = value.defaultValue?.value, usual.isConstant || usual.implicitMemberName != nil,
                !usual.is(NilLiteralExprSyntax.self),
                !value.type.is(OptionalTypeSyntax.self)
            else { return nil }
            let label = value.firstName?.text.withoutBackticks ?? "_"
            return EffectDefault(
                caseName: element.name.text, key: label == "_" ? "_\(place)" : label, value: usual.trimmedDescription,
                patterns: values.indices.map { $0 == place ? "let value" : "_" })
        }
    }

    /// The schema's entry. A closure supplies the value's type, whose spelling may be valid only inside the enum.
    var schemaItem: String {
        """
        do {
            let read = { (effect: Effect) throws in
                guard case .\(caseName)(\(patterns.joined(separator: ", "))) = effect else { throw CancellationError() }
                return value
            }
            schema.addDefault(ofEffect: \(caseName.withoutBackticks.quoted), named: \(key.quoted), read, \(value))
        }
        """
    }
}
