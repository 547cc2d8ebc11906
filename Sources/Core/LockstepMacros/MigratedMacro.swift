import SwiftSyntax
import SwiftSyntaxMacros

/// Marks a variable that had another form in an earlier release.
struct MigratedMacro: MarkerMacro {
    static func diagnosticInKeyedActor(of attribute: AttributeSyntax, on declaration: DeclSyntax) -> MacroDiagnostic? {
        let isVariable = declaration.as(VariableDeclSyntax.self)?.isReplicatedVariable == true
        return isVariable
            ? diagnostic(inArgumentsOf: attribute) : diagnostic(of: attribute, on: declaration, isReplicated: true)
    }

    static func diagnostic(of attribute: AttributeSyntax, on declaration: DeclSyntax, isReplicated: Bool)
        -> MacroDiagnostic?
    {
        guard isReplicated, let variable = declaration.as(VariableDeclSyntax.self), variable.isReplicatedVariable else {
            return MacroDiagnostic(
                "migrated-other", at: attribute,
                "'@Migrated' can only mark a replicated variable of a '@Replicated distributed actor'; remove it"
            )
        }
        let hasDown = MigratedDescription(attribute)?.function("down", inside: "Self") != nil
        if hasDown, !variable.bindings.allSatisfy(\.isKeyedMap) {
            return MacroDiagnostic(
                "migrated-down", at: attribute,
                "the state of an actor without a key never returns to an earlier release; remove 'down'")
        }
        return diagnostic(inArgumentsOf: attribute)
    }

    private static func diagnostic(inArgumentsOf attribute: AttributeSyntax) -> MacroDiagnostic? {
        guard MigratedDescription(attribute) == nil else { return nil }
        return MacroDiagnostic(
            "migrated-unknown", at: attribute,
            "'@Migrated' needs the former name as a string literal, and the level as an integer literal from 2 on")
    }
}

/// A valid `@Migrated` attribute.
struct MigratedDescription {
    let attribute: AttributeSyntax
    let formerName: String
    let level: Int
    private let arguments: LabeledExprListSyntax

    init?(_ attribute: AttributeSyntax) {
        guard attribute.isNamed("Migrated"), let arguments = attribute.arguments?.as(LabeledExprListSyntax.self),
            let name = arguments.first?.expression.as(StringLiteralExprSyntax.self)?.representedText,
            let literal = arguments.dropFirst().first?.expression.as(IntegerLiteralExprSyntax.self),
            let level = Int(literal.literal.text.filter { $0 != "_" }), level >= 2
        else { return nil }
        self.attribute = attribute
        self.formerName = name
        self.level = level
        self.arguments = arguments
    }

    /// Returns the source of the arguments, for a nested type in which `Self` is not the actor.
    func arguments(inside actor: String) -> String { Self.source(of: arguments, inside: actor) }

    /// Returns the source of `up` or `down`, for a nested type; nil if the attribute lacks that function.
    func function(_ label: String, inside actor: String) -> String? {
        expression(label).flatMap {
            $0.is(NilLiteralExprSyntax.self) ? nil : Self.source(of: $0.trimmed, inside: actor)
        }
    }

    /// The type of the former values; nil unless `up` is a closure that spells it.
    var formerType: String? {
        let clause = expression("up")?.as(ClosureExprSyntax.self)?.signature?.parameterClause
        return clause?.as(ClosureParameterClauseSyntax.self)?.parameters.first?.type?.trimmedDescription
    }

    private func expression(_ label: String) -> ExprSyntax? { arguments.first { $0.label?.text == label }?.expression }

    private static func source(of code: some SyntaxProtocol, inside actor: String) -> String {
        code.tokens(viewMode: .sourceAccurate).map { token in
            token.text == "Self" ? token.with(\.tokenKind, .identifier(actor)).description : token.description
        }.joined()
    }
}

extension VariableDeclSyntax {
    /// The migrations of a variable, the latest first.
    var migrations: [MigratedDescription] {
        guard isReplicatedVariable else { return [] }
        return attributes.compactMap { $0.as(AttributeSyntax.self).flatMap(MigratedDescription.init) }.sorted {
            $0.level > $1.level
        }
    }

    fileprivate var isReplicatedVariable: Bool {
        !modifiers.isStatic && !isConstant && !isComputed && !attributes.has("Local")
    }
}

extension ActorReader {
    /// Checks that each form of a variable has a name and a level of its own.
    mutating func checkMigratedVariables() {
        let properties = actor.properties.flatMap(\.elements) + actor.variables.map(\.property)
        var labels = Set(properties.map(\.label))
        for property in properties {
            var levels: Set<Int> = []
            for migration in property.migrations {
                if migration.level > actor.level {
                    report(.levelAbove(migration.level, migration.attribute, attribute))
                }
                if !levels.insert(migration.level).inserted {
                    let message = "'\(property.name)' has two migrations at level \(migration.level); merge them"
                    report(MacroDiagnostic("migrated-level", at: migration.attribute, message))
                }
                if !labels.insert(migration.formerName.quoted).inserted {
                    let message =
                        "the name '\(migration.formerName)' is in use; give each form of a variable a new name"
                    report(MacroDiagnostic("migrated-name", at: migration.attribute, message))
                }
            }
        }
    }
}

extension PropertyDescription {
    /// The migrations that run on a saved state, the oldest first, each with the name of its result. A keyed map migrates its own entries.
    private var savedMigrations: [(migration: MigratedDescription, resultName: String)] {
        guard !isKeyedMap else { return [] }
        return zip(migrations, [storedName] + migrations.map(\.formerName)).map { ($0, $1) }.reversed()
    }

    /// Returns the statements that add the property's former names and types to the schema.
    func migrationItems(inside actor: String) -> [String] {
        savedMigrations.compactMap { migration, _ in
            migration.function("up", inside: actor).map { up in
                "schema.add(formOf: \(label), named: \(migration.formerName.quoted), before: \(migration.level), up: \(up))"
            }
        }
    }

    /// Returns the statements that migrate the saved property to a level. The compiler reports a result of the wrong type here.
    func migrating(to level: Int, inside actor: String) -> [String] {
        savedMigrations.flatMap { migration, resultName -> [String] in
            guard migration.level == level, let up = migration.function("up", inside: actor) else { return [] }
            let type = resultName == storedName ? ", as: Swift.type(of: self.\(name))" : ""
            let code =
                "try reader.migrate(to: \(level), \(resultName.quoted)\(type), from: \(migration.formerName.quoted), up: \(up))"
            return place?.reporting(code) ?? [code]
        }
    }
}
