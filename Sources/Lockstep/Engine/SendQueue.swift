import DequeModule
import LockstepFabric
import LockstepProtocol
import Synchronization

/// The way of a shard's messages from any task into this node's ring.
///
/// A task claims space, writes into it without suspending, and commits. The poller gives rounds in the order of the
/// commits. When the ring is full, or not open yet, tasks wait in the order in which they came; none of them spins.
@usableFromInline
final class SendQueue: Sendable {
    /// The longest message.
    let payloadMax: Int
    /// Longer ones are written without the lock.
    private static let writtenUnderLockMax = 1024
    /// The calls of this node that all members answer.
    let questions = Questions()
    /// Those on this node who wait for a state of the replica, and what that publishes for them.
    let waiters = StateWaiters()
    let changes: ChangeFeed
    private let group: GroupID
    private let shard: Int
    let poller: Poller
    /// Of this node; nil if this is it.
    private let catalogue: SendQueue?
    /// Keeps the memory mapped for those who write into it.
    let region: SharedMemoryRegion
    let state: Mutex<State>
    /// True if the poller has been told that there is something to take. It changes under the lock.
    private let isMarked = Atomic<Bool>(false)

    /// True if some member lacks a method that another has.
    let lacksMethods = Atomic<Bool>(false)

    struct State: ~Copyable {
        private let inPlace = InPlace()
        /// The open ring. Nil until every member hosts the group, between two views, while a task still writes a
        /// message of two views ago into the same memory, and after a failure.
        var ring: Ring?
        /// The messages that earlier views did not deliver; they are sent before all others.
        var carryover = Carryover()
        var stale = StaleSpace()
        /// Becomes `ring` when nothing of an earlier view is written there any more.
        var unopened: Ring?
        var waiting: Deque<Waiter> = []
        var waitersEver: UInt64 = 0
        var queries: [OutgoingQuery] = []
        /// Those that need no message.
        var unmarked: [OutgoingQuery] = []
        /// The queries that need no message, including those that the poller has taken, in case it never answers them.
        var unansweredUnmarked: Deque<OutgoingQuery> = []
        var failure: LockstepError?
        /// The error for calls while this node has no replica in the present view.
        var refusal: LockstepError?
        var missingMethods = MissingMethods()
        /// No caller that has come since the last ``expire(at:_:)`` has an earlier deadline, and none that waits here.
        private(set) var earliestDeadline = Int64.max
        /// Those in the present view.
        var replicas: [View.Member] = []
        var view: UInt64 = 0
        var isCanary = false

        var isAwaited: Bool { !waiting.isEmpty || !queries.isEmpty || !unmarked.isEmpty || !carryover.isEmpty }

        /// Takes the replies of the tasks that wait for room, and of the queries that the poller has not taken.
        mutating func takeUnsent() -> [PendingReply] {
            defer { (waiting, queries, unmarked) = ([], [], []) }
            return waiting.map(\.reply) + (queries + unmarked).map(\.reply)
        }

        /// A caller waits until then.
        mutating func note(deadline: Int64) { earliestDeadline = min(earliestDeadline, deadline) }

        /// Finds the earliest deadline anew, after callers have been answered.
        mutating func findEarliestDeadline() {
            let unsent = [
                ring?.deadline, carryover.deadline, waiting.lazy.map(\.deadline).min(),
                (queries + unmarked).lazy.map(\.deadline).min(),
            ]
            earliestDeadline = unsent.reduce(.max) { min($0, $1 ?? .max) }
        }

        mutating func addUnmarked(_ query: OutgoingQuery) {
            unmarked.append(query)
            while unansweredUnmarked.first?.reply.isAnswered == true { unansweredUnmarked.removeFirst() }
            unansweredUnmarked.append(query)
        }
    }

    struct Ring {
        let range: Range<Int>
        let view: UInt64
        let rank: Int
        var claims: RingClaims
        /// The calls that wait for committed messages, in order. The poller has taken all but the last `untaken`; the
        /// taken ones are kept in case it never answers them.
        private(set) var awaited: Deque<OwnMessages.Awaited> = []
        private var untaken = 0

        init(range: Range<Int>, in view: View) {
            (self.range, self.view, rank) = (range, view.number, view.rank)
            claims = RingClaims(ringSize: range.count)
        }

        mutating func claim(_ byteCount: Int, upTo count: Int, in region: SharedMemoryRegion) -> RingSpace? {
            claims.claim(payloadSize: byteCount, upTo: count).map { RingSpace($0, in: range, of: view, region.region) }
        }

