/// A shard with the means to use its actor, during one update or query.
struct ShardUpdate {
    /// The time for which a shard keeps an outcome that its caller does not fetch, in nanoseconds from the call's acceptance.
    private static let outcomeLifetime: Int64 = 600_000_000_000
    /// The most expired outcomes that a new outcome removes. Two keep up with the new outcomes, and no update takes long.
    private static let expiredOutcomesPerUpdate = 2
    /// The size after which an answer gets no further outcome, so that a poll stays short. The caller asks again for the others.
    private static let outcomeBytesPerAnswer = 1 << 15

    let shard: Shard
    let family: GroupID
    let index: Int
    let system: LockstepSystem
    let runCall: (EncodedCall) -> EncodedOutcome
    let runHandler: (Settlement) throws -> Void
    let instance: AnyObject
    let visitMaps: (inout KeyedMapVisit) -> Void

    var injectedBug: ShardBug? { shard.tuning.injectedBug }

    /// Does some work on all keyed maps of the actor, and returns the work with its results.
    @discardableResult
    func visit(_ work: consuming KeyedMapVisit) -> KeyedMapVisit {
        upgradeAdditions(of: &work)
        if work.isOfLoan, work.work != .copy {
            for keys in work.chosen { shard.scope.noteWrite(of: keys.lowerBound) }
        } else if !work.additions.isEmpty || work.work == .remove || work.work == .take || work.work == .insert {
            shard.scope.writes = nil
        }
        visitMaps(&work)
        shard.work.join(&work, isBorrowed: !shard.borrowed.isEmpty, injectedBug: injectedBug)
        for entries in work.unreadable {
            shard.state.unreadable.append(entries)
            shard.log?.error(
                "entries of another shard cannot be decoded",
                because: "Check that the keys and values of \"\(entries.name)\" decode all that they encode.")
        }
        if !work.conflicting.isEmpty { shard.state.conflicting += work.conflicting }
        return work
    }

    /// Ends a step of the protocol, in which timers may have arrived.
    func endStep() {
        do {
            try planWakeUp()
        } catch {
            shard.log?.error("the timers of keys cannot be planned", because: "\(error)")
        }
        reportViolatedInvariant()
    }

    /// Lets only keyed methods change the maps.
    func protectMaps() {
        var work = KeyedMapVisit(.protect)
        work.shardLog = shard.log
        work.storage = shard.storage
        visit(work)
    }

    /// Runs a method of the shard itself, and returns the encoded result of a query.
    func run(_ method: ShardMethod, _ argument: [UInt8]) throws -> [UInt8]? {
        switch method {
        case .receive: try receiveAtItsLevel(WireReader.value(in: argument))
        case .retry: try retryMessages()
        case .read:
            let query: OrderedQuery = try WireReader.value(in: argument)
            if let nested = ShardMethod(number: query.call.method), !nested.mayBeNested { throw nested.refusal }
            try shard.checkRunning()
            throw try accept(query.call, query.keys, isQuery: true)
        case .resume:
            let epoch: Int = try WireReader.value(in: argument)
            if epoch == shard.state.epoch, shard.state.halt == nil { try sendNextPart() }
        case .forget:
            for ticket in try WireReader.value(in: argument) as [Int64] { shard.outcomes.removeValue(forKey: ticket) }
        case .outcomes: return try WireWriter.bytes(of: knownOutcomes(of: WireReader.value(in: argument)))
        case .outcomeOfCall: return try WireWriter.bytes(of: outcome(of: WireReader.value(in: argument)))
        case .checkMove: return try WireWriter.bytes(of: checkMove(WireReader.value(in: argument)))
        case .ask: return try WireWriter.bytes(of: answer(WireReader.value(in: argument) as SlotQuery))
        case .readStep: return try WireWriter.bytes(of: answer(WireReader.value(in: argument) as ReadStep))
        case .decide, .endSession: throw method.refusal
        case .wake: try wake()
        case .fire: try begin(WireReader.value(in: argument) as Firing)
        case .settle: try begin(WireReader.value(in: argument) as Settlement)
        case .changes: return try WireWriter.bytes(of: answer(WireReader.value(in: argument) as ChangeQuery))
        case .snapshot: return try answer(WireReader.value(in: argument) as KeySnapshotQuery)
        case .actorKeys: return try shard.actors?.encodedKeys()
        case .actorCount: return try WireWriter.bytes(of: visit(KeyedMapVisit(.count)).total)
        case .page: return try shard.actors?.encodedRows(for: WireReader.value(in: argument))
        }
        return nil
    }

    // MARK: - Messages

    func send(_ content: ShardMessage.Content, to target: Int) throws {
        let sequence = shard.state.sent[target, default: 0] + 1
        var message = ShardMessage(from: index, epoch: shard.state.epoch, sequence: sequence, content: content)
        message.level = level(of: message.entries)
        try system.leave(ShardMethod.receive.call(message), toRuntimeOf: family.shard(target))
        shard.state.sent[target] = sequence
    }

