import SwiftSyntax
import SwiftSyntaxMacros

/// Marks a stored property that is not replicated.
struct LocalMacro: MarkerMacro {
    static func diagnostic(
        of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool
    ) -> MacroDiagnostic? {
        guard let variable = declaration.as(VariableDeclSyntax.self) else { return .localOnOther(attribute) }
        if !isReplicated { return .localOutsideActor(attribute) }
        return variable.modifiers.isStatic || variable.isComputed ? .localWithoutState(attribute, variable) : nil
    }
}

extension MacroDiagnostic {
    static func localOutsideActor(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "local-outside", at: attribute,
            "'@Local' can only mark a property inside the braces of a '@Replicated distributed actor'; remove it"
        ).removing(attribute)
    }

    static func localOnOther(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic("local-other", at: attribute, "'@Local' can only mark a stored property; remove it").removing(
            attribute)
    }

    static func localWithoutState(_ attribute: AttributeSyntax, _ variable: VariableDeclSyntax) -> MacroDiagnostic {
        let kind = variable.modifiers.isStatic ? "static" : "computed"
        return MacroDiagnostic(
            "local-\(kind)", at: attribute,
            "'@Local' can only mark a stored property, and a \(kind) one is not replicated anyway; remove it"
        ).removing(attribute)
    }
}
