// An instance that has stored `self` in its state would keep itself, and its node, in memory for ever.
extension ActorReplica {
    /// Returns the state of a new instance; nil unless the actor can store a reference of its own type.
    static func initialState(ofSelfReferring actor: Actor) -> CapturedState? {
        guard actor.actorSystem.referencedTypes.contains(where: { $0 == Actor.self }) else { return nil }
        return actor.inIsolationOfItsMaker(captureState(of:))
    }

    /// Gives an instance that runs no further call its initial state again.
    static func releaseState(of actor: Actor, to initial: CapturedState?) {
        guard let initial else { return }
        func reset(_ actor: isolated Actor) throws {
            var reader = try StateReader(initial.encoded())
            try actor.readState(from: &reader)
        }
        // A failure only leaves memory in use.
        try? actor.inIsolationOfItsMaker(reset)
    }
}
