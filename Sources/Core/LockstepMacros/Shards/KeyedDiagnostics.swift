import SwiftSyntax

/// Finds the state of a sharded actor that could not move, and the keys that its methods use without naming them.
///
/// It reads the methods' own bodies, and follows the calls of handlers. At run time a `KeyedMap` refuses the accesses that it misses.
struct KeyedDiagnostics {
    /// The methods that run as updates without being called, and without keys.
    static let handlers = ["viewChanged(_:)", "sessionEnded(_:)"]

    private(set) var all: [MacroDiagnostic] = []
    private var maps: Set<String> = []

    /// True if the methods are rolled back, by undo logs that the maps keep.
    private let rollsBack: Bool

    init(_ actor: ActorDeclSyntax, rollsBack: Bool) {
        self.rollsBack = rollsBack
        let members = actor.memberBlock.members.declarations
        let stored = members.compactMap { $0.as(VariableDeclSyntax.self) }.filter {
            !$0.modifiers.isStatic && !$0.attributes.has("Local")
        }
        for variable in stored {
            for (name, binding) in variable.names where !binding.isComputed { read(name, binding, of: variable) }
        }
        let functions = members.compactMap { $0.as(FunctionDeclSyntax.self) }.filter { !$0.modifiers.isStatic }
        for function in functions { read(function) }
        readCalls(ofHandlersAmong: functions)
    }

    /// Reports each call by which a handler reaches a keyed map. A handler has no caller that could be told at run time.
    private mutating func readCalls(ofHandlersAmong functions: [FunctionDeclSyntax]) {
        let needingKeys = namesNeedingKeys(among: functions).subtracting(maps)
        for handler in functions where Self.handlers.contains(handler.fullName) {
            for token in handler.membersUsedWithoutLocalKeys where needingKeys.contains(token.text.withoutBackticks) {
                report(
                    token,
                    "'\(handler.fullName)' has no keys, so it cannot use a 'KeyedMap' through '\(token.text)'; call a keyed method with 'timer(after: .zero)'"
                )
            }
        }
    }

    /// Returns the names of the keyed maps, and of the methods whose overloads all use a keyed map, directly or through other methods.
    private func namesNeedingKeys(among functions: [FunctionDeclSyntax]) -> Set<String> {
        let overloads = Dictionary(grouping: functions, by: \.name.text.withoutBackticks)
        let uses = overloads.mapValues { $0.map { $0.membersUsedWithoutLocalKeys.map(\.text.withoutBackticks) } }
        var names = maps
        while true {
            let users = uses.filter { $0.value.allSatisfy { !names.isDisjoint(with: $0) } }.keys
            if names.isSuperset(of: users) { return names }
            names.formUnion(users)
        }
    }

    private mutating func read(_ name: TokenSyntax, _ binding: PatternBindingSyntax, of variable: VariableDeclSyntax) {
        if binding.isKeyedMap { maps.insert(name.text.withoutBackticks) }
        guard !binding.isKeyedMap, !variable.isConstant, !variable.attributes.has("PerShard") else { return }
        all.append(
            MacroDiagnostic(
                "unmovable-state", at: name,
                "'\(name.text)' cannot move between shards with a key; make it a 'KeyedMap', or mark it '@PerShard' if each shard has its own"
            ))
    }

    private mutating func read(_ function: FunctionDeclSyntax) {
        guard let body = function.body else { return }
        let finder = NameFinder(viewMode: .sourceAccurate)
        finder.walk(body)
        let parameters = function.innerNames
        let keys = function.keyNames
        let isUpdate =
            function.modifiers.contains("distributed") && !function.attributes.has("Query")
            && !function.attributes.has("Direct")
        for (token, use, isOfSelf) in finder.uses {
            let name = token.text.withoutBackticks
            guard maps.contains(name), isOfSelf || !finder.declared.contains(name) && !parameters.contains(name) else {
                continue
            }
            if use.isAssigned {
                report(
                    token,
                    "assigning '\(name)' would replace the entries of all keys in a shard; change one key at a time")
            } else if use.parent?.is(InOutExprSyntax.self) == true, rollsBack {
                report(
                    token,
                    "a function could replace '\(name)' whole, which no rollback would undo; pass one entry instead")
            } else if let keys {
                guard let key = use.subscriptKey else { continue }
                let spelled = key.trimmedDescription.withoutBackticks
                let isParameter = parameters.contains(spelled) && !finder.declared.contains(spelled)
                if isParameter, !keys.contains(spelled) {
                    report(token, "'\(spelled)' may be in another shard; add \(spelled.quoted) to '@Keyed(by:)'")
                } else if key.is(IntegerLiteralExprSyntax.self)
                    || key.as(StringLiteralExprSyntax.self)?.segments.count == 1
                {
                    report(
                        token,
                        "the key \(spelled) may be in another shard; pass it as an argument, and name that in '@Keyed(by:)'"
                    )
                }
            } else if isUpdate {
                report(token, "an update that uses '\(name)' must name its keys; mark it '@Keyed(by:)'")
            } else if Self.handlers.contains(function.fullName) {
                report(
                    token,
                    "'\(function.fullName)' has no keys, so it cannot use '\(name)'; call a keyed method with 'timer(after: .zero)'"
                )
            }
        }
    }

