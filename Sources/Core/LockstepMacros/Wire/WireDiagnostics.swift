import SwiftSyntax

extension MacroDiagnostic {
    static func notStructOrEnum(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic("wire-kind", at: attribute, "'@Wire' can only mark a struct or an enum; remove it").removing(
            attribute)
    }

    static func privateWire(_ modifier: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "wire-private", at: modifier,
            "a type with '@Wire' inside another declaration cannot be 'private', since its extension could not "
                + "reach it; write 'fileprivate'"
        ).replacing("replace with 'fileprivate'", [(modifier, "fileprivate")])
    }

    static func ownEncoding(_ token: TokenSyntax, _ name: String) -> MacroDiagnostic {
        MacroDiagnostic(
            "wire-codable", at: token,
            "'@Wire' writes what a synthesized 'Codable' would, and '\(name)' may not; remove it or '@Wire'")
    }

    static func takenByWire(_ token: TokenSyntax, _ name: String) -> MacroDiagnostic {
        MacroDiagnostic("wire-taken", at: token, "'@Wire' adds '\(name)' to the type; remove or rename this one")
    }

    static func conditionalWire(_ conditional: IfConfigDeclSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "wire-condition", at: conditional.clauses.first?.poundKeyword ?? conditional.poundEndif,
            "'@Wire' cannot put an '#if' around what is encoded; move it around the whole type")
    }

    static func notCodable(_ parameter: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "wire-generic", at: parameter,
            "'@Wire' needs a generic parameter that is 'Codable'; write '\(parameter.text): Codable'"
        ).replacing("insert ': Codable'", [(parameter, "\(parameter.text): Codable")])
    }

    static func propertyWrapper(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "wire-wrapper", at: attribute,
            "'@Wire' cannot see what a property wrapper stores; remove '\(attribute.trimmedDescription)' or '@Wire'"
        ).removing(attribute)
    }

    static func keysOfCases(_ name: TokenSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "wire-keys", at: name, "'@Wire' names cases as they are declared; remove '\(name.text)' or '@Wire'")
    }
}
