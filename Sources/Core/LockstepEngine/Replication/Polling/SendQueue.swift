import DequeModule
import LockstepFabric
import LockstepProtocol
import Synchronization

/// Takes a group's messages from any task into this node's ring.
///
/// A task claims space, writes into it without suspending, and commits. The poller gives rounds in the order of the
/// commits. When the ring is full, or not open yet, tasks wait in the order in which they came; none of them spins.
@usableFromInline
package final class SendQueue: Sendable {
    /// The size of the longest message in one piece, in bytes.
    let payloadMax: Int
    /// The size of the parts in which a longer message takes the ring, in bytes.
    let partBytes: Int
    /// Nil if longer messages are refused.
    let parts: PartBudget?
    /// Nil if longer messages travel only in parts.
    package let bulk: BulkStore?
    /// Longer messages are written without the lock.
    private static let writtenUnderLockMax = 1024
    /// The calls of this node that all members answer.
    let questions = Questions()
    /// The callers that the poller has taken from here.
    let callers = WaitingCallers()
    /// The tasks of this node that wait for a state of the replica, and the changes that the replica publishes.
    package let waiters = StateWaiters()
    package let changes: ChangeFeed
    /// The answers that wait for the comparison with other builds.
    let hidden = HiddenAnswers()
    package let throttle = Throttle()
    /// True while this node's calls should go to other members, because it has no replica with the state or is about to give it up.
    let isForwarding = Atomic<Bool>(false)
    /// True while other members have the state, and this node has yet to get it or to catch up with them.
    package let isServedElsewhere = Atomic<Bool>(false)
    /// Stamps the updates of a durable group; nil for a group in memory.
    let clock: HybridClock?
    /// False if leased queries run as ordered reads.
    private let trustsLease: Bool
    package let group: GroupID
    let groupIndex: Int
    package let poller: Poller
    /// The queue of this node's catalogue; nil in that queue itself.
    private let catalogue: SendQueue?
    /// Keeps the memory mapped for the tasks that write into it.
    let region: SharedMemoryRegion
    package let state: Mutex<State>
    /// True if the poller has been told that there is work to take. It changes under the lock.
    private let isPollerTold = Atomic<Bool>(false)

    /// The sender of a message. At its deadline it stops waiting, for room as for the outcome.
    package struct Caller {
        fileprivate enum Interest { case none, later, now }

        fileprivate let interest: Interest
        let deadline: Int64
        var interceptor: (any ReplyInterceptor)?

        /// A sender that waits for no outcome, and for room as long as that takes.
        static var none: Caller { posting(deadline: .max) }

        /// A task that waits for no outcome.
        static func posting(deadline: Int64) -> Caller { Caller(interest: .none, deadline: deadline) }

        /// A task that may do other things before it waits.
        package static func pipelining(deadline: Int64) -> Caller { Caller(interest: .later, deadline: deadline) }

        /// A task that waits for the outcome at once. It turns the poller's loop itself if it can.
        static func awaiting(deadline: Int64) -> Caller { Caller(interest: .now, deadline: deadline) }
    }

    package struct State: ~Copyable {
        private let inPlace = InPlace()
        /// The open ring. Nil until every member hosts the group, between two views, while a task still writes a
        /// message of two views ago into the same memory, and after a failure.
        package var ring: Ring?
        /// The messages that earlier views did not deliver; they are sent before all others.
        var carryover = Carryover()
        package var stale = StaleSpace()
        /// Becomes `ring` when nothing of an earlier view is written there any more.
        var unopened: Ring?
        package var waiting: Deque<Waiter> = []
        var waitersEver: UInt64 = 0
        package var queries: [OutgoingQuery] = []
        /// The queries that take no position.
        package var unordered: [OutgoingQuery] = []
        /// Answered replies, oldest first. Each is used again if its task has let go of it.
        var spare: Deque<PendingReply> = []
        package var failure: LockstepError?
        /// The error for calls while this node has no replica in the present view.
        var refusal: LockstepError?
        /// True if the refusal lasts only until this node's outvoted replica is refilled.
        var awaitsRefill = false
        /// Takes a query to another member; nil if the group can be called only with a replica.
        var askElsewhere: (@Sendable (OutgoingQuery) -> Void)?
        /// The last move of the replica for which this node has waited for its calls.
        var drainedMove: UInt64?
        var unavailableMethods = UnavailableMethods()
        /// A lower bound of the callers' deadlines.
        var earliestDeadline = Int64.max
        /// The replicas of the present view.
        package var replicas: [ClusterView.Member] = []
        /// The other replicas; nil if large updates travel in parts in the present view.
        var bulkReceivers: [ClusterView.Member]?
        var view: UInt64 = 0
        var isCanary = false
        package var sampler = LatencySampler()

        var isAwaited: Bool { !waiting.isEmpty || !queries.isEmpty || !unordered.isEmpty || !carryover.isEmpty }

        /// Takes the replies of the tasks that wait for room, and of the queries that the poller has not taken.
        mutating func takeUnsent() -> [PendingReply] {
            defer {
                waiting = []
                queries = []
                unordered = []
            }
            return waiting.map(\.reply) + (queries + unordered).map(\.reply)
        }

        /// Records a caller's deadline.
        mutating func note(deadline: Int64) { earliestDeadline = min(earliestDeadline, deadline) }

        /// Returns the reply that a caller waits for, and notes its deadline.
        @inline(__always)
        mutating func reply(for caller: Caller) -> PendingReply? {
            guard caller.interest != .none else { return nil }
            note(deadline: caller.deadline)
            // The newest spare reply is in the cache. A task that pipelines still holds it, and has let go of the
            // oldest.
            let reply = PendingReply.reusing(caller.interest == .now ? spare.popLast() : takeOldestSpare())
            reply.deadline = caller.deadline
            if let interceptor = caller.interceptor {
                reply.intercept(with: interceptor, isAwaited: caller.interest == .now)
            }
            sampler.offer(reply)
            return reply
        }

        /// Leaves a reply that its task still holds, while there is room. A pipeline would otherwise discard each reply just too early.
        @inline(__always)
        private mutating func takeOldestSpare() -> PendingReply? {
            let isFull = spare.count >= WaitingCallers.spareMax
            guard var oldest = spare.popFirst() else { return nil }
            if isKnownUniquelyReferenced(&oldest) || isFull { return oldest }
            spare.prepend(oldest)
            return nil
        }

        /// The callers of committed messages that the poller has not taken.
        var untaken: [InFlight] { (ring?.callers.map(\.waiting) ?? []) + carryover.callers }
    }

    package struct Ring {
        package let range: Range<Int>
        let view: UInt64
        let rank: Int
        let sender: UInt64
        package var claims: RingClaims
        /// The callers of the commits in `claims`, which the poller takes with them. An array, since appending to a
        /// `Deque` counts references twice more, before the message is pushed.
        var callers: [WaitingCallers.Entry] = []
        /// The number of committed messages that the IDs of calls leave out: see ``MessagePart/isExtra``.
        var extraParts: UInt64 = 0

        init(range: Range<Int>, in view: ClusterView) {
            self.range = range
            rank = view.rank
            sender = view.me.incarnation
            self.view = view.number
            claims = RingClaims(ringSize: range.count)
        }

        @inline(__always)
        mutating func claim(_ byteCount: Int, upTo count: Int, in region: SharedMemoryRegion) -> RingSpace? {
            claims.claim(payloadSize: byteCount, upTo: count).map { RingSpace($0, in: range, of: view, region.region) }
        }

        /// Commits the messages of a claim as the next in order; `reply` waits for the last of them.
        @inline(__always)
        mutating func commit(_ claim: Claim, _ reply: consuming PendingReply?) {
            let last = claims.commit(claim) + UInt64(claim.count - 1)
            if let reply = consume reply { add(.reply(reply), of: last) }
        }

        /// Hands the commits and their callers to the poller.
        mutating func take(into commits: inout [Commit], _ record: WaitingCallers) {
            claims.take(into: &commits)
            record.add(&callers)
        }

        /// Adds the callers of message `number`, which is the next in order.
        @inline(__always)
        mutating func add(_ waiting: consuming InFlight, of number: UInt64) {
            if case .reply(let reply) = waiting {
                reply.id = MessageID(view: view, rank: rank, sender: sender, number: number &- extraParts)
            }
            callers.append((number, consume waiting))
        }
    }

    /// A task for which there was no room.
    package struct Waiter {
        let byteCount: Int
        let count: Int
        let reply: PendingReply
        let deadline: Int64
        let number: UInt64
    }

    package init(
        group: GroupID, groupIndex: Int, ringSize: Int, poller: Poller, region: SharedMemoryRegion,
        catalogue: SendQueue? = nil, changesKept: Int = 0, clock: HybridClock? = nil,
        parts: PartBudget? = nil, bulk: BulkStore? = nil, trustsLease: Bool = true
    ) {
        self.trustsLease = trustsLease
        self.parts = parts
        self.bulk = bulk
        changes = ChangeFeed(kept: changesKept)
        self.catalogue = catalogue
        self.clock = clock
        self.group = group
        self.groupIndex = groupIndex
        self.poller = poller
        self.region = region
        // A message of the catalogue has the whole schema of an actor.
        let limit = group == CatalogueGroup.group ? Record.claimMax : Record.payloadMax
        payloadMax = ringSize > 0 ? limit(ringSize) : 0
        partBytes = Record.partMax(ring: ringSize)
        state = Mutex(State())
    }

    /// True if this member sends in the group.
    var sends: Bool { payloadMax > 0 }

    private func reasonToRefuse(_ state: borrowing State) -> LockstepError? {
        if let reason = state.failure ?? state.refusal { return reason }
        guard !sends else { return nil }
        return LockstepError(
            .notSender,
            """
            This member does not send in "\(group)". Host the group with `options.sends` set to true, or call it on \
            another member.
            """
        )
    }

    // MARK: - From any thread

    /// Sends a message if the ring has room for it now. Returns the reply that the caller waits for, or nil if there was no room.
    /// There is never room for all parts of a long message.
    ///
    /// - Throws: The reason why the message cannot be sent, such as a method that some member lacks.
    package func trySend(_ message: CallArguments, for caller: Caller) throws(LockstepError) -> PendingReply? {
        guard message.byteCount <= min(Self.writtenUnderLockMax, payloadMax) else {
            guard !needsParts(message), let space = try claimNow(message.byteCount, upTo: 1) else { return nil }
            return try commit(message, into: space, for: caller)
        }
        var isFirst: Bool?
        let reply = try state.withLock { state throws(LockstepError) -> PendingReply? in
            guard try canClaim(state), let ring = state.ring?.range else { return nil }
            if !state.unavailableMethods.isEmpty { try message.withBytes(state.unavailableMethods.check) }
            guard let claim = state.ring?.claims.claim(payloadSize: message.byteCount) else { return nil }
            message.withBytes { region.region.bytes(claim.payload(0, in: ring)).copyMemory(from: $0) }
            clock?.stamp(region.region.bytes(claim.payload(0, in: ring)))
            let reply = state.reply(for: caller)
            state.ring?.commit(claim, reply)
            isFirst = noteCommit()
            return reply
        }
        guard let isFirst else { return nil }
        return handOver(consume reply, for: caller, isFirst: isFirst) ?? .unawaited
    }

    /// Sends a message as soon as the ring has room for it, and returns the reply that the caller waits for.
    @discardableResult
    package nonisolated(nonsending) func send(_ message: CallArguments, for caller: Caller) async throws -> PendingReply
    {
        if let reply = try trySend(message, for: caller) { return reply }
        if let parts, needsParts(message) {
            if let reply = try await sendInBulk(message, for: caller) { return reply }
            return try await sendInParts(message, for: caller, within: parts)
        }
        return try await send(message, for: caller, withRoomBy: caller.deadline)
    }

    /// Sends a message that needs no parts, if the ring has room for it before a deadline.
    nonisolated(nonsending) func send(_ message: CallArguments, for caller: Caller, withRoomBy deadline: Int64)
        async throws -> PendingReply
    {
        let space = try await waitForSpace(message.byteCount, upTo: 1, deadline: deadline)
        return try commit(message, into: space, for: caller)
    }

    private func needsParts(_ message: CallArguments) -> Bool {
        message.byteCount > payloadMax && sends && parts != nil
    }

    /// Sends a message and returns its outcome.
    package nonisolated(nonsending) func call<Value: Sendable>(
        _ message: CallArguments, deadline: Int64, returning type: Value.Type = Value.self
    ) async throws -> Value {
        try await outcome(of: send(message, for: .pipelining(deadline: deadline)))
    }

    private func commit(_ message: CallArguments, into space: RingSpace, for caller: Caller) throws(LockstepError)
        -> PendingReply
    {
        do {
            try message.withBytes(unavailableMethods.check)
        } catch {
            withdraw(space, from: 0)
            throw error
        }
        message.withBytes { space.bytes(0).copyMemory(from: $0) }
        clock?.stamp(space.bytes(0))
        return try commit(space, for: caller) ?? .unawaited
    }

    /// Makes written messages the next in this node's order, and returns the reply to the last of them.
    @discardableResult @inline(__always)
    func commit(_ space: RingSpace, for caller: Caller = .none) throws(LockstepError) -> PendingReply? {
        let (reply, isFirst) = try state.withLock { state throws(LockstepError) in
            let reply = state.reply(for: caller)
            if state.ring?.view == space.view {
                state.ring?.commit(space.claim, reply)
            } else if let reason = state.failure ?? state.refusal {
                throw reason
            } else {
                carry(space, space.count, reply, &state)
            }
            return (reply, noteCommit())
        }
        return handOver(reply, for: caller, isFirst: isFirst)
    }

    /// Commits a message that must not be carried over as it is. Returns nil, and does nothing, if its view has ended.
    func commitInItsView(_ space: RingSpace, for caller: Caller) -> PendingReply? {
        let committed = state.withLock { state -> (reply: PendingReply?, isFirst: Bool)? in
            guard state.ring?.view == space.view else { return nil }
            let reply = state.reply(for: caller)
            state.ring?.commit(space.claim, reply)
            return (reply, noteCommit())
        }
        return committed.map { handOver($0.reply, for: caller, isFirst: $0.isFirst) ?? .unawaited }
    }

    /// Notes a commit under the lock; true if it is the first since the poller has looked.
    @inline(__always)
    private func noteCommit() -> Bool {
        defer { isPollerTold.store(true, ordering: .relaxed) }
        return !isPollerTold.load(ordering: .relaxed)
    }

    /// Brings a commit to the poller's loop: a caller that waits turns the loop itself if it can.
    ///
    /// The reply is passed through, because unwrapping a borrowed one counts references.
    @inline(__always)
    private func handOver(_ reply: consuming PendingReply?, for caller: Caller, isFirst: Bool) -> PendingReply? {
        guard let reply = consume reply else {
            if isFirst { poller.mark(groupIndex) }
            return nil
        }
        let hasTurned = caller.interest == .now && poller.turn(groupIndex, until: reply)
        if isFirst, !hasTurned { poller.mark(groupIndex) }
        return reply
    }

    var unavailableMethods: UnavailableMethods { state.withLock { $0.unavailableMethods } }

    /// The replicas of the present view, nil before there are any.
    func present() throws(LockstepError) -> (view: UInt64, replicas: [ClusterView.Member])? {
        try state.withLock { state throws(LockstepError) in
            if let reason = state.failure ?? state.refusal { throw reason }
            return state.replicas.isEmpty ? nil : (state.view, state.replicas)
        }
    }

    /// The reason why this queue refuses calls; nil if there is none.
    package var refusal: LockstepError? { state.withLock { $0.failure ?? $0.refusal } }

    /// The error for this node's readers of changes on a spare. The readers of an outvoted replica wait for its refill instead.
    var refusalOfReaders: LockstepError? {
        state.withLock { $0.refusal?.code == .notReplica && !$0.awaitsRefill ? $0.refusal : nil }
    }

    /// True if this node's own replica answers leased queries.
    var answersByLease: Bool {
        trustsLease && !isForwarding.load(ordering: .relaxed)
            && state.withLock { $0.failure == nil && $0.refusal == nil }
    }

    /// Submits a query with its consistency, for a task that awaits the answer at once.
    func ask(_ query: OutgoingQuery) {
        var query = query
        if !trustsLease, query.way == .leased { query.way = .ordered }
        if isForwarding.load(ordering: .relaxed), divert(query) { return }
        let failure: LockstepError? = state.withLock { state in
            if let reason = state.failure ?? state.refusal { return reason }
            let count = state.queries.count + state.unordered.count
            if let full = CallLimit.refusal(at: count, waitingFor: "the replica of \"\(group)\"") { return full }
            if query.way != .ordered { state.unordered.append(query) } else if sends { state.queries.append(query) }
            state.note(deadline: query.deadline)
            return nil
        }
        if let failure { return refuse(query, because: failure) }
        guard query.way != .ordered || sends else { return askThroughCatalogue(query) }
        noteNews()
        // A replica asks again from inside a turn, where it must not begin another.
        if poller.isOnThread || !poller.turn(groupIndex, until: query.reply) { poller.mark(groupIndex) }
    }

    /// Sends an ordered read through the catalogue, where every member sends, for a member that does not send in the
    /// group. When the read is delivered, all members have received it, so no view had begun without this member when
    /// it was sent. Every update acknowledged in the present view until then has been received here.
    private func askThroughCatalogue(_ query: OutgoingQuery) {
        guard let catalogue else { preconditionFailure("every member sends in the catalogue") }
        Task(executorPreference: PollerTasks(poller)) { [self] in
            do {
                try await catalogue.call(CallArguments(message: []), deadline: query.deadline, returning: Void.self)
            } catch {
                return query.reply.fail(error)
            }
            var query = query
            query.way = .readIndex
            ask(query)
        }
    }

    /// Claims as many of `count` messages as there is room for, at least one; nil if there is no room now, or if others
    /// wait for it. The caller then uses ``waitForSpace(_:upTo:deadline:)``.
    func claimNow(_ byteCount: Int, upTo count: Int) throws(LockstepError) -> RingSpace? {
        precondition(byteCount >= 0, "a message must have 0 bytes or more")
        try checkSize(byteCount)
        return try state.withLock { state throws(LockstepError) in try claim(byteCount, upTo: count, &state) }
    }

    /// Throws if a message is too long for the ring. A member that does not send gets `notSender` later, when it
    /// claims.
    @inline(__always)
    private func checkSize(_ byteCount: Int) throws(LockstepError) {
        guard byteCount <= payloadMax || !sends else { throw tooLarge(byteCount) }
    }

    @inline(never)
    private func tooLarge(_ byteCount: Int) -> LockstepError {
        LockstepError(
            .messageTooLarge,
            "The message takes \(byteCount) bytes; the limit for \"\(group)\" is \(payloadMax). Raise `ringBytes`, or split it."
        )
    }

    private func claim(_ byteCount: Int, upTo count: Int, _ state: inout State) throws(LockstepError) -> RingSpace? {
        guard try canClaim(state) else { return nil }
        return state.ring?.claim(byteCount, upTo: count, in: region)
    }

    /// Returns true if the ring is open, and no task or carried-over message waits for room in it.
    private func canClaim(_ state: borrowing State) throws(LockstepError) -> Bool {
        guard state.ring != nil else {
            if let reason = reasonToRefuse(state) { throw reason }
            return false
        }
        return state.waiting.isEmpty && state.carryover.isEmpty
    }

    /// Claims space when there is room, after all tasks that are already waiting.
    nonisolated(nonsending) func waitForSpace(_ byteCount: Int, upTo count: Int, deadline: Int64) async throws
        -> RingSpace
    {
        let number = state.withLock { state in
            state.waitersEver += 1
            return state.waitersEver
        }
        return try await withTaskCancellationHandler {
            // A cancelled task must still take space that it has been given, or that claim would never end.
            let reply = PendingReply(onCancel: .waitsOn)
            let waiter = Waiter(byteCount: byteCount, count: count, reply: reply, deadline: deadline, number: number)
            let refusal: (any Error)? = state.withLock { state in
                // The runtime's own messages have no deadline, and must not be dropped.
                if deadline != .max,
                    let full = CallLimit.refusal(
                        at: state.waiting.count, waitingFor: "room in the ring of \"\(group)\"")
                {
                    return full
                }
                // A cancellation after this finds the waiter.
                let refusal = Task.isCancelled ? CancellationError() : reasonToRefuse(state) as (any Error)?
                if refusal == nil {
                    state.waiting.append(waiter)
                    state.note(deadline: deadline)
                }
                return refusal
            }
            if let refusal { throw refusal }
            mark()
            return try await reply.value()
        } onCancel: {
            withdraw(number)
        }
    }

    /// Ends the wait of a task that was cancelled; if it has space already, it goes on.
    private func withdraw(_ number: UInt64) {
        let waiter = state.withLock { state -> Waiter? in
            let index = state.waiting.firstIndex { $0.number == number }
            return index.map { state.waiting.remove(at: $0) }
        }
        guard let waiter else { return }
        waiter.reply.fail(CancellationError())
        // The next waiter may need less room.
        mark()
    }

    /// Tells the poller that there is work to take.
    package func mark() {
        noteNews()
        poller.mark(groupIndex)
    }

    private func noteNews() { state.withLock { _ in isPollerTold.store(true, ordering: .relaxed) } }

    /// Waits for the outcome of a sent call. On the poller's thread the task turns the group first: see
    /// ``PollerLoop/turn(_:until:)``.
    @inline(__always)
    package nonisolated(nonsending) func outcome<Value: Sendable>(
        of reply: PendingReply, as type: Value.Type = Value.self
    ) async throws -> Value {
        turnIfOnPoller(until: reply)
        return try await reply.value()
    }

    @inline(__always)
    func turnIfOnPoller(until reply: PendingReply) {
        if !reply.isAnswered, poller.isOnThread { _ = poller.turn(groupIndex, until: reply) }
    }

    /// Withdraws a claim's messages from `index` on; the earlier messages are sent.
    func withdraw(_ space: RingSpace, from index: Int) {
        let (written, rest) = space.claim.split(at: index)
        state.withLock { state in
            guard state.ring?.view == space.view else { return carry(space, index, nil, &state) }
            if written.count > 0 { state.ring?.commit(written, nil) }
            state.ring?.claims.abandon(rest)
        }
        mark()
    }

    // MARK: - On the poller

    /// True if there may be work to take.
    var hasNews: Bool { isPollerTold.load(ordering: .relaxed) }

    /// Takes the commits alone, so that they are pushed before any other work. An exchange must follow before they are delivered.
    func take(_ commits: inout [Commit]) { state.withLock { $0.ring?.claims.take(into: &commits) } }

    /// Applies the ring's progress, serves waiting tasks and takes the commits; returns true if a caller still waits.
    func exchange(
        _ progress: RingProgress, received: UInt64, commits: inout [Commit], own: inout OwnMessages
    ) -> Bool {
        var served: [(PendingReply, RingSpace)] = []
        let isAwaited = forgetAnswered { state in
            isPollerTold.store(false, ordering: .relaxed)
            state.ring?.claims.settle(progress)
            if state.isAwaited { serve(&state, &served) }
            if !state.unordered.isEmpty { takeUnordered(&state, received, &own) }
            state.ring?.take(into: &commits, callers)
            return state.isAwaited
        }
        for (reply, space) in served { reply.succeed(space) }
        return isAwaited
    }

    /// Takes the queries that need no message, where nothing else may be taken; true if a caller waits for any other
    /// work.
    func takeUnordered(received: UInt64, own: inout OwnMessages) -> Bool {
        forgetAnswered { state in
            takeUnordered(&state, received, &own)
            return look(state)
        }
    }

    private func takeUnordered(_ state: inout State, _ received: UInt64, _ own: inout OwnMessages) {
        own.unordered.add(state.unordered, received: received)
        callers.add(state.unordered)
        state.unordered = []
    }

    /// True if a caller that the poller has taken still waits.
    var hasTakenCallers: Bool {
        if callers.undeliveredCount > 0 { return true }
        // The usual single caller is left for the next exchange, which takes the lock in any case.
        if callers.isSpent { return false }
        forgetAnswered { _ in }
        return callers.count > 0
    }

    /// Forgets the answered callers, and runs `body` under the same lock.
    @inline(__always)
    private func forgetAnswered<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        defer { callers.releaseForgotten() }
        return state.withLock { state in
            callers.forgetAnswered(spare: &state.spare)
            return body(&state)
        }
    }

    /// Takes the callers of the messages that were sent and are not delivered.
    func takeUndelivered() -> Deque<WaitingCallers.Entry> { state.withLock { _ in callers.takeUndelivered() } }

    /// Returns true if a caller waits, and takes nothing. The next caller notifies the poller again, which has to know all
    /// deadlines.
    func look() -> Bool { state.withLock { look($0) } }

    private func look(_ state: borrowing State) -> Bool {
        isPollerTold.store(false, ordering: .relaxed)
        return state.isAwaited || state.ring?.callers.isEmpty == false
    }

    /// Runs `body` with the claims of the open ring, so that a late header can claim space.
    func withClaims(_ body: (inout RingClaims) -> Void) {
        state.withLock { state in
            guard var ring = state.ring else { return }
            body(&ring.claims)
            state.ring = ring
        }
    }

    private func serve(_ state: inout State, _ served: inout [(PendingReply, RingSpace)]) {
        guard var ring = state.ring else { return }
        state.ring = nil
        defer { state.ring = ring }
        resend(&state.carryover, &ring)
        guard state.carryover.isEmpty else { return }
        while let first = state.waiting.first {
            guard let space = ring.claim(first.byteCount, upTo: first.count, in: region) else { return }
            served.append((first.reply, space))
            state.waiting.removeFirst()
        }
        guard !state.queries.isEmpty, let claim = ring.claims.claim(payloadSize: 0) else { return }
        ring.add(.queries(state.queries), of: ring.claims.commit(claim))
        state.queries.removeAll()
    }

    // MARK: - Deadlines and the end, from any thread

    /// A lower bound of the callers' deadlines.
    var earliestDeadline: Int64 { state.withLock { $0.earliestDeadline } }

    /// Fails the callers whose deadline has passed; callers that wait for room fail with `noRoom`. Committed messages
    /// stay in the order.
    ///
    /// - Parameter progress: A sentence that is added to each error.
    package func expire(at now: Int64, _ noRoom: LockstepError, while progress: String? = nil) {
        var late: [(reply: PendingReply, error: LockstepError)] = []
        let hasFewerWaiters = state.withLock { state in
            var earliest = Int64.max
            func visit(_ reply: PendingReply, _ deadline: Int64, _ error: LockstepError) {
                if deadline <= now { late.append((reply, error)) } else { earliest = min(earliest, deadline) }
            }
            for waiting in callers.all + state.untaken + [.queries(state.queries + state.unordered)] {
                waiting.forEachCaller(visit)
            }
            for waiter in state.waiting { visit(waiter.reply, waiter.deadline, noRoom) }
            let count = state.waiting.count
            state.waiting.removeAll { $0.deadline <= now }
            state.queries.removeAll { $0.deadline <= now }
            state.unordered.removeAll { $0.deadline <= now }
            state.earliestDeadline = earliest
            return state.waiting.count < count
        }
        for (reply, error) in late {
            reply.fail(progress.map { LockstepError(error.code, "\(error.message) \($0)") } ?? error)
        }
        // The next waiter may need less room.
        if hasFewerWaiters { mark() }
    }

    /// Fails all callers, because none of their calls will be answered.
    package func abandon(because error: LockstepError) {
        close(because: error)
        for waiting in state.withLock({ _ in callers.all }) { waiting.fail(because: error) }
    }

    /// Fails the callers that the poller has not taken, and all future callers.
    func close(because error: LockstepError) {
        let (unsent, untaken) = state.withLock { state in
            state.failure = state.failure ?? error
            defer {
                state.ring = nil
                state.unopened = nil
                state.carryover = Carryover()
            }
            return (state.takeUnsent(), state.untaken)
        }
        for reply in unsent { reply.fail(error) }
        for waiting in untaken { waiting.fail(because: error) }
        questions.end(because: error)
        waiters.end(because: error)
        hidden.end(because: .unknown(after: error))
        changes.end(because: error)
    }
}
