import SwiftSyntax

extension AttributeSyntax {
    /// The level that the attribute names, as spelled.
    var spelledLevel: ExprSyntax? {
        guard case .argumentList(let arguments)? = arguments else { return nil }
        // The list's own `filter` makes a new tree, whose nodes have no place in the source.
        let others = Array(arguments).filter { $0.label?.text != "key" }
        return others.count == 1 ? others.first?.expression : nil
    }

    /// The argument of `@Replicated(key:)`.
    var spelledKey: ExprSyntax? {
        arguments?.as(LabeledExprListSyntax.self)?.first { $0.label?.text == "key" }?.expression
    }

    /// The level that the attribute names, if it is spelled as a literal.
    var level: Int? {
        let literal = spelledLevel?.as(IntegerLiteralExprSyntax.self)?.literal.text
        return literal.flatMap { Int($0.filter { $0 != "_" }) }
    }

    /// Returns a mistake if the level cannot be read or is below `least`. The compiler itself refuses a literal of
    /// another kind.
    func levelDiagnostic(from least: Int) -> MacroDiagnostic? {
        if let level { return level >= least ? nil : .levelUnknown(self, from: least) }
        return spelledLevel?.isLiteralOfOtherKind == true ? nil : .levelUnknown(self, from: least)
    }
}

extension ExprSyntax {
    /// The type in an expression such as `UUID.self`; nil for any other expression.
    var spelledType: String? {
        guard let access = self.as(MemberAccessExprSyntax.self), access.declName.baseName.text == "self" else {
            return nil
        }
        return access.base?.trimmedDescription
    }

    /// True if it is a literal that cannot be an integer.
    fileprivate var isLiteralOfOtherKind: Bool {
        switch kind {
        case .stringLiteralExpr, .booleanLiteralExpr, .floatLiteralExpr, .nilLiteralExpr, .arrayExpr, .dictionaryExpr,
            .regexLiteralExpr, .closureExpr:
            true
        default: false
        }
    }
}

extension MacroDiagnostic {
    fileprivate static func levelUnknown(_ attribute: AttributeSyntax, from least: Int) -> MacroDiagnostic {
        let name = attribute.attributeName.trimmedDescription
        return MacroDiagnostic(
            "level-unknown", at: attribute.spelledLevel.map(Syntax.init) ?? Syntax(attribute),
            "'@\(name)' needs its level as an integer literal, from \(least) on")
    }

    /// - Parameter actor: The attribute of the actor.
    static func levelAbove(_ level: Int, _ attribute: AttributeSyntax, _ actor: AttributeSyntax) -> MacroDiagnostic {
        let key = actor.spelledKey.map { "key: \($0.trimmedDescription), " } ?? ""
        let fix = "write '@Replicated(\(key)level: \(level))'"
        let diagnostic = MacroDiagnostic(
            "level-above", at: attribute.spelledLevel.map(Syntax.init) ?? Syntax(attribute),
            "level \(level) is above that of the actor, \(actor.level ?? 1); \(fix)")
        let literal = actor.spelledLevel?.as(IntegerLiteralExprSyntax.self)?.literal
        if actor.spelledLevel == nil, let last = actor.spelledKey?.lastToken(viewMode: .sourceAccurate) {
            return diagnostic.replacing(fix, [(last, "\(last.text), level: \(level)")])
        }
        guard let token = literal ?? actor.attributeName.lastToken(viewMode: .sourceAccurate) else { return diagnostic }
        let text = literal == nil ? "Replicated(level: \(level))" : "\(level)"
        return diagnostic.replacing(fix, [(token, text)])
    }
}
