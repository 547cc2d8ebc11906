import DequeModule
import LockstepFabric
import Synchronization

/// The calls of this node to single members, and theirs to it, on their way over the mesh.
///
/// The calls in flight from one group to one member are limited; further calls wait here. So a member that does not
/// answer costs a bounded amount of memory on both sides, and a call that has not left this node is known not to have
/// run.
package final class MemberCalls: Sendable {
    /// With the longest results this fills half of the mesh's buffer for a node that does not read.
    private static let onTheirWayMax = 32
    private static let hostsNothing = "The member hosts no group."

    private let pollers: Pollers
    /// The question counter. It starts at random, so that no node takes the answer to another node's question.
    private let asked = Atomic<UInt64>(randomNumber() / 2)
    /// The time at which the first poller next checks for expired calls.
    private let alarm = Atomic<Int64>(.max)
    private let state = Mutex(State())
    private let messages = LongMessages()

    package var use: ResourceUse {
        ResourceUse(.memberCalls, state.withLock { $0.open.count }, of: CallLimit.waitingMax)
    }

    fileprivate struct State {
        /// Nil before this node is a member, and after.
        var mesh: (any MeshPort)?
        /// The members of the present view.
        var members: Set<UInt64> = []
        /// The members without a connection.
        var lost: Set<UInt64> = []
        var open: [UInt64: OpenCall] = [:]
        var ways: [Way: Traffic] = [:]
        var failure: LockstepError?
        /// The registry of the present incarnation, which keeps these calls.
        weak var registry: GroupRegistry?
        var valueLimit = ValueLimit.usual
        /// Answers carry its time, so that an update that follows an answer is later than the update that has given it.
        var clock: HybridClock?
    }

    fileprivate struct OpenCall {
        let call: OutgoingCall
        let reply: PendingReply
        /// True once the call may run on the member.
        var isSent = false
    }

    /// The calls of one group to one member.
    fileprivate struct Way: Hashable {
        let group: GroupID
        let member: UInt64
        /// The most calls in flight. Waiting queries have a way of their own, so that they hold up no other call.
        let limit: Int

        init(_ call: OutgoingCall) {
            group = call.group
            member = call.member.incarnation
            limit =
                if case .call(let call) = call.content, call.mode?.mayWait == true { CallLimit.waitingMax } else {
                    onTheirWayMax
                }
        }
    }

    fileprivate struct Traffic {
        var onTheirWay = 0
        var waiting: Deque<UInt64> = []
    }

    /// A call that this node makes.
    struct OutgoingCall: Sendable {
        fileprivate enum Content {
            case call(MemberCallBytes)
            case relayed(RelayedCall)
        }

        let member: ClusterView.Member
        fileprivate let content: Content
        let group: GroupID
        let question: UInt64
        let isQuery: Bool
        let deadline: Int64

        /// Makes a call that runs on the member's replica alone.
        init(member: ClusterView.Member, bytes: MemberCallBytes, isQuery: Bool, deadline: Int64) {
            self.member = member
            content = .call(bytes)
            group = bytes.group
            question = bytes.question
            self.isQuery = isQuery
            self.deadline = deadline
        }

        /// Makes a call that hands a call between groups to another member.
        init(_ call: RelayedCall, to member: ClusterView.Member, deadline: Int64) {
            self.member = member
            content = .relayed(call)
            group = call.target
            question = call.question
            isQuery = false
            self.deadline = deadline
        }
    }

    package init(pollers: Pollers) { self.pollers = pollers }

    // MARK: - Calling

    /// The replies of the calls that are open.
    package var replies: [PendingReply] { state.withLock { $0.open.values.map(\.reply) } }

    /// A number for the next question.
    func nextQuestion() -> UInt64 { asked.wrappingAdd(1, ordering: .relaxed).newValue }

    /// Makes a call and waits for its outcome.
    ///
    /// - Throws: A ``LockstepError`` that says whether the call may have run, or `CancellationError` if the call was
    ///   not sent or is a query.
    nonisolated(nonsending) func make(_ call: OutgoingCall) async throws -> EncodedAnswer {
        let reply = PendingReply(onCancel: .waitsOn)
        let question = call.question
        return try await withTaskCancellationHandler {
            try begin(call, as: question, reply)
            return try await reply.value()
        } onCancel: {
            cancel(question)
        }
    }

    private func begin(_ call: OutgoingCall, as question: UInt64, _ reply: PendingReply) throws {
        let (mustSend, mustConnect) = try state.withLock { state in
            // A cancellation after this finds the call.
            if Task.isCancelled { throw CancellationError() }
            if let failure = state.failure { throw failure }
            if let full = CallLimit.refusal(at: state.open.count, waitingFor: "single members") { throw full }
            guard state.members.contains(call.member.incarnation) else {
                throw MemberCalls.notMember(call.member, call.group)
            }
            if state.lost.contains(call.member.incarnation) { return (false, state.mesh) }
            state.open[question] = OpenCall(call: call, reply: reply)
            state.ways[Way(call), default: Traffic()].waiting.append(question)
            return (true, nil)
        }
        guard mustSend else {
            mustConnect?.connect(to: MeshNode(call.member))
            throw LockstepError(
                .notExecuted,
                "The connection with \"\(call.member.name)\" broke and is being reopened. Call again in a moment."
            )
        }
        setAlarm(call.deadline)
        sendWaiting(Way(call))
    }

    /// Sends waiting calls, up to the limit of calls in flight.
    private func sendWaiting(_ way: Way) {
        while let (call, question, mesh) = state.withLock({ $0.takeNext(way) }) {
            switch call.content {
            case .call(let call) where way.member == mesh.own.id:
                // Nothing leaves this process.
                take(call, from: way.member) { [weak self] in self?.finish(question, $0) }
            case .call(let call): messages.send(MemberCallBytes.kind, call.bytes, to: way.member, over: mesh)
            case .relayed(let call): messages.send(RelayedCall.kind, call.bytes, to: way.member, over: mesh)
            }
        }
    }

    private func cancel(_ question: UInt64) {
        let open = state.withLock { $0.giveUp(question) }
        guard let open else { return }
        guard open.isSent, !open.call.isQuery else { return open.reply.fail(CancellationError()) }
        open.reply.fail(
            LockstepError(
                .outcomeUnknown,
                """
                The task was cancelled after the call had been sent to "\(open.call.member.name)", which may still run \
                it.
                """,
                cause: CancellationError()
            )
        )
    }

    private func finish(_ question: UInt64, _ reply: MemberReply) {
        guard let open = state.withLock({ $0.end(question) }) else { return }
        switch reply {
        case .answered(let answer):
            open.reply.succeed(answer)
        case .refused(let reason):
            open.reply.fail(LockstepError(.notExecuted, "\"\(open.call.member.name)\" did not run it: \(reason)"))
        }
        sendWaiting(Way(open.call))
    }

    // MARK: - Receiving

    /// Handles a message from the mesh; ignores any that no correct node would send.
    package func take(_ kind: UInt16, _ bytes: [UInt8], from node: UInt64) {
        // A malformed message names no question to reply to, so its call fails at the deadline.
        switch kind {
        case MemberCallBytes.kind:
            guard let call = try? MemberCallBytes(checking: bytes) else { return }
            take(call, from: node, reply: replying(to: call.question, of: node))
        case RelayedCall.kind:
            guard let call = try? RelayedCall(checking: bytes) else { return }
            // Calls of another group stay in its outbox, and hold up all later calls, until their outcomes arrive.
            let reply = replying(to: call.question, of: node, within: call.isForwarded ? .largest : nil)
            guard let registry = state.withLock({ $0.registry }) else { return reply(.refused(Self.hostsNothing)) }
            CallRelay.take(call, in: registry, reply: reply)
        case LongMessages.partKind:
            guard let mesh = state.withLock(\.mesh), let (kind, whole) = messages.receive(bytes, from: node, over: mesh)
            else { return }
            // Decoding takes long, and the mesh's thread carries the messages of the membership too.
            BlockingThread.run(named: "lockstep-call") { [self] in take(kind, whole, from: node) }
        case LongMessages.receiptKind:
            if let mesh = state.withLock(\.mesh) { messages.noteReceipt(from: node, over: mesh) }
        case MemberReplyBytes.kind:
            guard let reply = try? MemberReplyBytes(checking: bytes), isAsked(node, reply.question) else { return }
            if case .answered(_, _, let time) = reply { state.withLock(\.clock)?.note(time) }
            finish(reply.question, reply.reply)
        default:
            break
        }
    }

    /// Lets a registry take the calls that other members relay through this node, and their queries of the past.
    func serve(_ registry: GroupRegistry) {
        state.withLock {
            $0.valueLimit = registry.parts.limit
            $0.clock = registry.clock
            $0.registry = registry
        }
    }

    /// Returns the function that sends the reply to a node's question.
    ///
    /// - Parameter limit: The limit of the result; nil for the node's own limit.
    private func replying(to question: UInt64, of node: UInt64, within limit: ValueLimit? = nil)
        -> @Sendable (MemberReply) -> Void
    {
        { [weak self] reply in
            guard let self, case (let mesh?, let ownLimit) = state.withLock({ ($0.mesh, $0.valueLimit) }) else {
                return
            }
            let time = state.withLock(\.clock)?.latestUpdate ?? 0
            let bytes = MemberReplyBytes(question: question, reply.limited(to: limit ?? ownLimit), at: time).bytes
            messages.send(MemberReplyBytes.kind, bytes, to: node, over: mesh)
        }
    }

    private func isAsked(_ node: UInt64, _ question: UInt64) -> Bool {
        state.withLock { $0.open[question]?.call.member.incarnation == node }
    }

    private func take(
        _ bytes: MemberCallBytes, from node: UInt64, reply: @escaping @Sendable (MemberReply) -> Void
    ) {
        let call = MemberCall(
            caller: node, group: bytes.group, view: bytes.view, way: bytes.way, mode: bytes.mode,
            deadline: coarseDeadline(after: bytes.patience), payload: bytes.payload, reply: reply
        )
        if let point = bytes.point { return answer(call, at: point) }
        if !pollers.poller(of: call.group).run({ $0.serve(call) }) { call.refuse(LockstepError.hasLeft.message) }
    }

    private func answer(_ call: MemberCall, at point: PastPoint) {
        // Whatever keeps this node from hosting the group, the caller asks another member.
        guard let channel = try? state.withLock({ $0.registry })?.channel(to: call.group) else {
            return call.refuse(Self.hostsNothing)
        }
        channel.answer(call, at: point) { error in
            let error = error as? LockstepError ?? LockstepError(.notExecuted, "\(error)")
            let concernsThisMember = error.isTransient || error.code == .notReplica
            call.reply(concernsThisMember ? .refused(error.message) : .answered(.failure(error)))
        }
    }

    // MARK: - Deadlines

    /// The time of the next check for expired calls; nil if no call waits.
    package var deadline: Int64? {
        let alarm = alarm.load(ordering: .relaxed)
        return alarm == .max ? nil : alarm
    }

    private func setAlarm(_ deadline: Int64) {
        // The poller is woken only for a new earliest deadline, which is rare.
        if alarm.min(deadline, ordering: .relaxed).oldValue > deadline { pollers.first.run { _ in } }
    }

    /// Fails the calls whose deadline has passed.
    package func expire(at now: Int64) {
        guard alarm.load(ordering: .relaxed) <= now else { return }
        alarm.store(.max, ordering: .relaxed)
        let (late, next) = state.withLock { state in
            let late = state.open.filter { !$0.value.reply.isAnswered && $0.value.call.deadline <= now }
            let left = state.open.values.filter { !$0.reply.isAnswered && $0.call.deadline > now }
            return (late.keys.sorted().compactMap { state.giveUp($0) }, left.map(\.call.deadline).min())
        }
        for open in late {
            let name = open.call.member.name
            open.reply.fail(
                open.isSent
                    ? open.lost("\"\(name)\" did not answer before the deadline")
                    : LockstepError(
                        .notExecuted,
                        """
                        The call was not sent, because "\(name)" did not answer earlier calls before the deadline. Try \
                        again, or call another member.
                        """))
        }
        if let next { setAlarm(next) }
    }

    // MARK: - Members that come and go

    /// Starts sending calls over `mesh`.
    package func begin(over mesh: any MeshPort) { state.withLock { $0.mesh = mesh } }

    /// Sets the members of the next view, and fails the calls to all other nodes.
    package func keep(only members: Set<UInt64>) {
        messages.forget { !members.contains($0) }
        let gone = state.withLock { state in
            state.members = members
            state.lost.formIntersection(members)
            return state.forget { !members.contains($0) }
        }
        for open in gone {
            let name = open.call.member.name
            open.reply.fail(
                open.isSent
                    ? open.lost("\"\(name)\" was lost before it answered")
                    : MemberCalls.notMember(open.call.member, open.call.group))
        }
    }

    /// Fails the open calls to a node whose connection has broken.
    package func noteDisconnected(_ node: UInt64) {
        messages.forget { $0 == node }
        let lost = state.withLock { state in
            if state.members.contains(node) { state.lost.insert(node) }
            return state.forget { $0 == node }
        }
        for open in lost {
            let reason = "The connection with \"\(open.call.member.name)\" broke before it answered"
            open.reply.fail(
                open.isSent
                    ? open.lost(reason)
                    : LockstepError(.notExecuted, "\(reason) earlier calls, so this call was not sent. Try again."))
        }
    }

    package func noteConnected(_ node: UInt64) {
        // Parts that were sent without a connection get no receipts.
        messages.forget { $0 == node }
        state.withLock { _ = $0.lost.remove(node) }
    }

    /// Fails all open and later calls, because this node is out of its cluster.
    package func end(because error: LockstepError) {
        messages.forget { _ in true }
        let open = state.withLock { state in
            state.failure = state.failure ?? error
            state.mesh = nil
            return state.forget { _ in true }
        }
        for open in open {
            open.reply.fail(open.isSent && !open.call.isQuery ? .unknown(after: error) : error)
        }
    }

    static func notMember(_ member: ClusterView.Member, _ group: GroupID) -> LockstepError {
        LockstepError(
            .notReplica,
            "\"\(member.name)\" has no replica of \"\(group)\" in this view, so nothing was sent. Call another member."
        )
    }
}

