import DequeModule

// The transactions of a `CallSplitter`. The first attempt asks all slots at once, and never waits for a slot. If a slot is held, the
// transaction unlocks the others, and then takes its slots in ascending order as every transaction does. So there is no deadlock.
extension ShardUpdate {
    /// The actor, unless an operator lets the group skip the running update.
    private var splitter: any CallSplitter {
        get throws {
            if let error = system.skipError { throw error }
            guard let splitter = instance as? any CallSplitter else { throw ShardMethod.decide.refusal }
            return splitter
        }
    }

    /// Returns the parts of a call; nil if the call borrows its entries.
    func split(_ call: EncodedCall) throws -> SplitCall? {
        guard system.skipError == nil else { return nil }
        return try (instance as? any CallSplitter)?.runSplit(call)
    }

    /// Returns the reports on some parts.
    func reports(on parts: SlotBytes, header: [UInt8]) throws -> SlotBytes {
        let reports = try splitter.runPrepare(parts, header: header)
        guard reports.byteCount <= LoanLimit.usual.bytes else { throw LoanLimit.usual.error }
        // The slots of the reports are those that get the decision.
        return parts.keys.reduce(into: [:]) { $0[$1] = reports[$1] ?? [] }
    }

    /// Returns the outcome of a split call, and the parts that run in place of the prepared parts.
    func decide(_ rule: [UInt8], reports: SlotBytes, header: [UInt8]) -> (EncodedOutcome, SlotBytes) {
        do {
            guard reports.byteCount <= LoanLimit.usual.bytes else { throw LoanLimit.usual.error }
            let decision = try splitter.runDecide(rule, reports: reports, header: header)
            return (.result(decision.result), decision.replacements)
        } catch {
            return (EncodedOutcome(EncodedAnswer(failure: error)), reports.mapValues { _ in [] })
        }
    }

    /// Locks free slots for their parts, and returns their reports. After an error no slot is locked.
    private func lock(_ parts: SlotBytes, header: [UInt8]) throws -> SlotBytes {
        let reports = try reports(on: parts, header: header)
        for (slot, bytes) in parts {
            shard.state.holds[slot, default: SlotHold()].isLent = true
            shard.state.holds[slot]?.part = Unhashed(PreparedPart(header: header, bytes: bytes))
        }
        return reports
    }

    /// Returns some slots by the shards to which this shard points, all in ascending order.
    private func byOwner(_ slots: some Sequence<Int>) -> [(key: Int, value: [Int])] {
        Dictionary(grouping: slots.sorted()) { shard.state.pointers[$0] }.sorted { $0.key < $1.key }
    }

    // MARK: - All slots at once

    /// Begins the transaction of a task's call.
    func begin(_ call: SplitCall, ticket: Int64) throws {
        var transaction = CrossShardTransaction(
            call: try ShardMethod.decide.call(ticket), caller: .ticket(shard: index, number: ticket),
            keys: call.parts.keys.sorted().map { KeyPosition(firstIn: $0).rawValue })
        transaction.split = Unhashed(SplitProgress(header: call.header, rule: call.rule, parts: call.parts))
        let mustWait = call.parts.keys.contains { shard.state.holds[$0] != nil }
        guard !mustWait, !call.parts.isEmpty else { return try carry(transaction) }
        shard.state[round: ticket] = PrepareRound(transaction: transaction, awaited: call.parts.count)
        try prepare(PrepareRequest(coordinator: index, ticket: ticket, header: call.header, parts: call.parts))
    }

    /// Answers a request for the slots of this shard, and passes the request on for the other slots.
    func prepare(_ request: PrepareRequest) throws {
        for (owner, slots) in byOwner(request.parts.keys) {
            var share = request
            share.parts = request.parts.only(slots)
            guard owner == index else {
                try send(.prepare(share), to: owner)
                continue
            }
            // The second attempt meets an error again, and brings it to the caller.
            let reports = (slots.allSatisfy(shard.isFree) ? try? lock(share.parts, header: share.header) : nil) ?? [:]
            if request.coordinator == index {
                try notePrepared(request.ticket, slots: slots.count, reports)
            } else {
                try send(.prepared(ticket: request.ticket, slots: slots.count, reports), to: request.coordinator)
            }
        }
    }

