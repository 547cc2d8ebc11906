/// The argument of ``ShardMethod/changes``.
@Wire
struct ChangeQuery: Codable, Sendable {
    let owner: UInt64
    /// The watcher's cursor; nil to learn the present cursor.
    var after: UInt64?

    @Wire
    struct Answer: Codable, Sendable {
        var changes: [KeptChange] = []
        /// True if changes up to ``cursor`` may be missing. The answer then has no changes.
        var hasLagged = false
        /// The cursor for the next query.
        var cursor: UInt64
    }
}

/// The argument of ``ShardMethod/snapshot``: a query, and the key whose cursor is wanted with its result.
@Wire
struct KeySnapshotQuery: Codable, Sendable {
    let call: EncodedCall
    /// Nil if only the result is wanted.
    let owner: UInt64?
}

extension ShardUpdate {
    /// The size after which an answer gets no further change.
    private static let changeBytesPerAnswer = 1 << 15
    /// The most changes in one answer.
    private static let changesPerAnswer = 1024
    /// The number of keys that the first change of a key examines. With two, deleted keys are forgotten faster than new keys come.
    private static let sweptKeysPerNewKey = 2

    /// Gives a change the next number of its key. The change of a borrowed key travels back with the loan.
    func publish(_ change: [UInt8], for owner: UInt64, actorKey: [UInt8]?) {
        let previous = shard.work.changes.last[KeyItem(owner: owner, number: 0)]
        if previous == nil { forgetDeletedKeys() }
        let number = max(previous ?? 0, shard.work.changes.cursorOfNewKey(at: system.context.now)) + 1
        shard.work.changes.last[KeyItem(owner: owner, number: 0)] = number
        let kept = KeptChange(
            item: KeyItem(owner: owner, number: number), previous: previous ?? 0, actorKey: actorKey,
            bytes: Unhashed(change))
        guard let loan = shard.borrowed.firstIndex(where: { $0.keys.contains(owner) }) else {
            return keep(kept)
        }
        if injectedBug == .changesStay { return }
        if shard.borrowed[loan].changes?.append(kept) == nil { shard.borrowed[loan].changes = [kept] }
    }

    /// Adds a change to this shard's log, and wakes the watchers of its key.
    func keep(_ change: KeptChange) {
        shard.work.changes.append(change)
        system.wakeWatchers(of: change.item.owner)
    }

    /// Forgets the last numbers of a few keys that have neither entries nor kept changes.
    private func forgetDeletedKeys() {
        for _ in 0..<Self.sweptKeysPerNewKey {
            let start = KeyItem(owner: shard.work.changes.counters.swept, number: 1)
            guard let (item, number) = shard.work.changes.last[start...].first ?? shard.work.changes.last.first else {
                return
            }
            shard.work.changes.counters.swept = item.owner
            let isKept = shard.work.changes.kept[KeyItem(owner: item.owner, number: number)] != nil
            guard !isKept, shard.isFree(Slot.of(digest: item.owner)),
                visit(KeyedMapVisit(.count, keys: [item.owner])).count == 0
            else { continue }
            shard.work.changes.last.removeValue(forKey: item)
            shard.work.changes.noteForgotten(upTo: number)
        }
    }

    /// Returns the changes of a key that follow a cursor without a gap.
    func answer(_ query: ChangeQuery) throws -> ChangeQuery.Answer {
        try shard.checkRunning()
        let slot = Slot.of(digest: query.owner)
        guard shard.state.epoch > 0 else { throw Redirection.busy }
        guard shard.owns(slot) else { throw Redirection.moved(to: shard.state.pointers[slot]) }
        guard shard.isLocal(slot) else { throw Redirection.busy }
        let log = shard.work.changes
        let last = log.last[KeyItem(owner: query.owner, number: 0)]
        let present = log.cursor(of: query.owner, at: system.context.now)
        var answer = ChangeQuery.Answer(cursor: query.after ?? present)
        let range = KeyItem(owner: query.owner, number: answer.cursor)...KeyItem(owner: query.owner, number: .max)
        // The shard may have forgotten other keys during a wait. A change of this key would have ended that wait.
        let hasForgottenNothing = system.hasWaited || log.hasForgottenNothing(after: answer.cursor)
        var bytes = 0
        for (item, change) in log.kept[range].prefix(Self.changesPerAnswer) where item.number > answer.cursor {
            let isNext =
                change.previous == 0 ? hasForgottenNothing : change.previous == answer.cursor
            guard isNext, !change.bytes.value.isEmpty, bytes < Self.changeBytesPerAnswer else { break }
            answer.changes.append(change)
            answer.cursor = item.number
            bytes += change.bytes.value.count
        }
        if answer.changes.isEmpty {
            let isPossible = hasForgottenNothing && answer.cursor <= present
            answer.hasLagged = last == nil ? !isPossible : answer.cursor != last
            answer.cursor = present
            if !answer.hasLagged { system.awaitedKey = query.owner }
        }
        return answer
    }

    /// Runs a query by key. Returns its encoded result, or its encoded ``QuerySnapshot`` if the cursor of a key is wanted.
    func answer(_ query: KeySnapshotQuery) throws -> [UInt8] {
        guard shard.keyedQueries.contains(query.call.method) else { throw LockstepError.notQuery }
        let result = try runCall(query.call).value
        guard let owner = query.owner else { return result }
        let cursor = shard.work.changes.cursor(of: owner, at: system.context.now)
        return try WireWriter.bytes(of: QuerySnapshot(result: result, cursor: ChangeCursor(ofKey: cursor)))
    }
}
