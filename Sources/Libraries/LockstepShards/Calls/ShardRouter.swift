import DequeModule
import Synchronization

/// Takes the keyed updates of this process to their shards. Calls that name the same slot run in the order in which they were begun.
///
/// A replica's call whose keys are in one shard goes straight into that shard's ring: see ``DirectCalls``. Only the other calls are
/// routed: those of clients and spares, those with keys in several shards, and those that a shard has refused.
///
/// Each shard has a lane with one batch of routed calls on its way; the calls that wait meanwhile form the next batch. All unsent calls of
/// a slot are in one lane, and a call with several slots waits at a gate for each slot.
final class ShardRouter: Sendable {
    /// The number of calls without an outcome from which callers wait. It bounds the memory of a fast pipeline.
    private static let callsMax = 1 << 15
    /// The size of those calls' arguments from which callers wait.
    private static let bytesMax = 1 << 25
    /// The most tickets in one poll, so that a shard's answer takes little time.
    private static let ticketsPerPollMax = 4096
    /// The number of fetched tickets above which a shard is told to forget them, even without a call to take them along.
    private static let fetchedTicketsMax = 512
    /// The time for which fetched tickets wait for a call to take them along. By themselves they cost a sync, which delays the next call.
    private static let forgetDelay = Duration.seconds(1)
    /// The timeout of a call for which no caller waits.
    private static let backgroundTimeout = Duration.seconds(5)
    /// The nanoseconds by which a sent call outlasts its deadline. Its batch fails at that deadline, with a better error.
    private static let sentCallGrace: Int64 = 20_000_000
    /// The least nanoseconds between two alarms, so that deadlines that are close together share one alarm.
    private static let alarmSpacing: Int64 = 2_000_000
    /// The nanoseconds for which a shard that has answered a batch or a probe counts as serving.
    private static let probeValidity: Int64 = 100_000_000
    /// The time for which an awaited transaction keeps later calls at its gates. The gates spare the shards conflicts, but a move takes long.
    private static let gateTime = Duration.milliseconds(100)

    /// An update on its way to its shard.
    ///
    /// `@unchecked Sendable`: the variables change only under the router's lock.
    private final class Routed: @unchecked Sendable {
        let call: EncodedCall
        /// The tracing baggage of the caller's task; nil if it has none.
        let baggage: [UInt8]?
        /// The lowest slot, whose shard gets the call.
        let slot: Int
        /// All slots, if the call has several; otherwise empty.
        let slots: [Int]
        /// True if the caller makes no further call before the outcome.
        let isAwaited: Bool
        /// The time from which later calls may pass this call; never unless it is awaited and postponed.
        @exclusivity(unchecked) var yieldsAt = Int64.max
        @exclusivity(unchecked) var hasLeftGates = false
        let deadline: Int64
        let reply: PendingReply
        /// The number of gates at which it is not this call's turn yet.
        @exclusivity(unchecked) var closedGates = 0
        /// The number of times that a shard has redirected the call.
        @exclusivity(unchecked) var hops = 0
        /// True if the deadline has passed before the call was sent.
        @exclusivity(unchecked) var isDropped = false

        init(
            _ call: EncodedCall, _ keys: NamedKeys, baggage: [UInt8]? = nil, deadline: Int64, isAwaited: Bool,
            bug: ShardBug?,
            reply: PendingReply = PendingReply()
        ) {
            let slots = keys.others.isEmpty || bug == .pipeline ? [] : keys.sorted.map(Slot.of).withoutRepeats
            self.isAwaited = isAwaited
            self.call = call
            self.baggage = baggage
            slot = keys.firstSlot
            self.slots = slots.count > 1 ? slots : []
            self.deadline = deadline
            self.reply = reply
        }

        /// The size of the arguments and of the baggage.
        var byteCount: Int { call.arguments.count + (baggage?.count ?? 0) }
    }

