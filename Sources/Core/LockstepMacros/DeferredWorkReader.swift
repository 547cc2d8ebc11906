import SwiftSyntax

/// Finds the work that a method may leave for later, itself or through other methods in the actor's body.
///
/// The search is syntactic, and cannot see extensions. The runtime bounds the work that the search misses.
struct DeferredWorkReader {
    /// The cases of the runtime's `DeferredWork`.
    enum Work: String, CaseIterable {
        case timers
        case calls
        case effects
    }

    /// The actor's methods by their names without labels, each with the calls in its body that may be the actor's own.
    private var methods: [String: [(function: FunctionDeclSyntax, calls: [FunctionCallExprSyntax])]] = [:]

    init(_ actor: ActorDeclSyntax) { read(actor.memberBlock.members) }

    private mutating func read(_ items: MemberBlockItemListSyntax) {
        for item in items {
            if let function = item.decl.as(FunctionDeclSyntax.self) {
                methods[function.name.text, default: []].append((function, OwnCallVisitor.calls(in: function)))
            }
            for clause in item.decl.as(IfConfigDeclSyntax.self)?.clauses ?? [] {
                read(clause.elements?.as(MemberBlockItemListSyntax.self) ?? [])
            }
        }
    }

    /// Returns the kinds of work that a method may leave.
    func work(of function: FunctionDeclSyntax) -> [Work] {
        var found: Set<Work> = []
        var seen: Set = [function.id]
        var pending = OwnCallVisitor.calls(in: function)
        while let call = pending.popLast() {
            let name = call.nameOfOwnMethod?.text ?? ""
            let called = methods[name, default: []].filter { $0.function.hasLabels(of: call) }
            if called.isEmpty, let work = call.requestedWork { found.insert(work) }
            for method in called where seen.insert(method.function.id).inserted { pending += method.calls }
        }
        return Work.allCases.filter(found.contains)
    }
}

/// Collects the calls of a function that may be calls of its actor's methods.
private final class OwnCallVisitor: SyntaxVisitor {
    private var calls: [FunctionCallExprSyntax] = []

    static func calls(in function: FunctionDeclSyntax) -> [FunctionCallExprSyntax] {
        let visitor = OwnCallVisitor(viewMode: .sourceAccurate)
        visitor.walk(function)
        return visitor.calls
    }

    override func visit(_ node: FunctionCallExprSyntax) -> SyntaxVisitorContinueKind {
        guard let name = node.nameOfOwnMethod?.text else { return .visitChildren }
        // The method handles a full outbox itself.
        guard name != "checkingLimits" else { return .skipChildren }
        calls.append(node)
        return .visitChildren
    }
}

extension FunctionDeclSyntax {
    /// Returns true if each argument of a call has the label of one of this function's parameters.
    fileprivate func hasLabels(of call: FunctionCallExprSyntax) -> Bool {
        let labels = signature.parameterClause.parameters.map(\.firstName.text.withoutBackticks)
        return call.arguments.allSatisfy { labels.contains($0.label?.text.withoutBackticks ?? "_") }
    }
}

extension FunctionCallExprSyntax {
    /// The work that the call requests, if it is a call of one of the runtime's methods.
    fileprivate var requestedWork: DeferredWorkReader.Work? {
        guard !arguments.isEmpty else { return nil }
        return switch nameOfOwnMethod?.text {
        case "timer": .timers
        case "call": .calls
        case "perform": .effects
        default: nil
        }
    }
}