    private mutating func report(_ token: TokenSyntax, _ message: String) {
        all.append(MacroDiagnostic("key-not-named", at: token, message))
    }
}

/// Collects the names that some code uses by themselves or after `self.`, and those that it declares.
final class NameFinder: SyntaxVisitor {
    private(set) var uses: [(token: TokenSyntax, use: ExprSyntax, isOfSelf: Bool)] = []
    private(set) var declared: Set<String> = []

    override func visit(_ node: DeclReferenceExprSyntax) -> SyntaxVisitorContinueKind {
        if let access = node.parent?.as(MemberAccessExprSyntax.self), access.declName == node {
            if access.base?.isSelf == true { uses.append((node.baseName, ExprSyntax(access), true)) }
        } else if node.parent?.is(KeyPathPropertyComponentSyntax.self) != true {
            uses.append((node.baseName, ExprSyntax(node), false))
        }
        return .skipChildren
    }

    override func visit(_ node: IdentifierPatternSyntax) -> SyntaxVisitorContinueKind { declare(node.identifier) }

    override func visit(_ node: ClosureShorthandParameterSyntax) -> SyntaxVisitorContinueKind { declare(node.name) }

    override func visit(_ node: ClosureParameterSyntax) -> SyntaxVisitorContinueKind {
        declare(node.secondName ?? node.firstName)
    }

    private func declare(_ name: TokenSyntax) -> SyntaxVisitorContinueKind {
        declared.insert(name.text.withoutBackticks)
        return .skipChildren
    }
}

extension FunctionDeclSyntax {
    /// The names in the body that may be members of the actor, apart from the names inside `withLocalKeys`.
    fileprivate var membersUsedWithoutLocalKeys: [TokenSyntax] {
        guard let body else { return [] }
        let finder = NameFinder(viewMode: .sourceAccurate)
        finder.walk(body)
        let locals = finder.declared.union(innerNames)
        let members = finder.uses.filter { $0.isOfSelf || !locals.contains($0.token.text.withoutBackticks) }
        return members.filter { !$0.use.isInsideLocalKeys }.map(\.token)
    }
}

extension ExprSyntax {
    fileprivate var isInsideLocalKeys: Bool {
        sequence(first: Syntax(self), next: \.parent).contains { node in
            node.as(FunctionCallExprSyntax.self)?.calledExpression.lastToken(viewMode: .sourceAccurate)?.text
                == "withLocalKeys"
        }
    }

    /// True if `=` follows the expression.
    fileprivate var isAssigned: Bool {
        guard let list = parent?.as(ExprListSyntax.self), list.first == self else { return false }
        return list.dropFirst().first?.is(AssignmentExprSyntax.self) == true
    }

    /// The first argument of the subscript that is applied to the expression.
    fileprivate var subscriptKey: ExprSyntax? { parent?.as(SubscriptCallExprSyntax.self)?.arguments.first?.expression }
}

extension MemberBlockItemListSyntax {
    /// The declarations, including those in all clauses of an `#if`.
    var declarations: [DeclSyntax] {
        flatMap { item in
            item.decl.as(IfConfigDeclSyntax.self)?.clauses.flatMap {
                $0.elements?.as(MemberBlockItemListSyntax.self)?.declarations ?? []
            }
                ?? [item.decl]
        }
    }
}
