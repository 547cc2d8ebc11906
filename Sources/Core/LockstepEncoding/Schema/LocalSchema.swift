/// The part of a schema that only the process with the actor has. Members do not compare it, so any two values are equal.
package struct LocalSchema: Sendable, Hashable {
    /// The types of the actors that this actor's handles and references name.
    package var references: [Any.Type] = []
    /// The types that could be described only in part, each with the place at which its description ends.
    package var partialTypes: [String] = []
    package var effectDefaults = EffectDefaults()
    package var hasStoredMaps = false

    package init(
        references: [Any.Type] = [], partialTypes: [String] = [],
        effectDefaults: EffectDefaults = EffectDefaults()
    ) {
        self.references = references
        self.partialTypes = partialTypes
        self.effectDefaults = effectDefaults
    }

    package static func == (one: Self, other: Self) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}
