import SwiftSyntax

extension MacroDiagnostic {
    static func clock(_ token: TokenSyntax) -> MacroDiagnostic {
        let replacement = token.text == "Date" ? "context.date" : "context.now"
        return MacroDiagnostic(
            "clock", at: token,
            "'\(token.text)' tells another time on every replica; use '\(replacement)', the time of the update")
    }

    static func uuid(_ token: TokenSyntax, isPlain: Bool) -> MacroDiagnostic {
        let diagnostic = MacroDiagnostic(
            "uuid", at: token, "'UUID()' differs on every replica; use 'context.uuid()'")
        return isPlain ? diagnostic.replacing("use 'context.uuid()'", [(token, "context.uuid")]) : diagnostic
    }

    static func randomness(_ token: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "randomness", at: token,
            "'\(token.text)' gives other numbers on every replica; use 'context.random'")
    }

    static func draw(_ token: TokenSyntax, in call: FunctionCallExprSyntax) -> MacroDiagnostic {
        let diagnostic = MacroDiagnostic(
            "draw", at: token,
            "'\(token.text)' draws other numbers on every replica; draw them from 'context.random'")
        guard let parenthesis = call.rightParen else { return diagnostic }
        let separator = call.arguments.isEmpty ? "" : ", "
        let ending = "\(separator)using: &context.random)"
        return diagnostic.replacing("draw from 'context.random'", [(parenthesis, ending)])
    }

    static func hash(_ token: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "hash", at: token,
            "'\(token.text)' gives other values in every process; compute the value from what is hashed")
    }

    static func concurrent(_ token: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "concurrent", at: token,
            "'\(token.text)' runs outside the order of the updates; do this outside the actor, and send "
                + "the result with an update, or call another group with 'call(_:)'")
    }

    static func handleOption(_ token: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "handle-option", at: token,
            "'\(token.text)' applies only to the calls that a task awaits, and the call of an update waits until it has "
                + "run; remove it, and set a timer to give up after a while")
    }

    static func lock(_ token: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "lock", at: token,
            "'\(token.text)' has no use here, since the updates run one after the other, and waiting holds up "
                + "every group of the node; remove it")
    }

    static func machine(_ token: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "machine", at: token,
            "'\(token.text)' differs from machine to machine; read it outside the actor, and pass it as an argument")
    }

    static func unordered(
        _ collection: ExprSyntax, _ value: UnorderedValue, at node: some SyntaxProtocol, canSort: Bool = true
    ) -> MacroDiagnostic {
        let text = collection.trimmedDescription
        let diagnostic = MacroDiagnostic(
            "unordered", at: node,
            "the order of '\(text)' differs on every replica; sort it, or write "
                + "'\(collection.inAnyOrder)' if the order does not matter")
        guard canSort, let sorting = value.sorting, let last = collection.lastToken(viewMode: .sourceAccurate)
        else { return diagnostic }
        return diagnostic.replacing("sort it", [(last, last.text + sorting)])
    }

    /// This mistake as reported for the initial state; nil if it is harmless there.
    var inInitialState: MacroDiagnostic? {
        guard ["clock", "draw", "hash", "randomness", "uuid"].contains(message.name) else { return nil }
        return MacroDiagnostic(
            "initial-state", at: node,
            "'\(node.trimmedDescription)' makes the initial state of the replicas differ; set this with an update")
    }

    /// This mistake as reported for a migration, which has no context to use.
    var inMigration: MacroDiagnostic {
        guard inInitialState != nil else { return self }
        return MacroDiagnostic(
            "migrated-state", at: node,
            "'\(node.trimmedDescription)' makes the replicas differ that are migrated; set this with an update")
    }

    static func ties(_ token: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "ties", at: token,
            "'\(token.text)' gives elements with equal values in another order on every replica; compare their keys, too"
        )
    }

    static func closure(_ type: TypeSyntax, of variable: VariableDeclSyntax) -> MacroDiagnostic {
        let first = variable.modifiers.first?.name ?? variable.bindingSpecifier
        return MacroDiagnostic(
            "closure", at: type,
            "a closure cannot be the same on every replica; store what it is made from, or mark the property "
                + "'@Local'"
        ).replacing("insert '@Local'", [(first, "@Local \(first.text)")])
    }
}

extension ExprSyntax {
    /// The expression as one writes it to say that its order does not matter.
    fileprivate var inAnyOrder: String {
        if let access = self.as(MemberAccessExprSyntax.self), let base = access.base,
            ["keys", "lazy", "values"].contains(access.declName.baseName.text)
        {
            return "\(base.inAnyOrder).\(access.declName.baseName.text)"
        }
        return "\(trimmedDescription).anyOrder"
    }
}

extension TypeSyntax {
    /// True of function types, also optional ones.
    var isClosure: Bool {
        if self.is(FunctionTypeSyntax.self) { return true }
        if let attributed = self.as(AttributedTypeSyntax.self) { return attributed.baseType.isClosure }
        if let optional = self.as(OptionalTypeSyntax.self) { return optional.wrappedType.isClosure }
        guard let tuple = self.as(TupleTypeSyntax.self), tuple.elements.count == 1 else { return false }
        return tuple.elements.first?.type.isClosure ?? false
    }
}