    /// The calls for one shard.
    private struct Lane {
        /// Nil before the first batch, and always in a client.
        var direct: DirectCalls?
        /// The generation that the shard has last named.
        var generation: UInt16 = 0
        /// The direct calls that the shard has refused, in their order. They are routed when no direct call is in flight.
        var refused: [Routed] = []
        /// The calls for the next batches.
        var waiting: Deque<Routed> = []
        /// The batch that is on its way.
        var sent: [Routed] = []
        var window = BatchWindow()
        /// The calls that the shard has accepted as cross-shard transactions, by their tickets.
        var postponed: [Int64: Routed] = [:]
        /// The tickets whose outcomes this process has, and the shard may drop.
        var fetched: [Int64] = []
        /// True while a task sends the lane's batches.
        var isSending = false
        /// True while a task asks for the outcomes of the postponed calls.
        var isPolling = false
        /// True while a task waits to send the fetched tickets that no call takes along.
        var willForget = false
    }

    /// The queue of a slot that a call with several slots names. The later calls for the slot wait behind that call.
    private struct Gate {
        var calls: Deque<Routed> = []
        /// True if it is the turn of the first call.
        var isOpen = false
    }

    /// The result of an attempt to submit a call.
    private enum Admission {
        case taken
        /// The router does not know the shards of the slots yet.
        case needsLayout
        /// The router has too many calls. The reply comes when there is room again.
        case needsRoom(PendingReply)
    }

    private struct State {
        /// The shard that is asked for each slot; empty until the layout is known.
        var owners: [Int16] = []
        /// The number of single-slot calls for each slot that have passed its gate and have no outcome.
        var passed: [Int32] = []
        var gates: [Int: Gate] = [:]
        var lanes: [Lane] = []
        /// The routed calls that wait for direct calls, any of which may still be refused; and the slots that they name.
        var held: [Routed] = []
        var heldSlots: Set<Int> = []
        /// The time until which each shard needs no probe.
        var servesUntil: [Int: Int64] = [:]
        /// The number of calls without an outcome.
        var calls = 0
        /// The size of the arguments of the calls without an outcome.
        var bytes = 0
        /// The reply that callers wait for until there is room for more calls; nil if no caller waits.
        var room: PendingReply?
        /// The alarm stays set when the last call ends, because setting it starts a task.
        var alarm = DeadlineAlarm()
        /// The lanes that need a task.
        var woken: [(shard: Int, direct: DirectCalls?)] = []

        var hasRoom: Bool { calls < ShardRouter.callsMax && bytes < ShardRouter.bytesMax }

        func hasGate(at slot: Int) -> Bool { !gates.isEmpty && gates[slot] != nil }

        /// Returns true if a routed call that names a slot has no outcome yet.
        func routes(_ slot: Int) -> Bool {
            guard calls > 0 else { return false }
            return passed[slot] > 0 || hasGate(at: slot) || !heldSlots.isEmpty && heldSlots.contains(slot)
        }

        func direct(of slot: Int) -> DirectCalls? {
            let shard = Int(owners[slot])
            return shard < lanes.count ? lanes[shard].direct : nil
        }
    }

    private let links: any ShardLinks
    let injectedBug: ShardBug?
    private let state = Mutex(State())

    init(_ links: any ShardLinks, injectedBug: ShardBug?) {
        self.links = links
        self.injectedBug = injectedBug
    }

    deinit { state.withLock { $0.alarm.clear() } }

    // MARK: - The owners of slots

    /// Returns the shard that is believed to own a slot.
    nonisolated(nonsending) func owner(of slot: Int, by deadline: Int64) async throws -> Int {
        while true {
            if let owner = state.withLock({ $0.owners.isEmpty ? nil : Int($0.owners[slot]) }) { return owner }
            let layout = try await links.layout(by: deadline)
            state.withLock { state in
                guard state.owners.isEmpty else { return }
                state.owners = layout.runs.flatMap { repeatElement(Int16($0.shard), count: $0.slots.count) }
                state.passed = Array(repeating: 0, count: Slot.count)
            }
        }
    }

