import Synchronization

/// Finds the standard sets and dictionaries inside other types, where the macro cannot check that no update uses their order.
package enum NestedCollections {
    /// The results by actor type. Describing a type runs its `init(from:)`, and an actor may have a thousand shards.
    private static let known = Mutex<[ObjectIdentifier: [String]]>([:])

    /// Returns the places in the properties and the updates of an actor that is not yet shared, such as `Set<String> in "carts"`.
    package static func places<Actor: ReplicatedActor>(in actor: Actor) -> [String] {
        if let places = known.withLock({ $0[ObjectIdentifier(Actor.self)] }) { return places }
        // A user cannot change the actors of Lockstep's own modules.
        let module = String(reflecting: Actor.self).prefix { $0 != "." }
        if module.hasPrefix("Lockstep"), !module.hasSuffix("Tests") { return [] }
        var places: [String] = []
        let state = actor.inIsolationOfItsMaker(InstanceState<Actor>.capture(of:))
        for field in state.fields where !field.name.hasPrefix("lockstep.") {
            places += nested(in: field.type).map { "\($0) in \"\(field.name)\"" }
        }
        for method in Actor.cachedSchema.methods where method.kind == .update {
            for type in method.parameters.types {
                places += nested(in: type).map { "\($0) in an argument of \"\(method.name)\"" }
            }
        }
        known.withLock { [places] in $0[ObjectIdentifier(Actor.self)] = places }
        return places
    }

    private static func nested(in outer: Any.Type) -> [String] {
        let describer = TypeDescriber()
        _ = describer.describe(outer)
        return describer.visited.compactMap { type in
            guard let unordered = type as? any Unordered.Type, !unordered.isVisible(as: outer) else { return nil }
            return "\(type)"
        }
    }
}

private protocol Unordered {}

extension Unordered {
    /// Returns true if the macro sees this collection in a declaration of a type.
    fileprivate static func isVisible(as declared: Any.Type) -> Bool { declared == Self.self || declared == Self?.self }
}

extension Set: Unordered {}

extension Dictionary: Unordered {}