    /// Takes the answer of a number of slots. They have no reports if they were not locked.
    func notePrepared(_ ticket: Int64, slots count: Int, _ reports: SlotBytes) throws {
        guard var round = shard.state[round: ticket].take(), var split = round.transaction.split.take()?.value else {
            return
        }
        split.reports.merge(reports) { $1 }
        round.awaited -= count
        var released: Deque<Int> = []
        if split.reports.count == split.parts.count {
            round.transaction.keys = []
        } else if round.awaited == 0 {
            try unlock(exchange(&split.reports, with: [:]).keys, &released)
        }
        round.transaction.split = Unhashed(split)
        guard round.awaited == 0 else { return shard.state[round: ticket] = round }
        try drain(released)
        try carry(round.transaction)
    }

    // MARK: - One slot after the other

    /// Locks the free slots of a transaction in their order, until the transaction is decided, waits or travels on.
    func advance(
        _ transaction: consuming CrossShardTransaction, _ split: consuming SplitProgress,
        whileFree isFree: (UInt64) -> Bool, _ released: inout Deque<Int>
    ) throws {
        let slots = transaction.keys.prefix(while: isFree).map(Slot.of)
        do {
            if !slots.isEmpty { split.reports.merge(try lock(split.parts.only(slots), header: split.header)) { $1 } }
            guard split.reports.byteCount <= LoanLimit.usual.bytes else { throw LoanLimit.usual.error }
        } catch {
            try unlock(split.reports.keys, &released)
            return try finish(transaction, with: EncodedOutcome(EncodedAnswer(failure: error)), &released)
        }
        transaction.keys.removeFirst(slots.count)
        guard transaction.keys.isEmpty else {
            transaction.split = Unhashed(split)
            return try waitOrTravel(transaction, &released)
        }
        let (outcome, replacements) = decide(split.rule, reports: split.reports, header: split.header)
        try commit(split.reports.keys, replacing: replacements, &released)
        try finish(transaction, with: outcome, &released)
    }

    // MARK: - The decision

    /// Unlocks some slots, whose parts do not run.
    func unlock(_ slots: some Collection<Int>, _ released: inout Deque<Int>) throws {
        try commit(slots, replacing: slots.reduce(into: [:]) { $0[$1] = [] }, &released)
    }

    /// Follows a decision that another shard has sent, and lets the calls for its slots go on.
    func commit(_ slots: [Int], replacing replacements: SlotBytes) throws {
        var released: Deque<Int> = []
        try commit(slots, replacing: replacements, &released)
        try drain(released)
    }

    /// Runs the parts of one transaction in this shard's slots, and sends the decision after the other slots.
    private func commit(_ slots: some Sequence<Int>, replacing replacements: SlotBytes, _ released: inout Deque<Int>)
        throws
    {
        for (owner, slots) in byOwner(slots) {
            guard owner == index else {
                try send(.commit(slots: slots, replacements.only(slots)), to: owner)
                continue
            }
            for slot in slots {
                shard.state.holds[slot]?.part?.value.isDecided = true
                if let bytes = replacements[slot] { shard.state.holds[slot]?.part?.value.bytes = bytes }
            }
            let present = slots.filter { shard.state.holds[$0]?.isArriving == false }
            runParts(of: present)
            released += present
        }
    }

    /// Unlocks slots of one transaction, and runs their parts. They run in a skipped update too: their caller may have its result.
    private func runParts(of slots: [Int]) {
        var header: [UInt8] = []
        var parts: SlotBytes = [:]
        for slot in slots {
            guard let part = shard.state.holds[slot]?.part.take()?.value else { continue }
            shard.state.holds[slot]?.isLent = false
            header = part.header
            if !part.bytes.isEmpty { parts[slot] = part.bytes }
        }
        guard !parts.isEmpty else { return }
        do {
            try (instance as? any CallSplitter)?.runCommit(parts, header: header)
        } catch {
            // The reason of a halt is replicated state, and the text of an error may differ between replicas.
            shard.log?.error("a part of a committed call has not run", because: "\(error)")
            halt("shard \(index) could not run its part of a call that other shards have run")
            for slot in slots { shard.state.holds[slot]?.isLent = true }
        }
    }
}

extension Shard.State {
    fileprivate subscript(round ticket: Int64) -> PrepareRound? {
        get { prepareRounds?[ticket] }
        set {
            var rounds = prepareRounds.take() ?? [:]
            rounds[ticket] = newValue
            prepareRounds = rounds.isEmpty ? nil : rounds
        }
    }
}