        /// Commits the messages of a claim as the next in order; `reply` waits for the last of them.
        mutating func commit(_ claim: Claim, _ reply: PendingReply?) {
            let last = claims.commit(claim) + UInt64(claim.count - 1)
            if let reply { noteAwaited(last, .reply(reply)) }
        }

        /// Takes everything that was committed, with a message that comes next: what that is known by.
        mutating func take(with claim: Claim, into commits: inout [Commit], own: inout OwnMessages) -> MessageID {
            let number = claims.commit(claim)
            claims.take(into: &commits)
            takeAwaited(into: &own.queue)
            return MessageID(view: view, rank: rank, number: number)
        }

        /// Records the calls that wait for message `number`, which is the next in order.
        mutating func noteAwaited(_ number: UInt64, _ waiting: InFlight) {
            if case .reply(let reply) = waiting { reply.id = MessageID(view: view, rank: rank, number: number) }
            forgetAnswered()
            awaited.append((number, waiting))
            untaken += 1
        }

        /// Records a call that waits for a message that the poller has already taken.
        mutating func keep(_ reply: PendingReply) {
            forgetAnswered()
            awaited.insert((reply.id?.number ?? 0, .reply(reply)), at: awaited.count - untaken)
        }

        private mutating func forgetAnswered() {
            while awaited.count > untaken, awaited[0].waiting.isAnswered { awaited.removeFirst() }
        }

        /// Tells the poller who waits.
        mutating func takeAwaited(into queue: inout Deque<OwnMessages.Awaited>) {
            for place in awaited.count - untaken..<awaited.count { queue.append(awaited[place]) }
            untaken = 0
        }

        /// True if a caller waits for a message that the poller has not taken.
        var hasUntaken: Bool { untaken > 0 }

        /// The earliest deadline of such a caller, nil if there is none.
        var deadline: Int64? {
            untaken > 0
                ? awaited[(awaited.count - untaken)...].lazy.compactMap(\.waiting.deadline).min() : nil
        }

        /// Fails such callers at their deadline. Their messages stay in the order.
        mutating func expire(at now: Int64) {
            for place in awaited.count - untaken..<awaited.count { awaited[place].waiting.expire(at: now) }
        }

        /// Takes the calls that wait for message `number`, which the poller has not taken. Call it in message order.
        mutating func takeAwaited(_ number: UInt64) -> InFlight? {
            let next = awaited.count - untaken
            guard untaken > 0, awaited[next].number == number else { return nil }
            untaken -= 1
            return awaited[next].waiting
        }
    }

    /// A task for which there was no room.
    struct Waiter {
        let byteCount: Int
        let count: Int
        let reply: PendingReply
        let deadline: Int64
        let number: UInt64
    }

    init(
        group: GroupID, shard: Int, ringSize: Int, poller: Poller, region: SharedMemoryRegion,
        catalogue: SendQueue? = nil, changesKept: Int = 0
    ) {
        changes = ChangeFeed(kept: changesKept)
        self.catalogue = catalogue
        self.group = group
        self.shard = shard
        self.poller = poller
        self.region = region
        payloadMax = ringSize > 0 ? Record.payloadMax(ring: ringSize) : 0
        state = Mutex(State())
    }

    /// True if this member sends in the group.
    var sends: Bool { payloadMax > 0 }

    private func reasonToRefuse(_ state: borrowing State) -> LockstepError? {
        if let reason = state.failure ?? state.refusal { return reason }
        guard !sends else { return nil }
        return LockstepError(
            .notSender,
            "This member does not send in \"\(group)\". Host it with `options.sends` true, or call elsewhere."
        )
    }

    // MARK: - From any thread

    /// Sends an encoded update as soon as there is room for it.
    ///
    /// By then it is known which methods some member lacks: `check` may refuse to send.
    nonisolated(nonsending) func send(
        _ call: CallArguments, _ reply: PendingReply?, deadline: Int64,
        unless check: (MissingMethods) throws(LockstepError) -> Void
    ) async throws {
        if try sendNow(call, reply, deadline: deadline, unless: check) { return }
        let space = try await waitForSpace(call.byteCount, upTo: 1, deadline: deadline)
        try write(call, into: space, unless: check)
        try commit(space, waiting: reply)
    }

    /// Sends an encoded update if there is room now; returns false if not.
    func sendNow(
        _ call: CallArguments, _ reply: PendingReply?, deadline: Int64,
        unless check: (MissingMethods) throws(LockstepError) -> Void
    ) throws(LockstepError) -> Bool {
        reply?.deadline = deadline
        guard let space = try claimNow(call.byteCount, upTo: 1) else { return false }
        try write(call, into: space, unless: check)
        try commit(space, waiting: reply)
        return true
    }

