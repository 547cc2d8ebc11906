import DequeModule

// Calls whose keys are not all free in the shard at which they arrive.
extension ShardUpdate {
    /// The most calls that wait for one slot before tasks are refused. The queue is replicated state, so it needs a bound.
    private static let queueMax = 1 << 16

    /// Takes an update that cannot run now, and returns the answer to its caller.
    ///
    /// A task is told if the first slot has moved, and calls again. A timer and another group cannot, so their calls are passed on.
    func accept(_ call: EncodedCall, _ keys: [UInt64], isQuery: Bool = false) throws -> Redirection {
        let caller: CrossShardTransaction.Caller
        var ticket: Int64 = 0
        switch system.origin {
        case .timer, .timerOfKey: caller = .timer
        case .group(let address):
            caller = .group(address)
            ticket = shard.ticketForGroups(in: system)
        case .task:
            let slot = Slot.of(digest: keys.first ?? 0)
            if shard.state.epoch > 0, !shard.owns(slot) { return .moved(to: shard.state.pointers[slot]) }
            let queued = shard.state.holds[slot]?.queue.count ?? 0
            guard queued + shard.state.earlyCalls.count < Self.queueMax else {
                throw LockstepError(
                    .overloaded,
                    "\(Self.queueMax) calls wait for slot \(slot) of \"\(family)\", which is the limit. Make fewer calls at once."
                )
            }
            // With the time in it, a ticket is not used again after a restore.
            ticket = max(shard.state.lastTicket + 1, system.context.now.nanoseconds)
            shard.state.lastTicket = ticket
            caller = .ticket(shard: index, number: ticket)
            if shard.state.epoch > 0, Slot.of(digest: keys.last ?? 0) != slot, let parts = try split(call) {
                try begin(parts, ticket: ticket)
                return .postponed(ticket: ticket)
            }
        }
        let isReversed = injectedBug == .anyOrder && system.context.version.isMultiple(of: 2)
        var transaction = CrossShardTransaction(call: call, caller: caller, keys: isReversed ? keys.reversed() : keys)
        transaction.context = Unhashed(system.context.callerContext)
        transaction.baggage = system.baggage
        // A query that one shard answers has no client either.
        if isQuery { transaction.context?.value.client = nil }
        if shard.state.epoch > 0 {
            try carry(transaction)
        } else {
            // A shard that has begun empty again waits for an epoch that has long begun. A survey reveals that.
            if shard.state.earlyCalls.isEmpty { map.beginSurvey(replacing: nil) }
            shard.state.earlyCalls.append(transaction)
        }
        return .postponed(ticket: ticket)
    }

    /// Takes a transaction as far as it can go in this shard.
    func carry(_ transaction: consuming CrossShardTransaction) throws {
        var released: Deque<Int> = []
        try advance(transaction, hasTurnAt: nil, &released)
        try drain(released)
    }

    /// Takes back the entries that a transaction has borrowed, and lets the calls for their slot go on.
    func takeBack(_ loan: Loan) throws {
        var released: Deque<Int> = []
        try giveBack(loan, &released)
        try drain(released)
    }

    /// Runs the calls that wait for some slots, each slot until it is lent again.
    func drain(_ slots: Deque<Int>) throws {
        var released = slots
        while let slot = released.popFirst() {
            while shard.state.holds[slot]?.isLent == false, let transaction = shard.state.holds[slot]?.queue.popFirst()
            {
                try advance(transaction, hasTurnAt: slot, &released)
            }
            if shard.state.holds[slot]?.isLent == false { shard.state.holds[slot] = nil }
        }
    }

