import SwiftSyntax
import SwiftSyntaxMacros

/// Marks a method that may be called, or a variable that keeps its value, once the group has reached a level.
struct SinceMacro: MarkerMacro {
    static func diagnostic(
        of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool
    ) -> MacroDiagnostic? {
        guard isReplicated, declaration.isDistributed || declaration.is(VariableDeclSyntax.self) else {
            return .sinceOther(attribute)
        }
        return attribute.levelDiagnostic(from: 2)
    }
}

extension AttributeListSyntax {
    /// The lowest level at which the method may be called, if it is marked.
    var since: Int? { first(named: "Since")?.level }
}

extension MacroDiagnostic {
    static func sinceOther(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "since-other", at: attribute,
            "'@Since' can only mark a distributed method of a '@Replicated distributed actor', or a variable of an actor by key; remove it"
        ).removing(attribute)
    }
}
