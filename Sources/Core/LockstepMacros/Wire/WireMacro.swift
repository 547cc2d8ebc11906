import SwiftDiagnostics
import SwiftSyntax
import SwiftSyntaxBuilder
import SwiftSyntaxMacros

/// Generates the code that encodes and decodes a struct or an enum without going through `Codable`.
struct WireMacro {}

// Code generated in the body sees types as they are spelled there, as the values of cases do. An initializer in a
// struct's body would remove its memberwise one, so all code for a struct goes in the extension.

extension WireMacro: MemberMacro {
    /// The members come formatted.
    static var formatMode: FormatMode { .disabled }

    static func expansion(
        of node: AttributeSyntax,
        providingMembersOf declaration: some DeclGroupSyntax,
        conformingTo protocols: [TypeSyntax],
        in context: some MacroExpansionContext
    ) throws -> [DeclSyntax] {
        guard !declaration.is(StructDeclSyntax.self), !node.isRepeated(in: declaration.attributes, context) else {
            return []
        }
        let reader = WireTypeReader(declaration, attribute: node, isNested: !context.lexicalContext.isEmpty)
        return reader.type?.members.map { DeclSyntax("\(raw: $0)") } ?? []
    }
}

extension WireMacro: ExtensionMacro {
    static func expansion(
        of node: AttributeSyntax,
        attachedTo declaration: some DeclGroupSyntax,
        providingExtensionsOf type: some TypeSyntaxProtocol,
        conformingTo protocols: [TypeSyntax],
        in context: some MacroExpansionContext
    ) throws -> [ExtensionDeclSyntax] {
        if node.isRepeated(in: declaration.attributes, context) {
            context.diagnose(Diagnostic(.twice(node)))
            return []
        }
        let reader = WireTypeReader(declaration, attribute: node, isNested: !context.lexicalContext.isEmpty)
        reader.diagnostics.map(Diagnostic.init).forEach(context.diagnose)
        guard let read = reader.type, !protocols.isEmpty else { return [] }
        let heading =
            "extension \(type.trimmed): LockstepEncoding.WireWritable, LockstepEncoding.WireReadable, LockstepEncoding.WireDescribed"
        let members = declaration.is(StructDeclSyntax.self) ? [read.members.joined(separator: "\n\n")] : []
        return [try ExtensionDeclSyntax("\(raw: members.inBraces(after: heading))")]
    }
}
