import SwiftSyntax

extension MacroDiagnostic {
    static func queryOutsideActor(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "query-outside", at: attribute,
            "'@Query' can only mark a method inside the braces of a '@Replicated distributed actor'; "
                + "remove it or move the method there"
        ).removing(attribute)
    }

    static func queryOnUndistributed(_ function: FunctionDeclSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "query-undistributed", at: function.funcKeyword,
            "'@Query' needs a distributed method; write 'distributed func \(function.name.text)'"
        ).replacing("insert 'distributed'", [(function.funcKeyword, "distributed func")])
    }

    static func queryOnOther(_ attribute: AttributeSyntax) -> MacroDiagnostic {
        MacroDiagnostic(
            "query-other", at: attribute,
            "'@Query' can only mark a 'distributed func'; make a method of this or remove '@Query'"
        ).removing(attribute)
    }

    static func change(of property: TokenSyntax, inMarked mark: String) -> MacroDiagnostic {
        MacroDiagnostic(
            "query-change", at: property,
            "'\(property.text)' is part of the state of every replica, and a \(kind(marked: mark)) runs on one; remove "
                + "'@\(mark)' or change it in an update")
    }

    private static func kind(marked mark: String) -> String { mark == "Direct" ? "direct method" : "query" }

    static func effect(_ token: TokenSyntax, inMarked mark: String) -> MacroDiagnostic {
        return MacroDiagnostic(
            "query-effect", at: token,
            "'\(token.text)' leaves something in the state of every replica, and a \(kind(marked: mark)) runs on one; remove "
                + "'@\(mark)' or leave it in an update")
    }
}
