import SwiftSyntax
import SwiftSyntaxMacros

/// Marks a function that migrates an earlier release's saved state to a level.
struct MigrationMacro: MarkerMacro {
    static func diagnostic(
        of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool
    ) -> MacroDiagnostic? {
        guard isReplicated, let function = declaration.as(FunctionDeclSyntax.self) else {
            return .migrationOther(attribute)
        }
        // The compiler itself refuses `class` in an actor.
        if function.modifiers.contains("class") { return nil }
        guard function.modifiers.contains("static") else { return .migrationNotStatic(function) }
        guard function.migratesState else { return .migrationSignature(function) }
        return attribute.levelDiagnostic(from: 2)
    }
}

/// A valid function that is marked as a migration.
struct MigrationDescription {
    let attribute: AttributeSyntax
    let level: Int
    /// The name without arguments, as spelled.
    let name: String
    /// The full name, as a reference to the function spells it.
    let reference: String

    init?(_ function: FunctionDeclSyntax) {
        guard let attribute = function.attributes.first(named: "Migration"),
            MigrationMacro.diagnostic(of: attribute, on: DeclSyntax(function), isReplicated: true) == nil,
            function.modifiers.contains("static"),
            let level = attribute.level
        else { return nil }
        self.attribute = attribute
        self.level = level
        name = function.name.text
        let label = function.signature.parameterClause.parameters.first?.firstName.text ?? "_"
        reference = "\(name)(\(label):)"
    }
}

extension FunctionDeclSyntax {
    /// True if the function takes saved properties to change, returns nothing and is not `async`.
    fileprivate var migratesState: Bool {
        let parameters = signature.parameterClause.parameters
        let type = parameters.first?.type.trimmedDescription ?? ""
        return parameters.count == 1 && ["inout SavedState", "inout Lockstep.SavedState"].contains(type)
            && genericParameterClause == nil && signature.effectSpecifiers?.asyncSpecifier == nil
            && signature.returnClause?.type.isVoid != false
    }
}

extension MacroDiagnostic {
    static func migrationOther(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "migration-other", at: attribute,
            "'@Migration' can only mark a static function inside the braces of a '@Replicated distributed actor'; "
                + "remove it"
        ).removing(attribute)
    }

    static func migrationNotStatic(_ function: FunctionDeclSyntax) -> MacroDiagnostic {
        let first = function.modifiers.first?.name ?? function.funcKeyword
        return MacroDiagnostic(
            "migration-not-static", at: function.funcKeyword,
            "'@Migration' needs a static function, since it runs before the actor has its state; "
                + "write 'static func \(function.name.text)'"
        ).replacing("insert 'static'", [(first, "static \(first.text)")])
    }

    static func migrationSignature(_ function: FunctionDeclSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "migration-signature", at: function.signature,
            "'@Migration' needs a function that changes what was saved; "
                + "write 'static func \(function.name.text)(_ state: inout SavedState) throws'")
    }

    static func migrationOrder(_ migration: MigrationDescription) -> MacroDiagnostic {
        MacroDiagnostic(
            "migration-order", at: migration.attribute,
            "migrations run in the order of the source; move this one before those to levels above \(migration.level)")
    }
}
