/// A typed reference through which the updates of other groups call a sharded actor by key. It may be a constant or part of the state.
///
/// ```swift
/// private let accounts = ShardedReference<Accounts>("accounts", shards: 16)
///
/// distributed func pay(_ amount: Int, to account: String) throws { try call(accounts).deposit(amount, to: account) }
/// ```
public struct ShardedReference<Target: ReplicatedActor>: Sendable, Hashable, Codable {
    /// The name under which the actor is hosted.
    public let id: GroupID
    /// The number of shards to which calls are sent first.
    public let shards: Int

    /// Refers to a sharded actor, which need not exist yet.
    ///
    /// - Parameters:
    ///   - id: The name under which the actor is hosted.
    ///   - shards: The number of shards with which the actor was first hosted. A smaller number also works, and so does this one after a
    ///     resize: the shard that gets a call passes it on. A number that the actor never had lets calls wait.
    public init(_ id: GroupID, shards: Int = 1) {
        self.id = id
        self.shards = min(max(shards, 1), ShardMap.shardsMax)
    }
}

/// The destination of a keyed call that is left for later. Code that `@Replicated` generates encodes the call.
public struct KeyedOutlet: Sendable {
    fileprivate let outlet: @Sendable (_ slot: Int) -> Outlet

    /// Leaves the call of a method, by its number in the actor's schema.
    ///
    /// - Throws: `outboxFull` or `encodingFailed`; then nothing was left.
    public func leave(_ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void) throws
        -> EffectID
    {
        try keys.check()
        return try outlet(keys.firstSlot).leave(method, arguments)
    }
}

/// The interface through which an update leaves the keyed updates of a sharded actor for later. `@Replicated` generates the conforming
/// type.
public protocol DeferredKeyedCalls: Sendable {
    /// Creates a value that encodes calls for an outlet.
    init(_ outlet: KeyedOutlet)
}

extension ReplicatedActor {
    /// Leaves a call of a sharded actor. It runs once, in the shard of its keys.
    ///
    /// This group's calls for one key run in their order, except while that key moves to another shard. If the call throws,
    /// `effectFailed` is called here; a `ResultAware` actor also gets the result. Only an update may leave a call.
    public func call<Target: ReplicatedActor>(_ target: ShardedReference<Target>) -> Target.Sharded.Deferred
    where Target.Sharded: ShardedHandle<Target> {
        let system = actorSystem
        let outlet = KeyedOutlet { slot in
            Outlet(
                system, GroupReference<Target>(target.id.shard(SlotLayout.firstOwner(of: slot, shards: target.shards))))
        }
        return Target.Sharded.Deferred(outlet)
    }
}

extension ShardedReference: ActorReferring {
    package static var targetSchema: ActorSchema { Target.schema }
}
