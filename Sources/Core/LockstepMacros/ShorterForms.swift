import SwiftSyntax

/// A method without its last parameters that have constant defaults. `ShorterForm` in `Lockstep` has the reason.
struct MethodForm {
    let number: MethodNumber
    let name: String
    /// The positions of the omitted parameters, in ascending order.
    let omitted: [Int]
}

extension MethodDescription {
    /// Returns the code that tests at run time whether a form omits only constants; nil if the spelling shows that.
    func condition(of form: MethodForm) -> String? {
        let tests = form.omitted.compactMap { parameters[$0].enumCaseTest }
        return tests.isEmpty ? nil : tests.joined(separator: " && ")
    }

    /// The forms that the method can have, from the longest to the shortest.
    fileprivate var possibleForms: [MethodForm] {
        let source = oldName ?? fullName
        guard let opening = source.lastIndex(of: "(") else { return [] }
        let labels = source[opening...].dropFirst().dropLast().split(separator: ":")
        guard source.hasSuffix(":)"), labels.count == parameters.count else { return [] }
        let places = parameters.indices.filter { parameters[$0].constantDefault != nil }
        return places.indices.reversed().map { first in
            let omitted = Array(places[first...])
            let kept = parameters.indices.filter { !omitted.contains($0) }
            let name = "\(source[..<opening])(\(kept.map { "\(labels[$0]):" }.joined()))"
            let types = kept.map { parameters[$0].type }.joined(separator: ",")
            let isTyped = isOverloaded && oldName == nil
            return MethodForm(
                number: MethodNumber(of: isTyped ? "\(name)(\(types))" : name), name: name, omitted: omitted)
        }
    }
}

extension ActorDescription {
    /// Gives each method its shorter forms, up to the first form whose number another method could have too.
    mutating func addShorterForms() {
        var owners: [MethodNumber: Set<MethodNumber>] = [:]
        for method in methods.flatMap(\.elements) {
            for number in [method.number] + method.possibleForms.map(\.number) {
                owners[number, default: []].insert(method.number)
            }
        }
        methods = methods.map { item in
            item.map { method in
                var method = method
                method.shorterForms = Array(method.possibleForms.prefix { owners[$0.number]?.count == 1 })
                return method
            }
        }
    }
}

extension ExprSyntax {
    /// The constants of the standard library and of Foundation that are usual as defaults.
    private static let constantMembers = ["zero", "none", "min", "max", "infinity", "distantPast", "distantFuture"]
    private static let durationUnits = [".seconds", ".milliseconds", ".microseconds", ".nanoseconds"]

    /// The name in an expression such as `.normal`, which may be an enum case or a static property.
    var implicitMemberName: String? {
        guard let member = self.as(MemberAccessExprSyntax.self), member.base == nil else { return nil }
        return member.declName.baseName.text.withoutBackticks
    }

    /// True if the spelling shows that the expression has one value on all replicas.
    var isConstant: Bool {
        switch self.as(ExprSyntaxEnum.self) {
        case .booleanLiteralExpr, .integerLiteralExpr, .floatLiteralExpr, .nilLiteralExpr:
            return true
        case .stringLiteralExpr(let text):
            return text.segments.allSatisfy { $0.is(StringSegmentSyntax.self) }
        case .prefixOperatorExpr(let signed):
            return signed.operator.text == "-" && signed.expression.isConstant
        case .arrayExpr(let array):
            return array.elements.allSatisfy(\.expression.isConstant)
        case .dictionaryExpr(let dictionary):
            guard case .elements(let pairs) = dictionary.content else { return true }
            return pairs.allSatisfy { $0.key.isConstant && $0.value.isConstant }
        case .memberAccessExpr(let member):
            return member.base == nil && Self.constantMembers.contains(member.declName.baseName.text)
        case .functionCallExpr(let call):
            return Self.durationUnits.contains(call.calledExpression.trimmedDescription)
                && call.arguments.allSatisfy(\.expression.isConstant)
        default:
            return false
        }
    }
}