    /// Notes where a slot has moved, unless updates are on their way to its former shard. Their answers will tell.
    func note(_ slot: Int, movedTo shard: Int) {
        state.withLock { state in
            if !state.routes(slot), state.direct(of: slot)?.isIdle != false { state.owners[slot] = Int16(shard) }
        }
    }

    // MARK: - Direct calls

    /// Gives an update its place among the calls of its slots, and returns its reply.
    nonisolated(nonsending) func begin(
        _ keys: NamedKeys, _ method: UInt32, by deadline: Int64, isAwaited: Bool = false,
        _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> PendingReply {
        try keys.check()
        try Task.checkCancellation()
        // Only a batch has room for the tracing baggage of a call by key.
        if CallBaggage.current() == nil,
            let (direct, generation) = state.withLock({ countDirectCall(for: keys, isAwaited: isAwaited, &$0) }),
            let reply = await direct.begin(method, in: generation, by: deadline, isAwaited: isAwaited, arguments)
        {
            return reply
        }
        return try await submit(EncodedCall(method, arguments), keys, by: deadline, isAwaited: isAwaited)
    }

    /// Counts a direct call, and returns the calls of its shard and its generation; nil if the call has to be routed.
    private func countDirectCall(for keys: NamedKeys, isAwaited: Bool, _ state: inout State) -> (DirectCalls, UInt16)? {
        guard !state.owners.isEmpty, keys.first != nil else { return nil }
        let slot = keys.firstSlot
        let shard = state.owners[slot]
        guard let direct = state.direct(of: slot), !direct.isDraining, direct.channel.sendsItself,
            keys.allSlotsSatisfy({ state.owners[$0] == shard && !state.routes($0) })
        else { return nil }
        // A load that mixes both ways would wait for its direct calls before each routed call. The later calls of a pipeline often name
        // the slots of routed calls, but an awaited call is followed by no such call.
        let expectsRoutedCalls = isAwaited ? !state.gates.isEmpty || !state.held.isEmpty : state.calls > 0
        guard !direct.isIdle || !expectsRoutedCalls else { return nil }
        direct.noteBegun()
        return (direct, state.lanes[Int(shard)].generation)
    }

    /// Answers a direct call that has failed, or keeps it for a batch if the shard has refused it.
    func note(_ failure: any Error, of reply: PendingReply, at shard: Int) {
        guard case .refused(let generation, let call, let keys)? = failure as? Redirection else {
            // The call has not been refused, so the reply still has the identity of its only message.
            let named = failure.naming(reply.id.map { CallID(.member($0)) })
            return reply.answer(with: outcome(after: named, at: shard))
        }
        let routed = Routed(
            call, NamedKeys(keys), deadline: reply.deadline, isAwaited: reply.isAwaited, bug: injectedBug, reply: reply)
        change { state in
            setAlarm(by: routed.deadline, &state)
            state.lanes[shard].generation = generation
            state.lanes[shard].refused.append(routed)
            let isDrained = state.lanes[shard].direct?.drain()
            assert(isDrained == false, "a refused call is in flight until its refusal is noted")
        }
    }

    /// Routes the refused calls of a shard whose last direct call has ended, and then the calls that were held.
    func noteDrained(_ shard: Int) {
        change { state in
            guard state.lanes[shard].direct?.endDrain() == true else { return }
            for routed in exchange(&state.lanes[shard].refused, with: []) {
                count(routed, &state)
                add(routed, &state)
            }
            releaseHeld(&state)
        }
    }

    private func releaseHeld(_ state: inout State) {
        state.heldSlots = []
        for routed in exchange(&state.held, with: []) {
            if routed.isDropped { uncount(routed, &state) } else { addOrHold(routed, &state) }
        }
    }

    /// Routes a call, unless an earlier call that names one of its slots may still come back from a ring.
    private func addOrHold(_ routed: Routed, _ state: inout State) {
        var mayGo = mayRoute(routed.slot, &state)
        for slot in routed.slots.dropFirst() where !mayRoute(slot, &state) { mayGo = false }
        guard !mayGo else { return add(routed, &state) }
        state.held.append(routed)
        state.heldSlots.insert(routed.slot)
        state.heldSlots.formUnion(routed.slots)
    }

    private func mayRoute(_ slot: Int, _ state: inout State) -> Bool {
        state.direct(of: slot)?.drain() != false && (state.heldSlots.isEmpty || !state.heldSlots.contains(slot))
    }

    private func outcome(after failure: any Error, at shard: Int) -> ReplyOutcome {
        ReplyOutcome(error: Self.error(after: failure, on: CallID.Route(shard: shard, slot: nil))).portable(
            in: links.referenceScope)
    }

    // MARK: - Routed calls

    /// Gives an update its place in a lane, and returns its reply.
    nonisolated(nonsending) func submit(
        _ call: EncodedCall, _ keys: NamedKeys, by deadline: Int64, isAwaited: Bool = false
    ) async throws
        -> PendingReply
    {
        try keys.check()
        let baggage = CallBaggage.current(upTo: ClientLimit.baggageBytesMax)
        let routed = Routed(call, keys, baggage: baggage, deadline: deadline, isAwaited: isAwaited, bug: injectedBug)
        if !routed.slots.isEmpty { try await waitForShards(of: routed.slots, by: deadline) }
        while true {
            try Task.checkCancellation()
            switch change({ admit(routed, &$0) }) {
            case .taken: return routed.reply
            case .needsLayout: _ = try await owner(of: routed.slot, by: deadline)
            case .needsRoom(let room): try await room.value(as: Void.self)
            }
            guard now() < deadline else { throw Self.unsent }
        }
    }

    /// Returns when all shards of a call serve. A call that met a stopped shard would hold its slots in the other shards until that is back.
    private nonisolated(nonsending) func waitForShards(of slots: [Int], by deadline: Int64) async throws {
        let first = try await owner(of: slots[0], by: deadline)
        let present = now()
        let doubtful = state.withLock { state in
            let others = slots.lazy.map { [owners = state.owners] in Int(owners[$0]) }.filter { $0 != first }
            return Set(others).filter { state.servesUntil[$0, default: 0] <= present }.sorted()
        }
        guard !doubtful.isEmpty else { return }
        do {
            _ = try await Shards<DynamicActor>.concurrently(doubtful) { [self] shard in
                try await links.probe(shard, by: deadline)
                noteAnswer(of: shard)
            }
        } catch {
            // A resize may have emptied the silent shard, which cannot say so.
            Task.detached { [self] in
                for (slots, shard) in try await links.layout(by: Self.backgroundTimeout.deadline).runs {
                    for slot in slots { note(slot, movedTo: shard) }
                }
            }
            throw error
        }
    }

    /// Spares the next calls a probe. A pipeline would otherwise wait for one busy shard after the other, and never fill.
    private func noteAnswer(of shard: Int) {
        state.withLock { $0.servesUntil[shard] = now() + Self.probeValidity }
    }

    private func admit(_ routed: Routed, _ state: inout State) -> Admission {
        guard !state.owners.isEmpty else { return .needsLayout }
        setAlarm(by: routed.deadline, &state)
        guard state.hasRoom else {
            let room = state.room ?? PendingReply(onCancel: .waitsOn)
            state.room = room
            return .needsRoom(room)
        }
        count(routed, &state)
        addOrHold(routed, &state)
        return .taken
    }

    private func count(_ routed: Routed, _ state: inout State) {
        state.calls += 1
        state.bytes += routed.byteCount
    }

    /// Changes the state, and then starts the tasks of lanes that have got work.
    @inline(__always)
    private func change<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        let (result, woken) = state.withLock { state in
            (body(&state), state.woken.isEmpty ? nil : exchange(&state.woken, with: []))
        }
        guard let woken else { return result }
        // Detached, so that the calls of other tasks do not get the tracing context of this one.
        for (shard, direct) in woken {
            if let direct {
                Task.detached(executorPreference: direct.channel.executor) {
                    await self.sendAll(to: shard, isOpen: true)
                }
            } else {
                // A client's thread writes the batch itself, which saves the wake-up of another thread.
                Task.immediateDetached { await self.sendAll(to: shard, isOpen: false) }
            }
        }
        return result
    }

