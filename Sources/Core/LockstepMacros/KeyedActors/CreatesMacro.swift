import SwiftSyntax
import SwiftSyntaxMacros

/// Marks an update that creates an actor by key.
struct CreatesMacro: MarkerMacro {
    static func diagnostic(
        of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool
    ) -> MacroDiagnostic? {
        .misplacedCreates(attribute)
    }

    static func diagnosticInKeyedActor(of attribute: AttributeSyntax, on declaration: DeclSyntax) -> MacroDiagnostic? {
        guard let function = declaration.as(FunctionDeclSyntax.self), function.modifiers.contains("distributed"),
            !function.attributes.has("Query")
        else { return .misplacedCreates(attribute) }
        return nil
    }
}

extension MacroDiagnostic {
    fileprivate static func misplacedCreates(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "creates-misplaced", at: attribute,
            "'@Creates' can only mark an update of a '@Replicated(key:)' actor; remove it"
        ).removing(attribute)
    }
}