    /// The means to leave calls for the map.
    var map: ShardMap.Deferred { ShardMap.Deferred(Outlet(system, toRuntimeOf: family)) }

    func receive(_ message: ShardMessage) throws {
        if case .begin(let layout, let time) = message.content, message.epoch > shard.state.epoch {
            shard.work.changes.counters.epochStart = UInt64(clamping: time.nanoseconds)
            system.waiters?.dismissParked()
            return try begin(message.epoch, layout)
        }
        // The map's `begin` precedes its other messages, unless this shard comes from an older backup.
        let isEarly = message.epoch > shard.state.epoch && message.from != ShardMessage.map
        guard !isEarly else { return shard.state.earlyMessages.append(message) }
        // A repair has given up the work of earlier epochs.
        guard message.epoch == shard.state.epoch || message.from == ShardMessage.map else { return }
        let expected = shard.state.received[message.from, default: 0] + 1
        shard.state.received[message.from] = message.sequence
        if message.sequence != expected || message.epoch != shard.state.epoch {
            halt(
                "shard \(index) has received message \(message.sequence) of \(name(of: message.from)) in place of \(expected)",
                inEpoch: message.epoch)
        }
        switch message.content {
        case .survey(let number): try beginSurvey(number)
        case .ping(let survey, let received):
            try compare(received, with: message.from)
            try send(.pong(survey: survey), to: message.from)
        case .pong(let survey): try notePong(of: survey)
        case .halt(let reason):
            shard.state.halt = shard.state.halt ?? reason
            // Stopped shards may never answer, so an open survey gets its report now.
            shard.state.pongsAwaited = min(shard.state.pongsAwaited, 1)
            try notePong(of: shard.state.survey)
        case .formerClients(let numbers):
            shard.state.endedClients = EndedClients(numbers).union(shard.state.endedClients)
            shard.work.timers.checkAllClients()
        case .clientEnded(let client):
            shard.state.endedClients?.insert(client)
            shard.work.timers.check(client: client.opened)
            if system.skipError == nil { (instance as? any ClientAware)?.note(ended: client) }
        case _ where shard.state.halt != nil, .begin: break
        case .visit(let transaction): try carry(transaction)
        case .back(let loan): try takeBack(loan)
        case .outcome(let ticket, let outcome, let loan):
            keep(outcome, of: ticket)
            if let loan { try takeBack(loan) }
        case .prepare(let request): try prepare(request)
        case .prepared(let ticket, let count, let reports): try notePrepared(ticket, slots: count, reports)
        case .commit(let slots, let replacements): try commit(slots, replacing: replacements)
        case .part(let part): try take(part, from: message.from)
        case .received(let receipt): try follow(receipt)
        case .move(let order): try begin(order)
        case .follow(let call, let follower):
            try add(follower: KeyCalls.Name(shard: message.from, number: follower), to: call)
        case .withdraw(let effect): try withdraw(effect: effect)
        case .release(let call): try release([KeyCalls.Name(shard: index, number: call)])
        }
    }

    private func name(of sender: Int) -> String { sender == ShardMessage.map ? "the map" : "shard \(sender)" }

    /// Begins an epoch. The shard drops the entries of other slots: those that every instance begins with, or that a repair gives up.
    private func begin(_ epoch: Int, _ layout: SlotLayout) throws {
        let former = shard.state
        shard.state = Shard.State(
            epoch: epoch, pointers: layout, awaitingLevel: former.awaitingLevel, received: [ShardMessage.map: 1],
            lastTicket: former.lastTicket, generation: former.generation, unreadable: former.unreadable,
            conflicting: former.conflicting)
        visit(KeyedMapVisit(.remove, slots: RangeSet(Slot.all).subtracting(layout.slots(of: index)).ranges))
        shard.moveWork = MoveWork()
        shard.work.timers.renewAlarms()
        try releaseAllCalls()
        for transaction in former.earlyCalls { try carry(transaction) }
        for message in former.earlyMessages { try receive(message) }
    }

    // MARK: - Outcomes

    /// Keeps an outcome until its caller has fetched it, or until it expires.
    func keep(_ outcome: EncodedOutcome, of ticket: Int64) {
        let oldest = system.context.now.nanoseconds - Self.outcomeLifetime
        for _ in 0..<Self.expiredOutcomesPerUpdate {
            guard let first = shard.outcomes.first?.key, first < oldest else { break }
            shard.outcomes.removeValue(forKey: first)
        }
        shard.outcomes[ticket] = KeptOutcome(outcome)
    }

    /// Returns the outcomes of those of some tickets whose transactions have ended.
    private func knownOutcomes(of tickets: [Int64]) throws -> [TicketOutcome] {
        try shard.checkRunning()
        var known: [TicketOutcome] = []
        var bytes = 0
        for ticket in tickets where bytes < Self.outcomeBytesPerAnswer {
            guard let outcome = shard.outcomes[ticket]?.outcome else { continue }
            known.append(TicketOutcome(ticket: ticket, outcome: outcome))
            bytes += outcome.byteCount
        }
        return known
    }

