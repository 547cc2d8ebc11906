/// The part of a schema that only the process with the actor has. Members do not compare it, so any two values are equal.
struct LocalSchema: Sendable, Hashable {
    /// The types of the actor's references to other groups.
    var references: [any ActorReferring.Type] = []
    /// The types that could be described only in part, each with the place at which its description ends.
    var partialTypes: [String] = []
    var effectDefaults = EffectDefaults()

    static func == (one: Self, other: Self) -> Bool { true }

    func hash(into hasher: inout Hasher) {}
}

/// A value through which updates call another actor.
package protocol ActorReferring: Sendable {
    /// The schema of that actor in this release.
    static var targetSchema: ActorSchema { get }
}
