import SwiftSyntax
import SwiftSyntaxMacros

/// Marks a variable by which the actors of a type can be listed.
struct IndexedMacro: MarkerMacro {
    static func diagnostic(
        of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool
    ) -> MacroDiagnostic? {
        .misplacedIndexed(attribute)
    }

    static func diagnosticInKeyedActor(of attribute: AttributeSyntax, on declaration: DeclSyntax) -> MacroDiagnostic? {
        guard let variable = declaration.as(VariableDeclSyntax.self), !variable.isConstant,
            !variable.modifiers.isStatic, !variable.bindings.contains(where: \.isComputed)
        else { return .misplacedIndexed(attribute) }
        return nil
    }
}

extension MacroDiagnostic {
    fileprivate static func misplacedIndexed(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "indexed-misplaced", at: attribute,
            "'@Indexed' can only mark a stored 'var' of a '@Replicated(key:)' actor; remove it"
        ).removing(attribute)
    }
}
