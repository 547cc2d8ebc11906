import SwiftDiagnostics
import SwiftSyntax
import SwiftSyntaxMacros

/// A mark that `ReplicatedMacro` reads: by itself it only checks where it stands.
protocol MarkerMacro: PeerMacro {
    /// Returns the diagnostic in a mark, if any. `isReplicated` is true directly inside a replicated actor.
    static func diagnostic(of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool)
        -> MacroDiagnostic?

    /// Returns the diagnostic in a mark directly inside an actor by key, if any.
    static func diagnosticInKeyedActor(of attribute: AttributeSyntax, on declaration: DeclSyntax) -> MacroDiagnostic?
}

extension MarkerMacro {
    static func diagnosticInKeyedActor(of attribute: AttributeSyntax, on declaration: DeclSyntax) -> MacroDiagnostic? {
        diagnostic(of: attribute, on: declaration, isReplicated: true)
    }

    static func expansion(
        of node: AttributeSyntax,
        providingPeersOf declaration: some DeclSyntaxProtocol,
        in context: some MacroExpansionContext
    ) throws -> [DeclSyntax] {
        let actor = context.lexicalContext.first?.as(ActorDeclSyntax.self)
        let replicated = actor?.attributes.first(named: "Replicated")
        let diagnostic =
            replicated?.spelledKey == nil
            ? diagnostic(of: node, on: DeclSyntax(declaration), isReplicated: replicated != nil)
            : diagnosticInKeyedActor(of: node, on: DeclSyntax(declaration))
        if let diagnostic { context.diagnose(Diagnostic(diagnostic)) }
        return []
    }
}
