import SwiftDiagnostics
import SwiftSyntax

/// An error in the use of a macro: the problem, the remedy, and a fix-it if there is one.
struct MacroDiagnostic {
    /// The node that the error points at.
    let node: Syntax
    let message: Message
    var fixIt: FixIt?

    /// The text that the compiler prints.
    struct Message: DiagnosticMessage, FixItMessage {
        let name: String
        let message: String

        var severity: DiagnosticSeverity { .error }
        var diagnosticID: MessageID { MessageID(domain: "Lockstep", id: name) }
        var fixItID: MessageID { diagnosticID }
    }

    init(_ name: String, at node: some SyntaxProtocol, _ message: String) {
        self.node = Syntax(node)
        self.message = Message(name: name, message: message)
    }

    /// Returns the diagnostic with a fix-it that replaces the text of some tokens.
    func replacing(_ message: String, _ edits: [(token: TokenSyntax, text: String)]) -> MacroDiagnostic {
        var diagnostic = self
        let changes = edits.map { token, text in
            let replaced = token.with(\.tokenKind, .identifier(text))
            // Removing a word also removes the space after it.
            let new = text.isEmpty ? replaced.with(\.trailingTrivia, []) : replaced
            return FixIt.Change.replace(oldNode: Syntax(token), newNode: Syntax(new))
        }
        diagnostic.fixIt = FixIt(message: Message(name: self.message.name, message: message), changes: changes)
        return diagnostic
    }

    /// Returns the diagnostic with a fix-it that removes an attribute, and the space after it.
    func removing(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        var diagnostic = self
        let nothing = TokenSyntax.identifier("", leadingTrivia: attribute.leadingTrivia)
        let message = Message(name: message.name, message: "remove '\(attribute.trimmedDescription)'")
        let change = FixIt.Change.replace(oldNode: Syntax(attribute), newNode: Syntax(nothing))
        diagnostic.fixIt = FixIt(message: message, changes: [change])
        return diagnostic
    }
}

extension Diagnostic {
    init(_ diagnostic: MacroDiagnostic) {
        self.init(node: diagnostic.node, message: diagnostic.message, fixIts: diagnostic.fixIt.map { [$0] } ?? [])
    }
}
