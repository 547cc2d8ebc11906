import SwiftSyntax

/// Finds the actors that an actor names in `call(Office.self, …)`, so that a new release can check its pending calls of them.
final class CalledActors: SyntaxVisitor {
    private var types: Set<String> = []

    /// Returns the expressions for the types, such as `Office.self`.
    static func all(in actor: ActorDeclSyntax) -> [String] {
        let visitor = CalledActors(viewMode: .sourceAccurate)
        for function in actor.memberBlock.members.compactMap({ $0.decl.as(FunctionDeclSyntax.self) }) {
            // The schema cannot spell a name that exists only inside a method.
            let hasAlias = function.tokens(viewMode: .sourceAccurate).contains { $0.tokenKind == .keyword(.typealias) }
            if !hasAlias { visitor.walk(function) }
        }
        return visitor.types.sorted()
    }

    override func visit(_ node: FunctionDeclSyntax) -> SyntaxVisitorContinueKind {
        node.genericParameterClause == nil ? .visitChildren : .skipChildren
    }

    override func visit(_ node: IfConfigDeclSyntax) -> SyntaxVisitorContinueKind { .skipChildren }

    override func visitPost(_ node: FunctionCallExprSyntax) {
        guard node.nameOfOwnMethod?.text == "call",
            let type = node.arguments.first?.expression.as(MemberAccessExprSyntax.self),
            type.declName.baseName.tokenKind == .keyword(.self)
        else { return }
        types.insert(type.trimmedDescription)
    }
}