    /// Sends an encoded update for a task that is about to wait for the outcome: see ``commitAwaiting(_:deadline:)``.
    /// Returns nil if the task may not turn the poller's loop, or if there is no room now.
    func sendAwaiting(
        _ call: CallArguments, deadline: Int64, unless check: (MissingMethods) throws(LockstepError) -> Void
    ) throws(LockstepError) -> PendingReply? {
        guard poller.asksToTurn(), let space = try claimNow(call.byteCount, upTo: 1) else { return nil }
        try write(call, into: space, unless: check)
        return try commitAwaiting(space, deadline: deadline)
    }

    /// Claims, writes and commits a short call, taking the lock only once. Returns false if there is no room now, and
    /// nil if the call is long or some member lacks methods.
    func sendAtOnce(_ call: UnsafeRawBufferPointer, _ reply: PendingReply) throws(LockstepError) -> Bool? {
        guard call.count <= Self.writtenUnderLockMax else { return nil }
        try checkSize(call.count)
        let attempt = try state.withLock { state throws(LockstepError) -> AttemptAtOnce in
            guard try canClaim(state) else { return .noRoom }
            guard !lacksMethods.load(ordering: .relaxed) else { return .mustCheck }
            guard let claim = state.ring?.claims.claim(payloadSize: call.count), let ring = state.ring?.range else {
                return .noRoom
            }
            region.region.bytes(claim.payload(0, in: ring)).copyMemory(from: call)
            state.ring?.commit(claim, reply)
            state.note(deadline: reply.deadline)
            return .sent(mustMark: noteMarked())
        }
        switch attempt {
        case .sent(let mustMark):
            if mustMark { poller.mark(shard) }
            return true
        case .noRoom: return false
        case .mustCheck: return nil
        }
    }

    private enum AttemptAtOnce {
        case sent(mustMark: Bool)
        case noRoom
        case mustCheck
    }

    /// Under the lock, notes that there is something to take; true if the poller has not been told.
    private func noteMarked() -> Bool {
        defer { isMarked.store(true, ordering: .relaxed) }
        return !isMarked.load(ordering: .relaxed)
    }

    private func write(
        _ call: CallArguments, into space: RingSpace, unless check: (MissingMethods) throws(LockstepError) -> Void
    ) throws(LockstepError) {
        if lacksMethods.load(ordering: .acquiring) {
            do {
                try check(state.withLock { $0.missingMethods })
            } catch {
                withdraw(space, from: 0)
                throw error
            }
        }
        call.withBytes { space.bytes(0).copyMemory(from: $0) }
    }

    /// Throws if a method cannot be called because some member lacks it.
    func checkMissing(_ check: (MissingMethods) throws(LockstepError) -> Void) throws(LockstepError) {
        guard lacksMethods.load(ordering: .acquiring) else { return }
        try check(state.withLock { $0.missingMethods })
    }

    /// The replicas of the present view, nil before there are any.
    func present() throws(LockstepError) -> (view: UInt64, replicas: [View.Member])? {
        try state.withLock { state throws(LockstepError) in
            if let reason = state.failure ?? state.refusal { throw reason }
            return state.replicas.isEmpty ? nil : (state.view, state.replicas)
        }
    }

    /// The reason why this queue refuses calls; nil if there is none.
    var refusal: LockstepError? { state.withLock { $0.failure ?? $0.refusal } }

    /// Sends bytes without waiting for their delivery; returns false if there is no room now.
    func sendNow(_ bytes: [UInt8]) throws(LockstepError) -> Bool {
        guard let space = try claimNow(bytes.count, upTo: 1) else { return false }
        space.bytes(0).copyBytes(from: bytes)
        try commit(space)
        return true
    }

    /// Sends bytes when there is room, however long that takes, without waiting for their delivery.
    nonisolated(nonsending) func sendWhenThereIsRoom(_ bytes: [UInt8]) async throws {
        let space = try await waitForSpace(bytes.count, upTo: 1, deadline: .max - 1)
        space.bytes(0).copyBytes(from: bytes)
        try commit(space)
    }

