// An actor by key is a sharded actor with one keyed map, whose methods all have the key as a first, hidden parameter.
extension ActorDescription {
    /// Returns the members that an actor by key has beside those of a sharded actor.
    func keyedActorMembers(keyType: String) -> [String] {
        let initializer = """
            /// Makes the handle of one key.
            \(access)init(shards: LockstepShards.Shards<\(name)>, actorKey: Key) {
                self.shards = shards
                self.actorKey = actorKey
            }
            """
        let handle = (callingProperties + ["", initializer] + keyedMethods).inBraces(
            after: "\(access)struct KeyHandle: LockstepShards.KeyedActorHandle")
        return [
            "/// The type of the keys.\n\(access)typealias Key = \(keyType)",
            "/// The actors of this shard.\n\(access)var lockstepActors: LockstepShards.ActorTable<\(name)> = .init()",
            "/// The typed way to call one ``\(name.withoutBackticks)``.\n\(handle)",
            ActorStateExpansion(actor: self).member,
            """
            /// The variables of this instance.
            \(access)var lockstepState: LockstepState {
                get { LockstepState(of: self) }
                set { newValue.load(into: self) }
            }
            """,
        ]
    }

    var keySubscript: String {
        """
        /// The actor of a key.
        \(access)subscript(key: Key) -> KeyHandle { KeyHandle(shards: self.shards, actorKey: key) }
        """
    }

    /// The actor as the handle of one group calls it. An actor by key has no method that could run without a key.
    var ofOneShard: ActorDescription {
        var actor = self
        if keyType != nil { actor.methods = [] }
        return actor
    }
}

extension MethodDescription {
    /// The method as one of an actor by key.
    var ofKeyedActor: MethodDescription {
        var method = self
        method.hasActorKey = true
        method.keys = keys ?? []
        return method
    }

    /// The method as an update leaves it for later. The runtime adds the actor's key then.
    var withoutActorKey: MethodDescription {
        var method = self
        method.hasActorKey = false
        return method
    }
}