extension MemberCalls.State {
    /// Returns the next waiting call and counts it as sent; nil if none can be sent now.
    fileprivate mutating func takeNext(
        _ way: MemberCalls.Way
    ) -> (MemberCalls.OutgoingCall, question: UInt64, any MeshPort)? {
        guard let mesh, var traffic = ways[way], traffic.onTheirWay < way.limit,
            let question = traffic.waiting.popFirst(), let call = open[question]?.call
        else { return nil }
        traffic.onTheirWay += 1
        ways[way] = traffic
        open[question]?.isSent = true
        return (call, question, mesh)
    }

    /// Gives up a call whose caller no longer waits. A call that was sent keeps its slot until it is answered.
    fileprivate mutating func giveUp(_ question: UInt64) -> MemberCalls.OpenCall? {
        guard let call = open[question] else { return nil }
        if !call.isSent {
            open[question] = nil
            ways[MemberCalls.Way(call.call)]?.waiting.removeAll { $0 == question }
        }
        return call
    }

    /// Removes a call that has ended, and frees its slot.
    fileprivate mutating func end(_ question: UInt64) -> MemberCalls.OpenCall? {
        guard let call = open.removeValue(forKey: question) else { return nil }
        let way = MemberCalls.Way(call.call)
        ways[way]?.onTheirWay -= 1
        if let traffic = ways[way], traffic.onTheirWay == 0, traffic.waiting.isEmpty { ways[way] = nil }
        return call
    }

    /// Removes and returns all calls to the members that are gone.
    fileprivate mutating func forget(_ isGone: (UInt64) -> Bool) -> [MemberCalls.OpenCall] {
        ways = ways.filter { !isGone($0.key.member) }
        let gone = open.filter { isGone($0.value.call.member.incarnation) }.keys.sorted()
        return gone.compactMap { open.removeValue(forKey: $0) }
    }
}

extension MemberCalls.OpenCall {
    /// Returns the error for a call that was sent and not answered.
    fileprivate func lost(_ reason: String) -> LockstepError {
        call.isQuery
            ? LockstepError(.noAnswer, "\(reason). A query changes nothing: ask again.")
            : LockstepError(.outcomeUnknown, "\(reason); the call may have run there, or may run later.")
    }
}