    // MARK: - Queries of whole shards

    /// The slots that this shard owns and has whole.
    private var wholeSlots: RangeSet<Int> {
        guard shard.state.epoch > 0 else { return RangeSet() }
        let arriving = shard.state.holds.filter(\.value.isArriving).keys.sorted().map { $0..<$0 + 1 }
        return shard.state.pointers.slots(of: index).subtracting(RangeSet(arriving))
    }

    /// Runs a query without keys on those of its slots that this shard has whole. The other entries are hidden meanwhile.
    private func answer(_ query: SlotQuery) throws -> SlotQuery.Answer {
        try shard.checkRunning()
        let wanted = RangeSet(query.slots)
        let covered = wholeSlots.intersection(wanted)
        let pointers = covered == wanted || shard.state.epoch == 0 ? nil : shard.state.pointers
        guard !covered.isEmpty || wanted.isEmpty else {
            return SlotQuery.Answer(covered: [], pointers: pointers, outcome: nil)
        }
        var call = query.call
        var shown: KeyedMapVisit?
        if call.method == ShardMethod.page.number {
            // A page skips the other slots itself, because hiding them would cost as much as all their entries.
            var page: PageQuery = try ShardMethod.argument(of: call)
            page.slots = Array(covered.ranges)
            call = try ShardMethod.page.call(page)
        } else if case let counted = visit(KeyedMapVisit(.count, slots: covered.ranges)), counted.count < counted.total
        {
            shown = visit(KeyedMapVisit(.show, slots: covered.ranges))
        }
        shard.mode = .slotQuery
        defer {
            shard.mode = .delivery
            shown?.work = .showAll
            if let shown { visit(shown) }
        }
        return SlotQuery.Answer(covered: Array(covered.ranges), pointers: pointers, outcome: runCall(call))
    }

    // MARK: - Surveys

    /// Stops all calls, because the shards disagree.
    func halt(_ reason: String, inEpoch epoch: Int = 0) {
        shard.state.halt = shard.state.halt ?? reason
        map.halt(because: reason, inEpoch: max(epoch, shard.state.epoch))
    }

    /// Pings every shard with which this one has exchanged messages. A lost message shows as a gap before the ping or its answer.
    private func beginSurvey(_ number: Int) throws {
        let known = Set(shard.state.sent.keys).union(shard.state.received.keys).subtracting([ShardMessage.map]).sorted()
        // Shards that disagree may be in different epochs, and then do not answer each other.
        let peers = shard.state.halt == nil ? known : []
        shard.state.survey = number
        // The shard counts itself, so that a shard without peers reports at once.
        shard.state.pongsAwaited = peers.count + 1
        for peer in peers {
            try send(.ping(survey: number, received: shard.state.received[peer, default: 0]), to: peer)
        }
        try notePong(of: number)
    }

    /// Stops all calls if a peer has received more messages than this shard has sent to that peer.
    private func compare(_ received: Int, with peer: Int) throws {
        guard received > shard.state.sent[peer, default: 0] else { return }
        halt("shard \(peer) has received messages that shard \(index) has not sent")
    }

    private func notePong(of survey: Int) throws {
        guard survey == shard.state.survey, shard.state.pongsAwaited > 0 else { return }
        shard.state.pongsAwaited -= 1
        if shard.state.pongsAwaited == 0 { try sendReport(on: survey) }
    }

    /// The slots that this shard owns or still sends.
    var presentSlots: RangeSet<Int> {
        shard.state.pointers.slots(of: index).union(RangeSet(shard.state.leaving ?? 0..<0))
    }

    /// Returns the number of all entries, and of the entries outside of ``presentSlots``.
    func countEntries() -> (total: Int, inOtherSlots: Int) {
        let counted = visit(KeyedMapVisit(.count, slots: presentSlots.ranges))
        return (counted.total, counted.total - counted.count)
    }

    private func sendReport(on survey: Int) throws {
        let state = shard.state
        // Slots that are held for their check are still whole.
        let checked = RangeSet(state.orders.prefix(1).compactMap { $0.check == nil ? nil : $0.nextSlots })
            .intersection(state.pointers.slots(of: index))
        let counted = countEntries()
        let damage: ShardReport.Damage? =
            if let entries = state.unreadable.first {
                .undecodable(map: entries.name)
            } else if counted.inOtherSlots > 0 {
                .leftBehind(count: counted.inOtherSlots)
            } else {
                state.conflicting.first.map { .conflicting(map: $0.name) }
            }
        map.note(
            ShardReport(
                shard: index, survey: survey, slots: Array(wholeSlots.union(checked).ranges),
                orders: state.orders.map(\.number),
                entries: counted.total, heldSlots: state.holds.count, damage: damage))
    }
}