    /// Asks in the way that the query says, for a task that waits for the answer next.
    func ask(_ query: OutgoingQuery) {
        let failure: LockstepError? = state.withLock { state in
            if let reason = state.failure ?? state.refusal { return reason }
            if query.way != .marked { state.addUnmarked(query) } else if sends { state.queries.append(query) }
            state.note(deadline: query.deadline)
            return nil
        }
        if let failure { return query.reply.fail(failure) }
        guard query.way != .marked || sends else { return askMarkingElsewhere(query) }
        noteNews()
        poller.mark(shard, awaiting: query.reply)
    }

    /// Marks a query in the catalogue, where every member sends, for a member that does not send in the group. When the
    /// mark is delivered, all members have received it, so no view had begun without this member when it was sent.
    /// Every update acknowledged in the present view until then has been received here.
    private func askMarkingElsewhere(_ query: OutgoingQuery) {
        precondition(catalogue != nil, "every member sends in the catalogue")
        Task(executorPreference: PollerTasks(poller)) { [self] in
            let mark = PendingReply()
            do {
                try await catalogue?.send(CallArguments(message: []), mark, deadline: query.deadline) { _ in }
                try await catalogue?.outcome(of: mark, as: Void.self)
            } catch {
                return query.reply.fail(error)
            }
            var query = query
            query.way = .settled
            ask(query)
        }
    }

    /// Claims as many of `count` messages as there is room for, at least one; nil if there is no room now, or if others
    /// wait for it: then ``waitForSpace(_:upTo:deadline:)`` does the same.
    func claimNow(_ byteCount: Int, upTo count: Int) throws(LockstepError) -> RingSpace? {
        precondition(byteCount >= 0, "a message must have 0 bytes or more")
        try checkSize(byteCount)
        return try state.withLock { state throws(LockstepError) in try claim(byteCount, upTo: count, &state) }
    }

    /// Throws if a message is too long for the ring. A member that does not send gets `notSender` later, when it
    /// claims.
    func checkSize(_ byteCount: Int) throws(LockstepError) {
        guard byteCount <= payloadMax || !sends else {
            throw LockstepError(
                .messageTooLarge,
                """
                The message takes \(byteCount) bytes, and one for "\(group)" at most \(payloadMax). Raise \
                `ringBytes`, or split it.
                """
            )
        }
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

    /// The messages come next in this node's order; `waiting` waits for the last of them.
    func commit(_ space: RingSpace, waiting: PendingReply? = nil) throws(LockstepError) {
        let isFirst = try state.withLock { state throws(LockstepError) in
            try commit(space, waiting, &state)
            return noteMarked()
        }
        if isFirst { poller.mark(shard) }
    }

    /// Commits a message for a task that is about to wait for the outcome. If the task may turn the poller's loop, it
    /// sends the message itself.
    func commitAwaiting(_ space: RingSpace, deadline: Int64) throws(LockstepError) -> PendingReply {
        if let reply = poller.send(space, in: shard, deadline: deadline) {
            guard !reply.isAnswered else { return reply }
            state.withLock { state in
                state.ring?.keep(reply)
                state.note(deadline: deadline)
            }
            return reply
        }
        let reply = PendingReply()
        reply.deadline = deadline
        try commit(space, waiting: reply)
        return reply
    }

    private func commit(_ space: RingSpace, _ waiting: PendingReply?, _ state: inout State) throws(LockstepError) {
        if let waiting { state.note(deadline: waiting.deadline) }
        if state.ring?.view == space.view {
            state.ring?.commit(space.claim, waiting)
        } else if let reason = state.failure ?? state.refusal {
            throw reason
        } else {
            carry(space, space.count, waiting, &state)
        }
    }

    /// Tells the poller that there is something to take.
    func mark() {
        noteNews()
        poller.mark(shard)
    }

    private func noteNews() { state.withLock { _ in isMarked.store(true, ordering: .relaxed) } }

    /// Waits for the outcome of what was sent. On the poller's thread the task turns the shard first: see
    /// ``PollerLoop/help(_:with:)``.
    @inline(__always)
    nonisolated(nonsending) func outcome<Value: Sendable>(
        of reply: PendingReply, as type: Value.Type = Value.self
    ) async throws -> Value {
        if !reply.isAnswered { poller.help(shard, with: reply) }
        return try await reply.value()
    }

    /// The messages of a claim from one on are not sent; those before it are.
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

    /// True if there may be something to take.
    var hasNews: Bool { isMarked.load(ordering: .relaxed) }

    /// Commits a message of a task on this thread, and takes it with all before it: what it is known by, nil if its view
    /// is over.
    func take(with message: RingSpace, into commits: inout [Commit], own: inout OwnMessages) -> MessageID? {
        state.withLock { state in
            guard state.ring?.view == message.view else { return nil }
            return state.ring?.take(with: message.claim, into: &commits, own: &own)
        }
    }

    /// Applies the ring's progress, serves waiting tasks and takes the commits; returns true if a caller still waits.
    func exchange(
        _ progress: RingProgress, received: UInt64, commits: inout [Commit], own: inout OwnMessages
    ) -> Bool {
        var served: [(PendingReply, RingSpace)] = []
        let isAwaited = state.withLock { state in
            isMarked.store(false, ordering: .relaxed)
            state.ring?.claims.settle(progress)
            if state.isAwaited { serve(&state, &served) }
            if !state.unmarked.isEmpty { own.unmarked.add(&state.unmarked, received: received) }
            state.ring?.claims.take(into: &commits)
            state.ring?.takeAwaited(into: &own.queue)
            return state.isAwaited
        }
        for (reply, space) in served { reply.succeed(space) }
        return isAwaited
    }

    /// Takes the queries that need no message, where nothing else may be taken; true if a caller waits for something else.
    func takeUnmarked(received: UInt64, own: inout OwnMessages) -> Bool {
        state.withLock { state in
            own.unmarked.add(&state.unmarked, received: received)
            return look(state)
        }
    }

    /// Looks where nothing may be taken: true if a caller waits. The next caller tells the poller again, which has to know all
    /// deadlines.
    func look() -> Bool { state.withLock { look($0) } }

    private func look(_ state: borrowing State) -> Bool {
        isMarked.store(false, ordering: .relaxed)
        return state.isAwaited || state.ring?.hasUntaken == true
    }

    /// For late headers, which take space of their own.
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
        ring.noteAwaited(ring.claims.commit(claim), .queries(state.queries))
        state.queries.removeAll()
    }

