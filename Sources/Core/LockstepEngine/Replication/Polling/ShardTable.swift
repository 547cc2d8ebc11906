import LockstepFabric

/// The shards of a poller, and which of them it has to look at.
package struct ShardTable {
    /// The engines, by the shards' numbers on this node.
    package private(set) var engines: [ThreadBound<ShardEngine>?] = []
    /// The index of each active shard, by its ID.
    private var shardOfID: [Int?] = []
    private(set) var shardOfGroup: [GroupID: Int] = [:]
    /// The shards that the next turn has to visit.
    private(set) var changed = ShardSet()
    /// The shards that the current turn visits.
    private(set) var turning = ShardSet()
    /// The shards that have waiters, and therefore deadlines.
    private(set) var awaited = ShardSet()

    package subscript(shard: Int) -> ThreadBound<ShardEngine>.Place? {
        engines.indices.contains(shard) ? engines[shard]?.place : nil
    }

    subscript(group: GroupID) -> ThreadBound<ShardEngine>.Place? { shardOfGroup[group].flatMap { self[$0] } }

    mutating func add(_ engine: ThreadBound<ShardEngine>, at shard: Int) {
        while engines.count <= shard { engines.append(nil) }
        engines[shard] = engine
        shardOfGroup[engine.value.group] = shard
        changed.grow(to: engines.count)
        turning.grow(to: engines.count)
        awaited.grow(to: engines.count)
    }

    mutating func remove(_ shard: Int) {
        if let group = engines[shard].take()?.value.group, shardOfGroup[group] == shard { shardOfGroup[group] = nil }
    }

    /// Maps the doorbell `shardID` to a shard of this node.
    mutating func connect(_ shardID: Int, to shard: Int) {
        while shardOfID.count <= shardID { shardOfID.append(nil) }
        shardOfID[shardID] = shard
    }

    mutating func noteChanged(_ shard: Int) { changed.insert(shard) }

    package mutating func noteAwaited(_ shard: Int) { awaited.insert(shard) }

    /// Marks the shards for which another member has rung a doorbell as changed.
    mutating func noteDoorbell(_ shardID: Int) {
        if shardID == Doorbell.all {
            noteAllDoorbells()
        } else if let shard = shard(of: shardID) {
            changed.insert(shard)
        }
    }

    /// The shard that a doorbell means, if it is active here.
    func shard(of shardID: Int) -> Int? { shardOfID.indices.contains(shardID) ? shardOfID[shardID] : nil }

    mutating func noteAllDoorbells() {
        for case .some(let shard) in shardOfID { changed.insert(shard) }
    }

    /// Clears the set of changed shards, which the caller handles itself.
    mutating func forgetChanged() { changed.removeAll() }

    /// Moves the changed shards into the current turn.
    mutating func beginTurn() { swap(&changed, &turning) }

    mutating func endTurn() { turning.removeAll() }

    /// Removes the shards that have no more waiters from `awaited`.
    mutating func forgetAnswered() { awaited.keep { shard in engines[shard]?.value.isAwaited == true } }
}
