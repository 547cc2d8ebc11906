import SwiftSyntax

/// An actor as the macro has parsed it, from which the members are generated.
struct ActorDescription {
    /// The name as spelled, perhaps in backticks.
    let name: String
    /// The access modifier of generated declarations, with a trailing space; or empty.
    let access: String
    /// The release of the actor.
    let level: Int
    /// The type of the keys as spelled; nil unless each key has an actor of its own.
    var keyType: String?
    /// The place of ``keyType``, if known.
    var keyPlace: SourcePlace?
    /// The variables of an actor by key. Its ``properties`` have one keyed map in their place.
    var variables: [ActorVariable] = []
    var methods: [Conditional<MethodDescription>] = []
    /// The stored properties that are replicated.
    var properties: [Conditional<PropertyDescription>] = []
    var migrations: [Conditional<MigrationDescription>] = []
    let effectDefaults: [EffectDefault]
    /// True for an actor of a service whose updates need no rollback.
    let checksBeforeChanging: Bool
    /// True if the user chose the actor system.
    var namesItsSystem = false
    /// True if the user has a `context` of another kind: the macro's is left out then.
    var namesItsContext = false
    /// The names of the macro's members that the user took.
    var takenNames: Set<Reserved> = []
    /// True if the user chose a system that does not replicate: then no members are generated.
    var hasOtherSystem = false
    /// True if an extension, which stands outside all types, cannot name the actor.
    var isOutOfReach = false

    init(_ declaration: ActorDeclSyntax, level: Int) {
        self.level = level
        name = declaration.name.text
        checksBeforeChanging =
            declaration.inheritanceClause?.inheritedTypes.contains {
                $0.type.trimmedDescription == "ChecksBeforeChanging"
            } == true
        effectDefaults = EffectDefault.all(in: declaration)
        let modifier = declaration.modifiers.accessModifier ?? ""
        access = ["public", "package"].contains(modifier) ? "\(modifier) " : ""
    }

    /// True if the actor can conform: an extension reaches it, and it has every member that the macro adds.
    var canConform: Bool { takenNames.isEmpty && !isOutOfReach && !hasOtherSystem }

    /// The names of the members that the macro adds.
    enum Reserved: String {
        case unownedExecutor
        case schema
        case handle = "Handle"
        case deferred = "Deferred"
        case queries = "Queries"
        case deliver = "deliver(_:)"
        case hashState = "hashState(into:)"
        case writeState = "writeState(to:)"
        case readState = "readState(from:)"
    }
}

extension DeclModifierListSyntax {
    func contains(_ keyword: String) -> Bool { contains { $0.name.text == keyword } }

    var isStatic: Bool { contains("static") || contains("class") }

    /// The access modifier of a declaration, or nil if it has none.
    var accessModifier: String? {
        let modifiers = ["open", "public", "package", "internal", "fileprivate", "private"]
        // `private(set)` is about the setter.
        return first { $0.detail == nil && modifiers.contains($0.name.text) }?.name.text
    }
}
