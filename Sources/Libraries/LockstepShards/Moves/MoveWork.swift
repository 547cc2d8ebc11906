/// The background work of one replica for the moves of its shard. It is not replicated state: a replica that lacks a result works again.
struct MoveWork {
    static let threadName = "lockstep-move"

    /// The check of a large slot before a resize.
    let earlyCheck = BackgroundWork<(request: MoveCheck.Request, answer: MoveCheck)>()
    /// The check of the large slot that the shard gives up next. Its result keeps the memory reserved until the slot has left.
    let check = BackgroundWork<(verdict: SlotCheck, memory: MemberMemory.Reservation?)>()
    /// The encoding of the large entry that leaves next, for a level. The entry is nil if it cannot be encoded for that level.
    let encoding = BackgroundWork<(level: Int, entry: LargeEntry?)>()
    /// The decoding of a large entry that has arrived, by its source.
    var decodings: [Int: BackgroundWork<KeyedMapVisit.DecodedMap?>] = [:]
}

/// The keyed maps of an actor as they were at one moment, for work on any thread. Taking them copies no entry.
struct CapturedMaps: Sendable {
    let maps: [KeyedMapVisit.CapturedMap]

    /// Does some work on copies of the maps, and returns the work with its results.
    func visit(_ work: consuming KeyedMapVisit) -> KeyedMapVisit {
        for visitMap in maps { visitMap(&work) }
        return work
    }
}

extension ShardUpdate {
    func captureMaps() -> CapturedMaps { CapturedMaps(maps: visit(KeyedMapVisit(.capture)).captured) }
}
