import SwiftSyntax

/// Finds the state of a sharded actor that could not move, and the keys that its methods use without naming them.
///
/// It reads only the methods' own bodies. At run time a `KeyedMap` refuses the accesses that it misses.
struct KeyedMistakes {
    /// The methods that run as updates without being called.
    private static let handlers = ["viewChanged(_:)", "sessionEnded(_:)", "effectFailed(_:)", "effectSucceeded(_:)"]

    private(set) var all: [Mistake] = []
    private var maps: Set<String> = []

    init(_ actor: ActorDeclSyntax) {
        let members = actor.memberBlock.members.declarations
        let stored = members.compactMap { $0.as(VariableDeclSyntax.self) }.filter {
            !$0.modifiers.isStatic && !$0.attributes.has("Local")
        }
        for variable in stored {
            for (name, binding) in variable.names where !binding.isComputed { read(name, binding, of: variable) }
        }
        for function in members.compactMap({ $0.as(FunctionDeclSyntax.self) }) where !function.modifiers.isStatic {
            read(function)
        }
    }

    private mutating func read(_ name: TokenSyntax, _ binding: PatternBindingSyntax, of variable: VariableDeclSyntax) {
        if binding.isKeyedMap { maps.insert(name.text.withoutBackticks) }
        guard !binding.isKeyedMap, !variable.isConstant, !variable.attributes.has("PerShard") else { return }
        all.append(
            Mistake(
                "unmovable-state", at: name,
                "'\(name.text)' cannot move between shards with a key; make it a 'KeyedMap', or mark it '@PerShard' if each shard has its own"
            ))
    }

    private mutating func read(_ function: FunctionDeclSyntax) {
        guard let body = function.body else { return }
        let finder = NameFinder(viewMode: .sourceAccurate)
        finder.walk(body)
        let (parameters, keys) = (function.innerNames, function.keyNames)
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
                    "'\(function.fullName)' has no keys, so it cannot use '\(name)'; call a keyed method with 'after(.zero)'"
                )
            }
        }
    }

    private mutating func report(_ token: TokenSyntax, _ message: String) {
        all.append(Mistake("key-not-named", at: token, message))
    }
}

/// Collects the names that some code uses by themselves or after `self.`, and those that it declares.
private final class NameFinder: SyntaxVisitor {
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

extension ExprSyntax {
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
    fileprivate var declarations: [DeclSyntax] {
        flatMap { item in
            item.decl.as(IfConfigDeclSyntax.self)?.clauses.flatMap {
                $0.elements?.as(MemberBlockItemListSyntax.self)?.declarations ?? []
            }
                ?? [item.decl]
        }
    }
}