    /// Borrows the free slots of a transaction in their order, until the transaction runs, waits or travels on.
    ///
    /// - Parameters:
    ///   - turn: The slot in whose queue the transaction was first.
    ///   - released: Receives the slots of this shard whose loans have come back.
    private func advance(
        _ transaction: consuming CrossShardTransaction, hasTurnAt turn: Int?, _ released: inout Deque<Int>
    ) throws {
        func isFree(_ key: UInt64) -> Bool { Slot.of(digest: key) == turn || shard.isFree(Slot.of(digest: key)) }
        if let split = transaction.split.take()?.value {
            return try advance(transaction, split, whileFree: isFree, &released)
        }
        let call = transaction.call
        let home = transaction.home ?? index
        lazy var limit = loanLimit(of: call)
        while home != index || !transaction.keys.allSatisfy(isFree) {
            guard !transaction.keys.isEmpty else { return try send(.visit(transaction), to: home) }
            let slot = Slot.of(digest: transaction.keys[0])
            guard isFree(transaction.keys[0]) else { return try waitOrTravel(transaction, &released) }
            do throws(LockstepError) {
                try shard.state.endedClients?.check(transaction.context?.value.client, in: family.shard(index))
            } catch {
                return try finish(transaction, with: EncodedOutcome(.failure(error)), &released)
            }
            let keys = Array(transaction.keys.prefix { Slot.of(digest: $0) == slot })
            let copy = extractForTravel(.copy, keys, within: limit.ofEntry)
            if let error = copy.failure {
                return try finish(transaction, with: Self.notEncoded(error, hasRun: false), &released)
            }
            transaction.borrowedBytes.value += copy.copied.reduce(0) { $0 + $1.bytes.count }
            guard copy.isComplete, transaction.borrowedBytes.value <= limit.bytes else {
                return try finish(transaction, with: EncodedOutcome(.failure(limit.error)), &released)
            }
            shard.state.holds[slot, default: SlotHold()].isLent = true
            transaction.keys.removeFirst(keys.count)
            transaction.borrowed.append(Loan(keys: keys, entries: Unhashed(copy.copied)))
        }
        let outcome = run(&transaction)
        try finish(transaction, with: outcome, &released)
    }

    /// Queues a transaction at its next slot, or sends the transaction after that slot.
    func waitOrTravel(_ transaction: consuming CrossShardTransaction, _ released: inout Deque<Int>) throws {
        let slot = Slot.of(digest: transaction.keys[0])
        guard shard.owns(slot) else { return try send(.visit(transaction), to: shard.state.pointers[slot]) }
        if shard.state.holds[slot]?.isArriving == true { try releaseSlots(of: &transaction, &released) }
        shard.state.holds[slot, default: SlotHold()].queue.append(transaction)
    }

    /// Lets a transaction begin again in its turn, so that its other slots do not wait for a move too.
    ///
    /// The calls of timers and of groups keep their slots, because only the queues keep these calls in order.
    func releaseSlots(of transaction: inout CrossShardTransaction, _ released: inout Deque<Int>) throws {
        guard case .ticket = transaction.caller else { return }
        if let locked = transaction.split?.value.reports.keys.sorted() {
            try unlock(locked, &released)
            transaction.split?.value.reports = [:]
            transaction.keys = locked.map { KeyPosition(firstIn: $0).rawValue } + transaction.keys
        }
        let loans = exchange(&transaction.borrowed, with: [])
        for loan in loans { try giveBack(loan, &released) }
        transaction.keys = loans.flatMap(\.keys) + transaction.keys
        transaction.borrowedBytes.value = 0
    }

    /// Copies or takes the entries of some keys, in the form in which they travel.
    private func extractForTravel(
        _ work: KeyedMapVisit.Work, _ keys: [UInt64], within limit: KeyedMapVisit.SizeLimit = .message,
        checksDecoding: Bool = false
    ) -> KeyedMapVisit {
        var extracted = KeyedMapVisit(work, keys: keys)
        extracted.sizeLimit = limit
        extracted.checksDecoding = checksDecoding
        extracted = visit(extracted)
        do {
            extracted.copied = try outgoing(extracted.copied)
        } catch {
            extracted.failure = error
        }
        return extracted
    }

    /// Runs the method with the borrowed entries in the maps, and takes them out again. This is the commit.
    private func run(_ transaction: inout CrossShardTransaction) -> EncodedOutcome {
        let context = system.context
        system.context.assume(transaction.context?.value)
        defer { system.context.restoreCaller(of: context) }
        // A full outbox must not refuse a timer that has waited for its keys, and the traps of timers refuse no task.
        let origin = system.origin
        system.origin =
            switch transaction.caller {
            case .timer: .timer
            case .ticket: .task
            case .group(let address): .group(address)
            }
        defer { system.origin = origin }
        let received = transaction.borrowed
        let saved = received.isEmpty ? nil : visit(KeyedMapVisit(.save))
        var failure: (any Error)?
        shard.borrowed = received
        defer { shard.borrowed = [] }
        // This shard may have the lent entries too, if it owns their slot or takes part in its move.
        let own = transaction.borrowed.map { visit(KeyedMapVisit(.take, keys: $0.keys, adding: $0.entries.value)) }
        let isComplete = own.allSatisfy(\.unreadable.isEmpty)
        shard.mode = .transaction
        let outcome =
            isComplete ? system.withBaggage(transaction.baggage) { commit(transaction.call) } : Self.notDecoded
        transaction.borrowed = shard.borrowed
        shard.mode = .delivery
        for (place, former) in own.enumerated() {
            let keys = transaction.borrowed[place].keys
            let changed = extractForTravel(.take, keys, checksDecoding: true)
            failure = failure ?? changed.failure ?? changed.excess
            if isComplete, changed.failure == nil {
                // The entries of a map that only a later release has go back as they came.
                let unknown = received[place].entries.value.filter { shard.keyedMaps.presentNames[$0.name] == nil }
                transaction.borrowed[place].entries.value = changed.copied + unknown
            }
            if changed.failure != nil || !former.copied.isEmpty {
                visit(KeyedMapVisit(.remove, keys: keys, adding: former.copied))
            }
            // The lender still has these entries.
            shard.state.unreadable.removeLast(former.unreadable.count)
        }
        guard let failure, var saved else { return outcome }
        // The other entries must not keep their half of the update.
        saved.work = .showAll
        visit(saved)
        transaction.borrowed = received
        return Self.notEncoded(failure, hasRun: true)
    }

