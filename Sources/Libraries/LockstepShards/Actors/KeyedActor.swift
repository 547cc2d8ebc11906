import FoundationEssentials

/// An actor of which each key has its own, such as a cart. ``Replicated(key:level:)`` adds the conformance. See <doc:ActorsByKey>.
public protocol KeyedActor: ReplicatedActor where Sharded: ShardedHandle<Self> {
    /// The type of the keys.
    associatedtype Key: ShardKey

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

    /// A reference to this actor, which can be an argument, a result or part of a state.
    public var reference: Self {
        let id = ActorID(lockstepActors.shard?.place?.family ?? id.group, key: key)
        // Lockstep's `resolve` never throws.
        guard let reference = try? Self.resolve(id: id, using: actorSystem) else {
            preconditionFailure("each ID must have a reference")
        }
        return reference
    }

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

extension ReplicatedActor {
    /// Leaves a call of the actor with a key. The call runs once. Only an update may leave a call.
    ///
    /// ```swift
    /// call(Account.self, "accounts", key: payee).deposit(amount)
    /// ```
    ///
    /// If the call throws, `effectFailed` is called here; a `ResultAware` actor also gets the result.
    ///
    /// - Parameters:
    ///   - type: The actor.
    ///   - name: The name under which the actor is hosted. It need not exist yet.
    ///   - key: The key of the actor.
    ///   - shards: The number of shards with which the actor was first hosted. Without it, the first shard passes all calls on.
    public func call<Target: KeyedActor>(_ type: Target.Type, _ name: GroupID, key: Target.Key, shards: Int = 1)
        -> Target.Sharded.Deferred
    {
        Target.Sharded.Deferred(KeyedOutlet(actorSystem, type, ActorID(name, key: key), shards: shards))
    }
}
