/// Captures, hashes and reads the replicated state of any instance of an actor.
package enum InstanceState<Actor: ReplicatedActor> {
    /// Captures the current state, which any thread may then encode.
    package static func capture(of actor: isolated Actor) -> CapturedState {
        var writer = StateWriter()
        actor.writeState(to: &writer)
        actor.actorSystem.writeState(to: &writer)
        return writer.finish()
    }

    /// Reads a snapshot into an instance that is not yet shared, on any thread.
    package static func read(_ snapshot: ReplicaSnapshot, into other: Actor) throws {
        defer { snapshot.finish() }
        let outerScope = ReferenceScope.current
        ReferenceScope.current = other.actorSystem.referenceScope
        defer { ReferenceScope.current = outerScope }
        var reader = try snapshot.makeReader()
        reader.callCheck = snapshot.callCheck
        reader.database = try snapshot.databaseSite.flatMap { try openDatabase(at: $0, for: other) }
        try other.inIsolationOfItsMaker { other in
            try other.readState(from: &reader)
            try other.actorSystem.readState(from: reader)
        }
        try other.actorSystem.withEffects {
            try $0.completeEffects(of: Actor.Effect.self, snapshot.callCheck) { Actor.cachedSchema }
        }
    }

    /// Captures the state, to be hashed on any thread.
    ///
    /// - Parameter prepare: Changes the captured properties before they are kept.
    static func captureHash(
        of actor: isolated Actor, _ prepare: (inout CapturedState) -> Void = { _ in }
    ) -> @Sendable () -> StateHasher {
        var writer = StateWriter()
        actor.writeState(to: &writer)
        var effects = StateHasher(keepingFields: true)
        // The hash of the effects is kept up to date, so this takes no time.
        actor.actorSystem.hashState(into: &effects)
        var state = writer.finish()
        prepare(&state)
        return { [effects, state] in
            var hasher = effects
            state.hash(into: &hasher)
            return hasher
        }
    }

    /// Hashes the state now.
    ///
    /// - Parameter isQuick: True if hashing must not take long. A large state fills the hasher then.
    static func hash(of actor: isolated Actor, isQuick: Bool) -> StateHasher {
        var hasher = StateHasher(keepingFields: true, isQuick: isQuick)
        actor.hashState(into: &hasher)
        actor.actorSystem.hashState(into: &hasher)
        return hasher
    }

    /// Returns the properties whose maps are stored on disk.
    static func storedProperties(of actor: isolated Actor) -> [StoredProperty] {
        StateWriter.storedProperties { actor.writeState(to: &$0) }
    }

    /// Gives an instance that is not yet shared the database for its stored maps. Returns nil if the actor has no such map.
    private static func openDatabase(at site: DatabaseSite, for actor: Actor) throws -> (any StateDatabase)? {
        guard let first = actor.inIsolationOfItsMaker(storedProperties(of:)).first else { return nil }
        var site = site
        site.abandonMethod = { [weak thread = actor.actorSystem.dedicatedThread] in thread?.abandonReplica() }
        actor.actorSystem.database = try first.map.databaseType.init(site)
        return actor.actorSystem.database
    }
}
