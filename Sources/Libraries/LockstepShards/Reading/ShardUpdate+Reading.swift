// A shard's part in an optimistic read. Each step is a query, so the read writes nothing and holds no slot.
extension ShardUpdate {
    private static let conflict = ReadStep.Answer.conflict(moved: [:])

    func answer(_ step: ReadStep) throws -> ReadStep.Answer {
        try shard.checkRunning()
        guard shard.state.epoch > 0 else { return Self.conflict }
        let slots = step.keys.map(Slot.of)
        guard slots.allSatisfy(shard.isFree) else {
            return .conflict(
                moved: slots.reduce(into: [:]) { if !shard.owns($1) { $0[$1] = shard.state.pointers[$1] } })
        }
        switch step.work {
        case .copy(let call): return try copy(step.keys, for: checked(call))
        case .stamp: return .stamp(takeStamp())
        case .run(let call, let copies, let stamp):
            let split = try split(checked(call))
            let fits = copies.allSatisfy { $0.level <= system.context.level && ($0.reports == nil) == (split == nil) }
            guard fits, copies.isEmpty || areUnchanged(step.keys, since: stamp) else { return Self.conflict }
            // No record says which updates have changed a `@PerShard` property.
            let mayReadOtherState = shard.keyedMaps.hasPerShardState && shard.localKeysUser == nil
            if mayReadOtherState, stamp.version != system.context.version { return Self.conflict }
            guard let split else { return run(call, with: copies) }
            var reports = try reports(on: split.parts.only(slots), header: split.header)
            for copy in copies { reports.merge(copy.reports ?? [:]) { own, _ in own } }
            guard reports.count == split.parts.count else { return Self.conflict }
            return .outcome(decide(split.rule, reports: reports, header: split.header).0)
        case .validate(let stamp): return areUnchanged(step.keys, since: stamp) ? .valid : Self.conflict
        }
    }

    /// Returns the present point, and records the writes from there on.
    private func takeStamp() -> RecentWrites.Stamp {
        let writes = shard.scope.writes ?? RecentWrites()
        shard.scope.writes = writes
        return writes.stamp(at: system.context.version)
    }

    private func areUnchanged(_ keys: [UInt64], since stamp: RecentWrites.Stamp) -> Bool {
        stamp.version == system.context.version || shard.scope.writes?.lacks(keys, since: stamp) == true
    }

    /// Returns a call if it is a query by key. Any other method could change this replica alone.
    private func checked(_ call: EncodedCall) throws(LockstepError) -> EncodedCall {
        guard shard.keyedQueries.contains(call.method) else { throw .notQuery }
        return call
    }

    private func copy(_ keys: [UInt64], for call: EncodedCall) throws -> ReadStep.Answer {
        var copy = ReadStep.Copy(keys: keys, stamp: takeStamp(), level: system.context.level)
        if let split = try split(call) {
            copy.reports = try reports(on: split.parts.only(keys.map(Slot.of)), header: split.header)
            return .copy(copy)
        }
        var work = KeyedMapVisit(.copy, keys: keys)
        let limit = loanLimit(of: call)
        work.bytesLeft = limit.bytes
        work.sizeLimit = limit.ofEntry
        visitMaps(&work)
        guard work.bytesLeft > 0 else { return .outcome(EncodedOutcome(EncodedAnswer(failure: limit.error))) }
        // The transaction that follows the conflicts meets the error again, and explains it.
        guard work.failure == nil, let entries = try? outgoing(work.copied) else { return Self.conflict }
        copy.entries = entries
        copy.level = level(of: entries)
        return .copy(copy)
    }

    /// Runs a query with the copied entries in the maps, and then puts the former maps back.
    private func run(_ call: EncodedCall, with copies: [ReadStep.Copy]) -> ReadStep.Answer {
        var saved = KeyedMapVisit(.save)
        visitMaps(&saved)
        saved.work = .showAll
        defer { visitMaps(&saved) }
        // This shard still has the old entries of a slot that it is giving away.
        var addition = KeyedMapVisit(.remove, keys: copies.flatMap(\.keys), adding: copies.flatMap(\.entries))
        upgradeAdditions(of: &addition)
        visitMaps(&addition)
        guard addition.unreadable.isEmpty else { return Self.conflict }
        shard.mode = .transaction
        shard.borrowed = copies.map { Loan(keys: $0.keys, entries: Unhashed([])) }
        defer {
            shard.mode = .delivery
            shard.borrowed = []
        }
        return .outcome(runCall(call))
    }
}