    private func add(_ routed: Routed, _ state: inout State) {
        if routed.slots.isEmpty {
            if state.hasGate(at: routed.slot) {
                state.gates[routed.slot]?.calls.append(routed)
                return
            }
            state.passed[routed.slot] += 1
            return enqueue(routed, &state)
        }
        routed.closedGates = routed.slots.count
        for slot in routed.slots {
            state.gates[slot, default: Gate()].calls.append(routed)
            advanceGate(of: slot, &state)
        }
    }

    /// Lets the calls at a slot's gate go on, up to the first one that has several slots.
    private func advanceGate(of slot: Int, _ state: inout State) {
        while let first = state.gates[slot]?.calls.first, first.slots.isEmpty {
            state.gates[slot]?.calls.removeFirst()
            state.passed[slot] += 1
            enqueue(first, &state)
        }
        guard let first = state.gates[slot]?.calls.first else { return state.gates[slot] = nil }
        guard state.passed[slot] == 0, state.gates[slot]?.isOpen == false else { return }
        state.gates[slot]?.isOpen = true
        first.closedGates -= 1
        if first.closedGates == 0 { enqueue(first, &state) }
    }

    private func enqueue(_ routed: Routed, _ state: inout State) {
        let shard = Int(state.owners[routed.slot])
        while state.lanes.count <= shard { state.lanes.append(Lane()) }
        state.lanes[shard].waiting.append(routed)
        wake(shard, &state)
    }

