/// The part of a schema that only the process with the actor has. Members do not compare it, so any two values are equal.
package struct LocalSchema: Sendable, Hashable {
    /// The types of the actor's references to other groups.
    package var references: [any ActorReferring.Type] = []
    /// The types that could be described only in part, each with the place at which its description ends.
    package var partialTypes: [String] = []
    package var effectDefaults = EffectDefaults()

    package init(
        references: [any ActorReferring.Type] = [], partialTypes: [String] = [],
        effectDefaults: EffectDefaults = EffectDefaults()
    ) {
        self.references = references
        self.partialTypes = partialTypes
        self.effectDefaults = effectDefaults
    }

    package static func == (one: Self, other: Self) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}

/// A value through which updates call another actor.
package protocol ActorReferring: Sendable {
    /// The schema of that actor in this release.
    static var targetSchema: ActorSchema { get }
}
