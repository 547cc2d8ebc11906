import SwiftDiagnostics
import SwiftSyntax
import SwiftSyntaxMacros

/// A mark that `ReplicatedMacro` reads: by itself it only checks where it stands.
protocol MarkerMacro: PeerMacro {
    /// Returns the mistake in a mark, if any. `isReplicated` is true directly inside a replicated actor.
    static func mistake(of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool) -> Mistake?

    /// Returns the mistake in a mark directly inside an actor by key, if any.
    static func mistakeInKeyedActor(of attribute: AttributeSyntax, on declaration: DeclSyntax) -> Mistake?
}

extension MarkerMacro {
    static func mistakeInKeyedActor(of attribute: AttributeSyntax, on declaration: DeclSyntax) -> Mistake? {
        mistake(of: attribute, on: declaration, isReplicated: true)
    }

    static func expansion(
        of node: AttributeSyntax,
        providingPeersOf declaration: some DeclSyntaxProtocol,
        in context: some MacroExpansionContext
    ) throws -> [DeclSyntax] {
        let actor = context.lexicalContext.first?.as(ActorDeclSyntax.self)
        let replicated = actor?.attributes.first(named: "Replicated")
        let mistake =
            replicated?.spelledKey == nil
            ? mistake(of: node, on: DeclSyntax(declaration), isReplicated: replicated != nil)
            : mistakeInKeyedActor(of: node, on: DeclSyntax(declaration))
        if let mistake { context.diagnose(Diagnostic(mistake)) }
        return []
    }
}
