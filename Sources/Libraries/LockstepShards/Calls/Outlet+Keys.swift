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
        outlet.keys = (actorKey.map { [$0.position] } ?? []) + keys.inOrder
        outlet.needsKeys = false
        return outlet.leave(method) { call in
            if let actorKey { call.add(encodedBytes: actorKey.bytes) }
            try arguments(&call)
        }
    }
}

extension ReplicatedActor {
    /// Leaves a call of a keyed method of a service's shards. It runs once, in the shard of its keys.
    @_spi(Services)
    public func call<Target: ShardedHandle>(_ target: Target) -> Target.Replica.Deferred {
        Target.Replica.Deferred(
            Outlet(
                actorSystem, to: ActorID(target.shards.id), of: Target.Replica.self, inShards: true))
    }
}
