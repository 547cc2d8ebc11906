import SwiftSyntax

extension MacroDiagnostic {
    static func notDistributedActor(_ declaration: some DeclGroupSyntax, attribute: AttributeSyntax)
        -> MacroDiagnostic
    {
        guard let actor = declaration.as(ActorDeclSyntax.self) else {
            return MacroDiagnostic(
                "not-an-actor", at: attribute,
                "'@Replicated' can only mark a distributed actor; declare this type as 'distributed actor'")
        }
        let keyword = actor.actorKeyword
        return MacroDiagnostic(
            "not-distributed", at: keyword,
            "'@Replicated' needs a distributed actor; write 'distributed actor \(actor.name.text)'"
        ).replacing("insert 'distributed'", [(keyword, "distributed actor")])
    }

    static func privateActor(_ modifier: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "private-actor", at: modifier,
            "a replicated actor inside another declaration cannot be 'private', since its extension "
                + "could not reach it; write 'fileprivate'"
        ).replacing("replace with 'fileprivate'", [(modifier, "fileprivate")])
    }

    static func taken(_ name: ActorDescription.Reserved, at token: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "taken-name", at: token,
            "'@Replicated' adds '\(name.rawValue)' to the actor; remove or rename this one")
    }

    static func otherSystem(_ type: TypeSyntax) -> MacroDiagnostic {
        let diagnostic = MacroDiagnostic(
            "other-system", at: type,
            "a replicated actor belongs to 'LockstepSystem', which '@Replicated' says; remove this")
        guard let first = type.firstToken(viewMode: .sourceAccurate) else { return diagnostic }
        let rest = type.tokens(viewMode: .sourceAccurate).dropFirst().map { ($0, "") }
        return diagnostic.replacing("replace with 'LockstepSystem'", [(first, "LockstepSystem")] + rest)
    }

    static func twice(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "twice", at: attribute, "'\(attribute.trimmedDescription)' is a second mark of its kind; remove it"
        )
        .removing(attribute)
    }

    static func observedWithRollback(_ name: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "observed-with-rollback", at: name,
            "the rollback of a method that throws would run the observer of '\(name.text)'; move its code into the methods"
        )
    }

    static func lazy(_ modifier: DeclModifierSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "lazy", at: modifier,
            "a replicated actor cannot have a lazy property, since reading it would change one replica "
                + "and not the others; give it its value at once"
        ).replacing("remove 'lazy'", [(modifier.name, "")])
    }
}
