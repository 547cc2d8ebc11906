extension ActorReplica {
    static func storedProperties(of actor: isolated Actor) -> [StoredProperty] {
        StateWriter.storedProperties { actor.writeState(to: &$0) }
    }

    /// Gives an instance that is not yet shared the database for its stored maps. Returns nil if the actor has no such map.
    static func openDatabase(at site: DatabaseSite, for actor: Actor) throws -> (any StateDatabase)? {
        guard let first = actor.inIsolationOfItsMaker(storedProperties(of:)).first else { return nil }
        var site = site
        site.abandonMethod = { [weak thread = actor.actorSystem.dedicatedThread] in thread?.abandonReplica() }
        actor.actorSystem.database = try first.map.databaseType.init(site)
        return actor.actorSystem.database
    }
}
