import SwiftSyntax

/// Checks the code that every replica runs for nondeterminism.
///
/// The check is syntactic, so it finds the common mistakes but not all.
struct UpdateReader {
    private(set) var diagnostics: [MacroDiagnostic] = []
    private let names: NamesInScope

    init(_ actor: ActorDeclSyntax) {
        names = NamesInScope(actor)
        read(actor.memberBlock.members)
    }

    private mutating func read(_ items: MemberBlockItemListSyntax) {
        for item in items {
            switch item.decl.as(DeclSyntaxEnum.self) {
            case .functionDecl(let function): read(function)
            case .variableDecl(let variable): read(variable)
            case .initializerDecl(let initializer):
                if let body = initializer.body { read(initial: body, declaredIn: initializer) }
            case .subscriptDecl(let subscripting):
                if runsOnReplicas(subscripting.modifiers) { read(code: subscripting) }
            case .ifConfigDecl(let conditional):
                for clause in conditional.clauses {
                    read(clause.elements?.as(MemberBlockItemListSyntax.self) ?? [])
                }
            default: break
            }
        }
    }

    private mutating func read(_ function: FunctionDeclSyntax) {
        if function.attributes.has("Migration"), let body = function.body {
            return read(migration: body, declaredIn: function)
        }
        // An update cannot call an asynchronous function.
        guard runsOnReplicas(function.modifiers), function.signature.effectSpecifiers?.asyncSpecifier == nil,
            function.body != nil
        else { return }
        let isDistributed = function.modifiers.contains("distributed")
        let mark = isDistributed ? ["Direct", "Query"].first { function.attributes.has($0) } : nil
        read(code: function, marked: mark)
    }

    private mutating func read(_ variable: VariableDeclSyntax) {
        guard runsOnReplicas(variable.modifiers) else { return }
        let mark = variable.modifiers.contains("distributed") ? "Query" : nil
        for migration in variable.migrations { read(migration: migration.attribute, declaredIn: migration.attribute) }
        for binding in variable.bindings {
            if let accessors = binding.accessorBlock { read(code: accessors, marked: mark) }
            if let initial = binding.initializer, !variable.attributes.has("Local") {
                read(initial: initial, declaredIn: initial)
            }
        }
    }

    /// Reads code that every replica runs, or one, if it has a mark that says so.
    private mutating func read(code: some SyntaxProtocol, marked mark: String? = nil) {
        var names = names
        names.addVariables(in: code)
        let visitor = UpdateVisitor(names, mark: mark)
        visitor.walk(code)
        diagnostics += visitor.diagnostics
    }

    /// Checks code that creates the initial state, for which an update's context does not exist yet.
    private mutating func read(initial code: some SyntaxProtocol, declaredIn declaration: some SyntaxProtocol) {
        diagnostics += diagnosticsWithoutContext(in: code, declaredIn: declaration).compactMap(\.inInitialState)
    }

    /// Checks migration code, which runs without an update's context.
    private mutating func read(migration code: some SyntaxProtocol, declaredIn declaration: some SyntaxProtocol) {
        diagnostics += diagnosticsWithoutContext(in: code, declaredIn: declaration).map(\.inMigration)
    }

    private func diagnosticsWithoutContext(in code: some SyntaxProtocol, declaredIn declaration: some SyntaxProtocol)
        -> [MacroDiagnostic]
    {
        var names = names
        names.addVariables(in: declaration)
        let visitor = UpdateVisitor(names)
        visitor.walk(code)
        return visitor.diagnostics
    }

    /// Returns false for static and nonisolated members: they do not touch the state, and are callable from outside.
    private func runsOnReplicas(_ modifiers: DeclModifierListSyntax) -> Bool {
        !modifiers.isStatic && !modifiers.contains("nonisolated")
    }
}