    /// No caller that has come since the last ``expire(at:_:)`` has an earlier deadline, and none that waits here.
    var earliestDeadline: Int64 { state.withLock { $0.earliestDeadline } }

    /// Fails callers at their deadline: with `error` if the message was not committed, and as outcome unknown if it was.
    func expire(at now: Int64, _ error: LockstepError) {
        let late = state.withLock { state in
            state.ring?.expire(at: now)
            state.carryover.expire(at: now)
            state.queries = state.queries.expired(at: now, OwnMessages.unanswered)
            state.unmarked = state.unmarked.expired(at: now, OwnMessages.unanswered)
            var late: [Waiter] = []
            state.waiting.removeAll { waiter in
                guard waiter.deadline <= now else { return false }
                late.append(waiter)
                return true
            }
            state.findEarliestDeadline()
            return late
        }
        for waiter in late { waiter.reply.fail(error) }
        if !late.isEmpty { mark() }
    }

    /// Fails all callers whose deadline has passed, also those of which only the poller knows, which does not get on.
    func expireAll(at now: Int64, _ error: LockstepError) {
        expire(at: now, error)
        let (awaited, queries) = state.withLock { ($0.ring?.awaited ?? [], $0.unansweredUnmarked) }
        for (_, waiting) in awaited {
            var waiting = waiting
            waiting.expire(at: now)
        }
        _ = Array(queries).expired(at: now, OwnMessages.unanswered)
    }

    /// Fails all callers, including those that the poller has taken, because the poller will not run again.
    func abandon(because error: LockstepError) {
        let (awaited, queries) = state.withLock { state in
            defer { state.unansweredUnmarked = [] }
            return (state.ring?.awaited ?? [], state.unansweredUnmarked)
        }
        // With what came in between.
        let inFlight = close(because: error)
        for query in queries { query.reply.fail(error) }
        for (_, waiting) in awaited + inFlight { waiting.fail(.unknown(after: error), queries: error) }
    }

    /// Fails all unsent and future calls; returns the calls that wait for committed messages.
    func close(because error: LockstepError) -> Deque<OwnMessages.Awaited> {
        let (unsent, inFlight) = state.withLock { state in
            state.failure = state.failure ?? error
            defer { (state.ring, state.unopened) = (nil, nil) }
            var inFlight: Deque<OwnMessages.Awaited> = []
            state.ring?.takeAwaited(into: &inFlight)
            // They have no number any more, and need none.
            inFlight += state.carryover.removeAll().map { (.max, $0) }
            return (state.takeUnsent(), inFlight)
        }
        for reply in unsent { reply.fail(error) }
        questions.end(because: error)
        waiters.end(because: error)
        changes.end(because: error)
        return inFlight
    }
}