    private func wake(_ shard: Int, _ state: inout State) {
        if !exchange(&state.lanes[shard].isSending, with: true) {
            state.woken.append((shard, state.lanes[shard].direct))
        }
    }

    /// Forgets a call that has an outcome, or whose caller has given up.
    private func finish(_ routed: Routed, _ state: inout State) {
        leaveGates(routed, &state)
        uncount(routed, &state)
    }

    private func uncount(_ routed: Routed, _ state: inout State) {
        state.calls -= 1
        state.bytes -= routed.byteCount
        // Waiting callers go on at half of the limits, so that they are not woken for each single call.
        if state.calls <= Self.callsMax / 2, state.bytes <= Self.bytesMax / 2 { state.room.take()?.succeed(()) }
    }

    /// Lets the later calls for the slots of a call go on.
    private func leaveGates(_ routed: Routed, _ state: inout State) {
        guard !exchange(&routed.hasLeftGates, with: true) else { return }
        if routed.slots.isEmpty { leave(routed.slot, &state) }
        for slot in routed.slots {
            state.gates[slot]?.calls.removeFirst()
            state.gates[slot]?.isOpen = false
            advanceGate(of: slot, &state)
        }
    }

    /// Notes the end of a call that has only one slot.
    private func leave(_ slot: Int, _ state: inout State) {
        state.passed[slot] -= 1
        if !state.gates.isEmpty, state.passed[slot] == 0 { advanceGate(of: slot, &state) }
    }

    // MARK: - Batches

    /// Sends the batches of a lane, one after the other, until the lane is empty.
    private func sendAll(to shard: Int, isOpen: Bool) async {
        while true {
            // Until the shard is open, the calls count as unsent.
            var failure: (any Error)?
            do {
                if !isOpen, let channel = try await links.open(shard) {
                    let direct = DirectCalls(channel, toShard: shard, of: self)
                    // A new task goes on, on the group's poller.
                    return change { state in
                        state.lanes[shard].direct = direct
                        state.woken.append((shard, direct))
                    }
                }
            } catch {
                failure = error
            }
            guard let (calls, fetched) = change({ takeBatch(for: shard, &$0) }) else { return }
            let outcomes: [ReplyOutcome]
            if let failure {
                outcomes = calls.map { _ in ReplyOutcome(error: failure) }
            } else {
                if let pause = Self.backoff(before: calls) { await sleepUnlessCancelled(for: pause) }
                outcomes = await send(calls, forgetting: fetched, to: shard)
            }
            note(outcomes, from: shard)
        }
    }

