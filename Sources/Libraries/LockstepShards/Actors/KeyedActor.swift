import FoundationEssentials

/// An actor of which each key has its own, such as a cart. ``Replicated(key:level:)`` adds the conformance. See <doc:ActorsByKey>.
public protocol KeyedActor: ReplicatedActor where Sharded: ShardedHandle<Self> {
    /// The type of the keys.
    associatedtype Key: ShardKey

    /// The handle of one actor, which `carts[id]` returns.
    associatedtype KeyHandle: KeyedActorHandle where KeyHandle.Replica == Self

    /// The variables of one actor, as its shard stores them.
    @_documentation(visibility: internal)
    associatedtype LockstepState: ActorState

    /// The variables of this instance.
    @_documentation(visibility: internal)
    var lockstepState: LockstepState { get set }

    /// The actors of the shard.
    @_documentation(visibility: internal)
    var lockstepActors: ActorTable<Self> { get set }
}

extension KeyedActor {
    /// The key of this actor. Like `context`, it is available inside updates, queries and handlers only.
    public var key: Key {
        guard let running = lockstepActors.running else {
            preconditionFailure("`key` may be used only while an update or a query runs")
        }
        return running.key
    }

    /// The cursor after this actor's last published change.
    package var changeCursor: ChangeCursor {
        guard let key = lockstepActors.runningKey, let shard = lockstepActors.shard else {
            preconditionFailure("`changeCursor` may be used only while an update or a query runs")
        }
        return ChangeCursor(ofKey: shard.work.changes.cursor(of: key, at: actorSystem.context.now))
    }

    /// The handle of this actor, which can be an argument, a result or a variable of another actor.
    public var handle: KeyHandle { KeyHandle(shards: Shards(named: id.group, in: nil), actorKey: key) }

    /// Gives this actor's variables their initial values, cancels its timers, and frees its memory.
    ///
    /// The calls and effects that the actor has left still run. A later change creates the actor again.
    public func delete() { lockstepActors.delete(self) }

    /// Runs `body` with the actor of another key, as part of the running update or query, and returns its result.
    ///
    /// ```swift
    /// @Keyed(by: "payee")
    /// distributed func pay(_ amount: Int, to payee: String) {
    ///     balance -= amount
    ///     withActor(payee) { $0.balance += amount }
    /// }
    /// ```
    ///
    /// The called method must name the key in ``Keyed(by:)``. Otherwise the call throws `keyNotNamed`, and changes nothing. If `body` throws,
    /// its changes are rolled back, also if the method catches the error.
    @inlinable
    public func withActor<Value: Sendable, Failure>(_ key: Key, _ body: (isolated Self) throws(Failure) -> Value)
        throws(Failure) -> Value
    {
        try lockstepActors.enter(key, from: self, body)
    }

    static var hasIndexes: Bool { !ActorIndexes<LockstepState>.declared().isEmpty }

    /// Prepares a new instance to run the actors of a shard.
    nonisolated func attachActors(making make: () throws -> AnyObject) throws {
        let spares = try (0..<ActorTable<Self>.nestingMax).compactMap { _ in try make() as? Self }
        // The compiler would add a check of the executor to a closure.
        func attach(_ actor: isolated Self) throws { try actor.lockstepActors.attach(to: actor, spares: spares) }
        try inIsolationOfItsMaker(attach)
    }
}
