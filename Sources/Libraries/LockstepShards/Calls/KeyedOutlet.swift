/// The destination of a keyed call that is left for later. Code that `@Replicated` generates encodes the call.
@_documentation(visibility: internal)
public struct KeyedOutlet: Sendable {
    fileprivate let outlet: @Sendable (_ slot: Int) -> Outlet
    /// The key of the ``KeyedActor`` that is called.
    private let actorKey: ActorID.Key?
    /// The error with which each call fails the running update.
    var refusal: LockstepError?

    /// Creates an outlet that sends each call to the shard that would have its first key among `shards` shards.
    init<Target: ReplicatedActor>(_ system: LockstepSystem, _ type: Target.Type, _ id: ActorID, shards: Int) {
        actorKey = id.key
        let shards = min(max(shards, 1), ShardMap.shardsMax)
        outlet = { Outlet(system, type, id.group.shard(SlotLayout.firstOwner(of: $0, shards: shards))) }
    }

    /// Leaves the call of a method, by its number in the actor's schema.
    public func leave(_ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void)
        -> EffectID
    {
        if let refusal { return outlet(0).fail(refusal) }
        let keys = actorKey.map { keys.adding(KeyPosition(rawValue: $0.position)) } ?? keys
        return outlet(keys.firstSlot).leave(keys, method) { call in
            if let actorKey { call.add(encodedBytes: actorKey.bytes) }
            try arguments(&call)
        }
    }
}

extension Outlet {
    /// Leaves the call of a method that names keys.
    public func leave(_ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void)
        -> EffectID
    {
        do {
            try keys.check()
        } catch {
            return fail(error)
        }
        var outlet = self
        outlet.keys = keys.inOrder
        return outlet.leave(method, arguments)
    }
}

/// The interface through which an update leaves the keyed updates of a sharded actor for later. `@Replicated` generates the conforming
/// type.
@_documentation(visibility: internal)
public protocol DeferredKeyedCalls: Sendable {
    /// Creates a value that encodes calls for an outlet.
    init(_ outlet: KeyedOutlet)
}

extension ReplicatedActor {
    /// Leaves a call of a sharded actor. It runs once, in the shard of its keys.
    ///
    /// The calls of a keyed method for one key run in their order. So do those of a group, except while that key moves. If the call throws,
    /// `effectFailed` is called here; a `ResultAware` actor also gets the result. Only an update may leave a call.
    ///
    /// - Parameters:
    ///   - type: The actor.
    ///   - name: The name under which the actor is hosted. It need not exist yet.
    ///   - shards: The number of shards with which the actor was first hosted. A smaller number also works, and so does this one after a
    ///     resize: the shard that gets a call passes it on. A number that the actor never had lets calls wait.
    @_documentation(visibility: internal)
    public func call<Target: ReplicatedActor>(_ type: Target.Type, _ name: GroupID, shards: Int)
        -> Target.Sharded.Deferred
    where Target.Sharded: ShardedHandle<Target> {
        Target.Sharded.Deferred(KeyedOutlet(actorSystem, type, ActorID(name), shards: shards))
    }

    /// Leaves a call of the sharded actor that a reference names. The call goes to the first shard, which passes it on.
    ///
    /// The call fails if the actor is hosted without shards.
    public func call<Target: ReplicatedActor>(_ reference: Target) -> Target.Sharded.Deferred
    where Target.Sharded: ShardedHandle<Target> {
        Target.Sharded.Deferred(KeyedOutlet(actorSystem, Target.self, reference.id, shards: 1))
    }
}