    /// Returns the pause before a batch whose calls have all been redirected more than twice; otherwise nil.
    ///
    /// Such calls bounce between two shards until the first part of their slot has arrived.
    private static func backoff(before calls: [Routed]) -> Duration? {
        guard let hops = calls.lazy.map(\.hops).min(), hops > 2 else { return nil }
        return min(.microseconds(100 * hops), .milliseconds(20))
    }

    /// Returns the calls of a lane's next batch, with the tickets to forget; nil if its task may end.
    private func takeBatch(for shard: Int, _ state: inout State) -> ([Routed], [Int64])? {
        var calls = [Routed]()
        calls.reserveCapacity(min(state.lanes[shard].waiting.count, state.lanes[shard].window.calls))
        var bytes = 0
        while bytes < CallList.usualBytes, calls.count < state.lanes[shard].window.calls,
            let next = state.lanes[shard].waiting.popFirst()
        {
            guard !next.isDropped, !next.reply.isAnswered else {
                finish(next, &state)
                continue
            }
            calls.append(next)
            bytes += next.byteCount + CallList.overhead
        }
        let fetched = exchange(&state.lanes[shard].fetched, with: [])
        state.lanes[shard].sent = calls
        state.lanes[shard].isSending = !calls.isEmpty || !fetched.isEmpty
        return state.lanes[shard].isSending ? (calls, fetched) : nil
    }

    /// Sends a batch, and returns an outcome for each call. If one call may have failed the batch, each call is sent alone.
    private func send(_ calls: [Routed], forgetting tickets: [Int64], to shard: Int) async -> [ReplyOutcome] {
        do {
            var list = CallList()
            for routed in calls { list.append(routed.call, baggage: routed.baggage) }
            if !tickets.isEmpty { list.append(try ShardMethod.forget.call(tickets)) }
            let deadline = calls.lazy.map(\.deadline).max() ?? Self.backgroundTimeout.deadline
            var outcomes = try await links.run(list, at: shard, by: deadline)
            noteAnswer(of: shard)
            if !tickets.isEmpty { outcomes.removeLast() }
            for index in outcomes.indices where outcomes[index].error != nil {
                outcomes[index] = outcomes[index].portable(in: links.referenceScope)
            }
            return outcomes
        } catch let error as LockstepError
            where calls.count > 1 && (error.mayConcernOneCall || error.code == .messageTooLarge)
        {
            var outcomes: [ReplyOutcome] = []
            for routed in calls {
                outcomes += await send([routed], forgetting: outcomes.isEmpty ? tickets : [], to: shard)
            }
            return outcomes
        } catch {
            return calls.map {
                ReplyOutcome(error: Self.error(after: error, on: CallID.Route(shard: shard, slot: $0.slot)))
            }
        }
    }

    /// Returns the error for a call whose message has failed.
    private static func error(after failure: any Error, on route: CallID.Route) -> any Error {
        guard let failure = failure as? LockstepError, failure.code != .methodThrew else { return failure }
        var error = LockstepError(failure.code, failure.message, cause: failure.cause)
        error.followsAnEffect = failure.followsAnEffect
        guard error.code == .notReplica else {
            // The identity of the message alone says nothing about a call, which the shard may have redirected.
            return error.naming(failure.callID.map { CallID($0.origin, route: route) })
        }
        // A client has tried the other members too, so the refusal of the last one would mislead.
        return LockstepError(
            .notExecuted,
            "No replica of shard \(route.shard) took the call before its deadline. `lockstep status` shows why.",
            cause: error)
    }

