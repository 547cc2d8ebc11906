import LockstepLog

// Lets queries pass the pending updates of other keys. `docs/internals/reads.md` has the rules.
extension ActorReplica {
    package var leasedState: LeasedState? {
        LeasedState(runner: self, actor: actor, keyFinder: system.keyFinder, time: system.timeOfLastUpdate)
    }

    package func lendState(place: Int, hasDeliveredAll: Bool) -> LeasedState? { hasDeliveredAll ? leasedState : nil }

    package func markKeys(of records: [LogRecord], after applied: UInt64) -> PendingKeys? {
        guard let finder = system.keyFinder else { return nil }
        nonisolated(unsafe) let replica = self
        nonisolated(unsafe) let shard = finder
        pendingKeys.noteApplied(applied)
        for record in records { actor.inIsolation { replica.markKeys(of: record, shard, on: $0) } }
        return pendingKeys.containsAll ? nil : pendingKeys
    }

    package func answer(_ queries: [OutgoingQuery], passing marks: PendingKeys) {
        guard let finder = system.keyFinder else { return }
        nonisolated(unsafe) let replica = self
        nonisolated(unsafe) let shard = finder
        system.passedKeys = marks
        actor.inIsolation { actor in
            for query in queries { replica.answerIfUnmarked(query, shard, on: actor) }
        }
        system.passedKeys = nil
    }

    private func markKeys(of record: LogRecord, _ finder: any KeyFinder, on actor: isolated Actor) {
        pendingKeys.time = Timestamp(nanoseconds: record.end.time)
        record.forEachEntry { entry in
            pendingKeys.mark(
                entry.kind == .update ? keys(of: entry.payload, finder, on: actor) : nil, until: record.end.index)
        }
    }

    /// Returns the keys of all calls in a message; nil if the message may use any state.
    private func keys(of message: UnsafeRawBufferPointer, _ finder: any KeyFinder, on actor: isolated Actor)
        -> [UInt64]?
    {
        guard let header = CallHeader(message) else { return nil }
        switch header.kind {
        case .call, .clientCall, .forwarded, .askedQuery: break
        case .session where !(actor is any ClientAware), .tick: return []
        case .part where MessagePart(message)?.isLast == false: return []
        default: return nil
        }
        system.beginQuery(from: system.place)
        defer { system.end() }
        var all: [UInt64]? = []
        CallList.forEach(of: header.method, in: header.arguments(in: message)) { method, arguments in
            guard all != nil else { return }
            var call = Delivery(method, arguments, nil)
            if let keys = finder.keys(of: &call, deliver: { actor.deliver(&$0) }) { all? += keys } else { all = nil }
        }
        return all
    }

    /// Runs a query of unmarked keys, and gives the caller its outcome unless the query has looked at the context. Every update
    /// changes the context, so a caller could see the time go back from one replica to the next.
    private func answerIfUnmarked(_ query: OutgoingQuery, _ finder: any KeyFinder, on actor: isolated Actor) {
        func attempt(_ payload: [UInt8], _ content: OutgoingQuery.Content, _ reply: PendingReply) -> Bool {
            guard !query.reply.isAnswered, let keys = payload.withUnsafeBytes({ self.keys(of: $0, finder, on: actor) }),
                !keys.contains(where: pendingKeys.contains)
            else { return false }
            system.wasContextRead = false
            answer(OutgoingQuery(content: content, way: query.way, deadline: query.deadline, reply: reply), on: actor)
            guard finder.toleratesEarlierContext || !system.wasContextRead else { return false }
            metrics.noteBatch(updates: 0, queries: 1)
            return true
        }
        let outcome = PendingReply()
        switch query.content {
        case .call(let payload):
            if attempt(payload, query.content, outcome) { query.reply.answer(like: outcome) }
        case .asked(let call):
            let trial = MemberCall(
                caller: call.caller, group: call.group, view: call.view, way: call.way, deadline: call.deadline,
                payload: call.payload, reply: { outcome.succeed($0) })
            // The outcome is never an error, because a `MemberReply` has its own failures.
            guard attempt(call.payload, .asked(trial), PendingReply()), let reply: MemberReply = try? outcome.outcome()
            else { return }
            call.reply(reply)
            query.reply.succeed(())
        case .wait, .nothing: break
        }
    }
}