    /// Runs the call of a transaction that has all its keys.
    func commit(_ call: EncodedCall) -> EncodedOutcome {
        do {
            switch ShardMethod(number: call.method) {
            case .fire: return commit(try ShardMethod.argument(of: call) as Firing)
            case .settle:
                try commit(ShardMethod.argument(of: call) as Settlement)
                return .result([])
            case .endSession:
                try commit(ShardMethod.argument(of: call) as SessionEnd)
                return .result([])
            default: return system.skipError.map { EncodedOutcome(.failure($0)) } ?? runCall(call)
            }
        } catch {
            return EncodedOutcome(.failure(error as? LockstepError ?? LockstepError(.decodingFailed, "\(error)")))
        }
    }

    /// Sends a transaction's loans back to their slots, and its outcome to its caller.
    func finish(
        _ transaction: CrossShardTransaction, with outcome: EncodedOutcome, _ released: inout Deque<Int>
    ) throws {
        var loans = transaction.borrowed[...]
        // A loan that goes to the caller's shard travels with the outcome, which saves a message.
        var companion: Loan?
        if case .ticket(let entry, _) = transaction.caller, entry != index, let first = loans.first,
            shard.state.pointers[first.slot] == entry
        {
            companion = loans.removeFirst()
        }
        for loan in loans { try giveBack(loan, &released) }
        switch transaction.caller {
        case .ticket(index, let ticket): keep(outcome, of: ticket)
        case .ticket(let shard, let ticket): try send(.outcome(ticket: ticket, outcome, companion), to: shard)
        case .group(let address): try system.complete(address, with: outcome)
        case .timer:
            system.noteTimer(outcome)
            if case .failed = outcome, let removal = try removal(afterFailureOf: transaction) {
                try advance(removal, hasTurnAt: nil, &released)
            }
        }
    }

    /// Sends borrowed entries after their slot, or puts them into it. They pass the calls that wait for the slot.
    private func giveBack(_ loan: Loan, _ released: inout Deque<Int>) throws {
        let slot = loan.slot
        let owner = shard.state.pointers[loan.slot]
        if injectedBug == .backToLender, owner != index, shard.state.orders.contains(where: { $0.to == owner }) {
            return
        }
        guard owner == index else { return try send(.back(loan), to: owner) }
        guard shard.state.holds[slot]?.isArriving != true else {
            shard.state.holds[slot]?.returned = loan
            return
        }
        visit(KeyedMapVisit(.remove, keys: loan.keys, adding: loan.entries.value))
        for change in loan.changes ?? [] { keep(change) }
        shard.state.holds[slot]?.isLent = false
        released.append(slot)
    }

    private static func notEncoded(_ error: any Error, hasRun: Bool) -> EncodedOutcome {
        let consequence =
            hasRun ? "The method has run, and all its changes of keyed maps were undone" : "The method did not run"
        let reason = (error as? LockstepError)?.message ?? "Encoding or decoding it throws \(error). Fix its type."
        let message = "An entry cannot travel between shards. \(reason) \(consequence)."
        return EncodedOutcome(.failure(LockstepError(.encodingFailed, message)))
    }

    private static var notDecoded: EncodedOutcome {
        let message =
            "The method did not run, because an entry of another shard cannot be decoded. Fix its `init(from:)`."
        return EncodedOutcome(.failure(LockstepError(.decodingFailed, message)))
    }
}