    /// Answers, postpones or redirects each call of the batch that a shard has answered.
    private func note(_ outcomes: [ReplyOutcome], from shard: Int) {
        let (finished, startsPolling) = change { state in
            var finished = [(routed: Routed, outcome: ReplyOutcome)]()
            var moved = [Routed]()
            finished.reserveCapacity(outcomes.count)
            state.lanes[shard].window.note(outcomes)
            for (routed, outcome) in zip(exchange(&state.lanes[shard].sent, with: []), outcomes) {
                switch outcome.error.flatMap({ $0 as? Redirection }) {
                case .postponed(let ticket):
                    state.lanes[shard].postponed[ticket] = routed
                    if routed.isAwaited { routed.yieldsAt = Self.gateTime.deadline }
                case .moved(let owner) where (0..<ShardMap.shardsMax).contains(owner):
                    state.owners[routed.slot] = Int16(owner)
                    routed.hops += 1
                    moved.append(routed)
                default: finished.append((routed, outcome))
                }
            }
            // The later calls for the slots that have moved follow, before any gate lets more calls pass.
            if !moved.isEmpty {
                for routed in moved + exchange(&state.lanes[shard].waiting, with: []) { enqueue(routed, &state) }
            }
            for (routed, _) in finished { finish(routed, &state) }
            let needsPolling = !state.lanes[shard].postponed.isEmpty && !state.lanes[shard].isPolling
            if needsPolling { state.lanes[shard].isPolling = true }
            return (finished, needsPolling)
        }
        for (routed, outcome) in finished { routed.reply.answer(with: outcome) }
        if startsPolling { Task.detached { await self.pollAll(at: shard) } }
    }

    // MARK: - Postponed calls

    /// Asks a shard for the outcomes of tickets, sooner after an answer that had some, until none is left.
    private func pollAll(at shard: Int) async {
        var start = now()
        while let tickets = change({ takeTickets(of: shard, &$0) }) {
            let outcomes: [(Int64, ReplyOutcome)]
            do {
                outcomes = try await fetch(tickets, from: shard)
            } catch let error as LockstepError where !error.isTransient && error.code != .groupNotHosted {
                outcomes = tickets.map { ($0, ReplyOutcome(error: LockstepError.unknown(after: error))) }
            } catch {
                // The shard keeps the outcomes, and the callers have deadlines.
                outcomes = []
            }
            let finished = change { state in
                outcomes.compactMap { ticket, outcome -> (PendingReply, ReplyOutcome)? in
                    guard let routed = state.lanes[shard].postponed.removeValue(forKey: ticket) else { return nil }
                    state.lanes[shard].fetched.append(ticket)
                    finish(routed, &state)
                    return (routed.reply, outcome)
                }
            }
            for (reply, outcome) in finished { reply.answer(with: outcome) }
            if !finished.isEmpty { start = now() }
            // The pause throws only if the task is cancelled.
            guard (try? await pause(since: start)) != nil else { return }
        }
        guard state.withLock({ !exchange(&$0.lanes[shard].willForget, with: true) }) else { return }
        await sleepUnlessCancelled(for: Self.forgetDelay)
        change { state in
            state.lanes[shard].willForget = false
            if !state.lanes[shard].fetched.isEmpty { wake(shard, &state) }
        }
    }

    /// Returns the outcomes that some tickets have. A result that is too large fails only its own call.
    private func fetch(_ tickets: [Int64], from shard: Int) async throws -> [(Int64, ReplyOutcome)] {
        do {
            return try await links.outcomes(of: tickets, at: shard).map {
                ($0.ticket, ReplyOutcome($0.outcome, in: links.referenceScope))
            }
        } catch let error as LockstepError where error.code == .resultTooLarge {
            guard tickets.count > 1 else { return tickets.map { ($0, ReplyOutcome(error: error)) } }
            let half = tickets.count / 2
            return try await fetch(Array(tickets[..<half]), from: shard) + fetch(Array(tickets[half...]), from: shard)
        }
    }

