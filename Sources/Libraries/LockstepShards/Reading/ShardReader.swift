/// Looks up values in this node's replicas, on the calling thread and without a message.
///
/// All lookups until ``finish()`` are one linearizable read, even in different shards. The pollers of these shards wait meanwhile, so the
/// thread must do nothing else. One thread uses a reader at a time.
@_documentation(visibility: internal)
public struct ShardReader<Replica: ReplicatedActor, Key, Value> where Replica.Sharded: ShardedHandle<Replica> {
    // A function that is cast by itself is allocated anew at each use.
    private struct Isolated { let lookUp: (Key, isolated Replica) -> Value }

    @usableFromInline struct Unchecked { @usableFromInline let lookUp: (Key, Replica) -> Value }

    @usableFromInline let shards = BorrowedShards()
    @usableFromInline let unchecked: Unchecked

    /// Creates a reader without shards.
    ///
    /// - Parameter lookUp: Returns the value of a key. It must read no other state, and must use neither `context` nor the disk.
    public init(_ lookUp: @escaping (Key, isolated Replica) -> Value) {
        unchecked = unsafeBitCast(Isolated(lookUp: lookUp), to: Unchecked.self)
    }

    /// Lets the reader use a shard, whose handle is the result of ``Shards/shard(_:)``.
    public func add(_ shard: Replica.Handle, at index: Int) { shards.add(Group(ofMember: shard.group), at: index) }

    /// Returns the value of a key; nil if the caller has to make a query.
    ///
    /// That is so without a replica or a lease, if the key is not free in that shard, and if an update of the key is pending.
    @inlinable
    public func value(of key: Key, at position: @autoclosure () -> KeyPosition, inShard index: Int) -> Value? {
        guard let actor = shards.actor(having: position, at: index) else { return nil }
        return unchecked.lookUp(key, unsafeDowncast(actor, to: Replica.self))
    }

    /// The time of the last update in any shard of the present read.
    @inlinable public var time: Timestamp { shards.time }

    /// Ends the read.
    @inlinable public func finish() { shards.giveBack() }
}

/// The part of a ``ShardReader`` that needs no types.
@usableFromInline
final class BorrowedShards {
    private struct Borrowed {
        let actor: AnyObject
        let shard: Shard
        let pendingKeys: PendingKeys?
    }

    @exclusivity(unchecked) private var groups: [Group<DynamicActor>?] = []
    @exclusivity(unchecked) private var shards: [Borrowed?] = []
    /// The actor of the only shard, if no update is pending. No position has to be computed then.
    @exclusivity(unchecked) private var withAllKeys: AnyObject?
    /// The indices at which ``shards`` is not nil.
    @exclusivity(unchecked) private var indices: [Int] = []
    @exclusivity(unchecked) private var replicas = BorrowedReplicas()
    @exclusivity(unchecked) @usableFromInline private(set) var time = Timestamp(nanoseconds: 0)

    func add(_ group: Group<DynamicActor>?, at index: Int) {
        while groups.count <= index {
            groups.append(nil)
            shards.append(nil)
        }
        groups[index] = group
    }

    @usableFromInline
    func actor(having position: () -> KeyPosition, at index: Int) -> AnyObject? {
        if let actor = withAllKeys { return actor }
        guard shards.indices.contains(index), let borrowed = shards[index] ?? borrow(index) else { return nil }
        let position = position()
        let isReadable =
            borrowed.shard.isFree(position.slot) && borrowed.pendingKeys?.contains(position.rawValue) != true
        return isReadable ? borrowed.actor : nil
    }

    private func borrow(_ index: Int) -> Borrowed? {
        guard let group = groups[index], let state = replicas.borrow(group),
            let shard = state.keyFinder as AnyObject? as? Shard, shard.state.epoch > 0, shard.state.halt == nil
        else { return nil }
        time = max(time, state.time)
        indices.append(index)
        shards[index] = Borrowed(
            actor: state.actor, shard: shard, pendingKeys: state.pendingKeys)
        if state.pendingKeys == nil, shard.hasAllSlots { withAllKeys = state.actor }
        return shards[index]
    }

    @usableFromInline
    func giveBack() {
        while let index = indices.popLast() { shards[index] = nil }
        withAllKeys = nil
        replicas.giveBack()
        time = Timestamp(nanoseconds: 0)
    }
}
