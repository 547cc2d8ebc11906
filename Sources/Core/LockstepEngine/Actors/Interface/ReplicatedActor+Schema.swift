import Synchronization

private let schemasByType = Mutex<[ObjectIdentifier: ActorSchema]>([:])

extension ReplicatedActor {
    /// The ``schema``, built once for each type. Building it describes all types of the actor, which can take milliseconds.
    package static var cachedSchema: ActorSchema {
        let type = ObjectIdentifier(Self.self)
        if let known = schemasByType.withLock({ $0[type] }) { return known }
        // Describing a type runs the user's `init(from:)`, so the lock is not held meanwhile.
        let built = schema
        schemasByType.withLock { $0[type] = built }
        return built
    }
}