    /// Returns the oldest tickets whose callers still wait; nil if the polling task may end.
    private func takeTickets(of shard: Int, _ state: inout State) -> [Int64]? {
        let abandoned = state.lanes[shard].postponed.compactMap { $1.reply.isAnswered ? $0 : nil }
        for ticket in abandoned.sorted() {
            if let routed = state.lanes[shard].postponed.removeValue(forKey: ticket) { finish(routed, &state) }
        }
        let tickets = state.lanes[shard].postponed.keys.sorted()
        let present = now()
        for ticket in tickets {
            if let routed = state.lanes[shard].postponed[ticket], routed.yieldsAt <= present {
                leaveGates(routed, &state)
            }
        }
        // A busy lane takes the fetched tickets along with its next calls.
        if state.lanes[shard].fetched.count > Self.fetchedTicketsMax { wake(shard, &state) }
        state.lanes[shard].isPolling = !tickets.isEmpty
        return tickets.isEmpty ? nil : Array(tickets.prefix(Self.ticketsPerPollMax))
    }

    // MARK: - Deadlines

    private static let unsent = LockstepError(
        .notExecuted,
        "The call was not sent, because earlier calls for its shard or its keys had no answer before its deadline. `lockstep status` shows whether a shard is suspended."
    )

    private static let unanswered = LockstepError(
        .outcomeUnknown,
        "The call was sent, and had no outcome before its deadline. It may still run. `lockstep status` shows whether a shard is suspended."
    )

    private func setAlarm(by deadline: Int64, _ state: inout State) {
        // While a call has no outcome, a task of some lane retains the router.
        state.alarm.set(by: deadline, { [weak self] in self?.expire() })
    }

    /// Forgets the dropped calls that wait for the earlier calls of one slot, so that they do not hold up the calls for their other slots.
    private func removeDropped(_ state: inout State) {
        func isAbandoned(_ routed: Routed) -> Bool { routed.isDropped && routed.closedGates > 0 }
        let slots = state.gates.keys.sorted()
        for slot in slots {
            guard var gate = state.gates.removeValue(forKey: slot) else { continue }
            if gate.calls.first.map(isAbandoned) == true { gate.isOpen = false }
            for routed in gate.calls where isAbandoned(routed) && routed.slot == slot { uncount(routed, &state) }
            gate.calls.removeAll(where: isAbandoned)
            state.gates[slot] = gate
        }
        for slot in slots { advanceGate(of: slot, &state) }
        releaseHeld(&state)
    }

    /// Fails the calls whose deadlines have passed, and sets the alarm for the next deadline.
    private func expire() {
        let present = now()
        let late = change { state in
            var late = [(PendingReply, any Error)]()
            var next = Int64.max
            func visit(_ routed: Routed, isSent: Bool, grace: Int64 = 0, as id: CallID? = nil) {
                guard !routed.reply.isAnswered, !routed.isDropped else { return }
                let deadline = routed.deadline.deadline(after: grace)
                guard deadline <= present else { return next = min(next, deadline) }
                routed.isDropped = !isSent
                late.append((routed.reply, isSent ? Self.unanswered.naming(id) : Self.unsent))
            }
            for (shard, lane) in state.lanes.enumerated() {
                for routed in lane.sent { visit(routed, isSent: true, grace: Self.sentCallGrace) }
                for (ticket, routed) in lane.postponed.sorted(by: { $0.key < $1.key }) {
                    let route = CallID.Route(shard: shard, slot: routed.slot)
                    visit(routed, isSent: true, as: CallID(.ticket(ticket), route: route))
                }
                for routed in lane.waiting + lane.refused { visit(routed, isSent: false) }
            }
            for routed in state.held { visit(routed, isSent: false) }
            for (_, gate) in state.gates.sorted(by: { $0.key < $1.key }) {
                for routed in gate.calls where routed.slots.isEmpty || routed.closedGates > 0 {
                    visit(routed, isSent: false)
                }
            }
            removeDropped(&state)
            state.alarm.clear()
            if next < .max { setAlarm(by: max(next, present + Self.alarmSpacing), &state) }
            state.room.take()?.succeed(())
            return late
        }
        for (reply, error) in late { reply.fail(error) }
    }
}
