import SwiftDiagnostics
import SwiftSyntax
import SwiftSyntaxBuilder
import SwiftSyntaxMacros

/// Generates the members that make a `distributed actor` replicated.
struct ReplicatedMacro {}

extension ReplicatedMacro: MemberMacro {
    /// The members come formatted.
    static var formatMode: FormatMode { .disabled }

    static func expansion(
        of node: AttributeSyntax,
        providingMembersOf declaration: some DeclGroupSyntax,
        conformingTo protocols: [TypeSyntax],
        in context: some MacroExpansionContext
    ) throws -> [DeclSyntax] {
        guard let actor = ActorDeclSyntax.distributed(declaration) else {
            context.diagnose(Diagnostic(.notDistributedActor(declaration, attribute: node)))
            return []
        }
        if node.isRepeated(in: actor.attributes, context) {
            context.diagnose(Diagnostic(.twice(node)))
            return []
        }
        let reader = ActorReader.reading(actor, marked: node, in: context)
        let diagnostics = UpdateReader(actor).diagnostics
        (reader.diagnostics + diagnostics).map(Diagnostic.init).forEach(context.diagnose)
        return reader.actor.members.map { DeclSyntax("\(raw: $0)") }
    }
}

extension ReplicatedMacro: ExtensionMacro {
    static func expansion(
        of node: AttributeSyntax,
        attachedTo declaration: some DeclGroupSyntax,
        providingExtensionsOf type: some TypeSyntaxProtocol,
        conformingTo protocols: [TypeSyntax],
        in context: some MacroExpansionContext
    ) throws -> [ExtensionDeclSyntax] {
        // The member macro has already reported any mistakes.
        guard let actor = ActorDeclSyntax.distributed(declaration), !protocols.isEmpty,
            !node.isRepeated(in: actor.attributes, context)
        else { return [] }
        let description = ActorReader.reading(actor, marked: node, in: context).actor
        guard description.canConform else { return [] }
        let further = description.keyType == nil ? "" : ", LockstepShards.KeyedActor"
        var conformance = try ExtensionDeclSyntax(
            "extension \(type.trimmed): Lockstep.ReplicatedActor\(raw: further) {}")
        // The compiler reports a key that is no `ShardKey` at the conformance. A constraint on the macro would prevent the whole expansion.
        if let place = description.keyPlace {
            conformance.leadingTrivia = [.unexpectedText(place.directive), .newlines(1)]
        }
        return [conformance]
    }
}

extension ActorDeclSyntax {
    /// The declaration if it is a distributed actor.
    static func distributed(_ declaration: some DeclGroupSyntax) -> ActorDeclSyntax? {
        declaration.as(ActorDeclSyntax.self).flatMap { $0.modifiers.contains("distributed") ? $0 : nil }
    }
}

extension ActorReader {
    fileprivate static func reading(
        _ actor: ActorDeclSyntax, marked attribute: AttributeSyntax, in context: some MacroExpansionContext
    ) -> ActorReader {
        var reader = ActorReader(actor, marked: attribute, in: EnclosingScope(context)) { token in
            context.location(of: token, at: .afterLeadingTrivia, filePathMode: .filePath).map {
                SourcePlace(file: $0.file.trimmedDescription, line: $0.line.trimmedDescription)
            }
        }
        reader.read()
        return reader
    }
}
