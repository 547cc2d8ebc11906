/// The keys that a shard can use at this moment: the keys that the running method has named, and all keys in the slots that the shard
/// owns and has not lent.
@_spi(Services)
public struct LocalKeys {
    fileprivate let shard: Shard
    fileprivate let passedKeys: PendingKeys?
    /// True if the shard can use every key, because it is the only shard or the actor has no shards.
    public let containsAll: Bool

    /// The index of the shard; 0 if the actor has no shards.
    public var shardIndex: Int { shard.place?.index ?? 0 }

    /// Returns whether the shard can use the keys at a position.
    public func contains(_ position: KeyPosition) -> Bool { containsAll || shard.scope.permits(position.rawValue) }

    /// True if the running query passes pending updates. It may then read only its ``KeyFootprint``, and keys that are up to date.
    public var passesUpdates: Bool { passedKeys != nil }

    /// The time of the last update that the running query passes; nil if it passes none.
    public var timeOfPassedUpdates: Timestamp? { passedKeys?.time }

    /// Returns false if the running query passes an update that may change the keys at a position.
    public func isUpToDate(_ position: KeyPosition) -> Bool { passedKeys?.contains(position.rawValue) != true }

    /// Returns the consecutive slots, from `slot` on, in which the shard can use all keys. The range may be empty.
    public func slots(from slot: Int) -> Range<Int> {
        let rest = slot..<Slot.count
        return containsAll ? rest : rest.prefix(while: shard.isLocal)
    }

    /// Runs `body` if the shard can use all keys of some slots, and has no entry outside them. `body` can then empty a ``KeyedMap`` in
    /// one step. Returns false, and does nothing, for any other slots.
    public func ifWholeShard(_ slots: RangeSet<Int>, _ body: () throws -> Void) throws -> Bool {
        guard containsAll ? slots == RangeSet(Slot.all) : shard.hasOnly(slots) else { return false }
        try shard.scope.widen(to: .all, body)
        return true
    }
}

/// The state that a call may read or change.
@_spi(Services)
public enum KeyFootprint {
    /// The keys that the method names in ``Keyed(by:)``; the whole shard for a method without keys.
    case namedKeys
    /// The keys at these positions.
    case keys([KeyPosition])
    /// Any key, the `@PerShard` properties and the context.
    case wholeShard
}

/// A sharded actor whose methods may call `withLocalKeys`.
///
/// Lockstep cannot know the keys of such methods. So the actor's queries wait for the pending updates of all keys, unless the actor
/// implements ``footprint(of:)``.
@_spi(Services)
public protocol LocalKeysUser: ReplicatedActor {
    /// Returns the state that a call may use, from its arguments. A footprint that is too small lets queries return old values.
    static func footprint(of call: inout Delivery) throws -> KeyFootprint
}

@_spi(Services)
extension LocalKeysUser {
    /// Returns ``KeyFootprint/wholeShard``.
    public static func footprint(of call: inout Delivery) -> KeyFootprint { .wholeShard }
}

@_spi(Services)
extension LocalKeysUser where Sharded: ShardedHandle<Self> {
    /// Lets the running method use keys that it has not named, as far as its shard has them.
    ///
    /// ```swift
    /// /// Removes those of the keys that this shard has, and returns the other keys.
    /// distributed func remove(_ keys: [String]) throws -> [String] {
    ///     try withLocalKeys { local in
    ///         let own = try keys.filter { try local.contains($0.keyPosition) }
    ///         for key in own { stock[key] = nil }
    ///         return keys.filter { !own.contains($0) }
    ///     }
    /// }
    /// ```
    ///
    /// `body` may also count and visit the entries of a ``KeyedMap``. It must then pass over the entries that ``LocalKeys`` does not
    /// contain, because another shard may have newer values for them.
    ///
    /// The timers, calls and changes that `body` leaves belong to the shard, unless `withOwner` gives them to a key.
    ///
    /// - Throws: `keyNotNamed` if `body` has used a key that the shard does not have; otherwise the error of `body`.
    public func withLocalKeys<Value>(_ body: (LocalKeys) throws -> Value) throws -> Value {
        let shard = Sharded.shardOf(self)
        try shard.checkRunning()
        let local = LocalKeys(shard: shard, passedKeys: actorSystem.passedKeys, containsAll: shard.hasAllSlots)
        // A handler without keys has no method around it that would commit its work.
        defer { if shard.hasStagedWork, !shard.scope.isActive { shard.commitStagedWork(in: self) } }
        return try shard.scope.widen(to: local.containsAll ? .all : .slots(of: shard)) { try body(local) }
    }
}

extension ReplicatedActor where Sharded: ShardedHandle<Self> {
    /// Returns false if the running method's changes will be undone, because the entries that it has borrowed cannot travel back.
    /// Effects are not undone, so a method asks before it announces its changes.
    @_spi(Services)
    public func canReturnBorrowedEntries() -> Bool {
        for loan in Sharded.shardOf(self).borrowed {
            var copy = KeyedMapVisit(.copy, keys: loan.keys)
            Sharded.visitMaps(self, &copy)
            if copy.failure != nil || copy.excess != nil { return false }
        }
        return true
    }
}
