import DequeModule
import LockstepFabric
import LockstepProtocol

/// One group on this node: messages go in through its queue, and come out at the replica. It lives on the poller's
/// thread.
package struct GroupEngine: ~Copyable {
    private let inPlace = InPlace()
    package let group: GroupID
    package let features: ReplicaFeatures
    package let queue: SendQueue
    let placement: ReplicaPlacement
    let delivery: OrderedMulticast.DeliveryOrder
    let positionMax: UInt64
    /// Nil for the catalogue.
    let screen: ArgumentScreen?
    /// Nil until every member hosts the group.
    package var active: ThreadBound<Active>?
    private var hasWaiters = false
    /// True if nothing more is delivered.
    package private(set) var hasFailed = false
    var lags = LagWatch()
    /// The view in which ``GroupSurvey`` has found the group at rest; nil once the group has had any work since.
    package var restingView: UInt64?
    /// The time at which the replica's effects must next be driven, on the monotonic clock.
    private var effectsDue: Int64?
    /// True once the replica was given its state: the others may not know that yet.
    var isRestored = false
    /// True if the actor may hold a state, which a spare frees.
    var hadReplica = false
    /// The messages to run once the state has arrived; until then the replica sends nothing. Nil once it has the state.
    package var backlog: Backlog?
    /// The number of times that the replica was given a state, or no longer needed one.
    var attempt: UInt64 = 0
    /// Calls to this member alone that arrived before its replica had caught up with their callers.
    package var early: [MemberCall] = []
    /// Requests for the state that came while the results of a canary were held back.
    var stateRequests: [StateRequest] = []
    /// The number of the last placement question that this group has answered.
    private var answered: UInt64 = 0
    var repair: RepairProgress
    /// Gets an answer when a replica that was given its state may say so: when it has agreed with other builds, or a view begins.
    var mayAnnounceState: PendingReply?

    /// The state that exists only in a view where every member hosts the group.
    package struct Active: ~Copyable {
        var core: OrderedMulticast
        var own: OwnMessages
        let view: ClusterView
        package let part: GroupPart
        /// Nil if all replicas run the same build.
        let screen: ArgumentScreen?
        let others: PeerSet
        let partition: Int
        /// False once the view is wedged: nothing is sent any more.
        package var mayChange = true
        /// The position that this replica has reported at the wedge.
        var receivedAtWedge: UInt64?
        /// True if the view has too few replicas: nothing is sent.
        var isSuspended: Bool
        /// True if a view could begin without any replica of this one: then nothing is delivered without a lease.
        let needsLease: Bool
        let isDurable: Bool
        /// Nil if this member always waits for acknowledgements, because it shares its host with all replicas or has no actor.
        var patience: Patience?
        /// The group's doorbell: its number, or `Doorbell.all` if the number is too large.
        var doorbell: Int { min(part.groupNumber, Doorbell.all) }
        var commits: [Commit] = []
        /// The largest number of callers that have waited at once for messages of this node.
        var mostWaiting = 0
        /// True if this member is the group's canary and has run updates that the next view may leave out. Their results are held
        /// back until the other members confirm them, or that view begins.
        var isHeld = false
        /// True if the next turn is known to have work: polling has seen news, or a task that turned the loop has left
        /// work that may not be short.
        var isTurnDue = false
    }

    init(
        group: GroupID, queue: SendQueue, placement: ReplicaPlacement = .everyone,
        delivery: OrderedMulticast.DeliveryOrder = .total, positionMax: UInt64 = OrderedMulticast.positionMax,
        screen: ArgumentScreen? = nil, repairPause: Duration = .zero, features: ReplicaFeatures
    ) {
        repair = RepairProgress(refills: RepairBackoff(firstPause: repairPause))
        self.screen = screen
        self.group = group
        self.queue = queue
        self.placement = placement
        self.delivery = delivery
        self.positionMax = positionMax
        self.features = features
    }

    /// The replica, if the group is durable.
    package var durable: (any LoggingReplica)? { features.durable }

    package var isActive: Bool { active != nil }

    /// True if the view has used half of its positions: a new view counts them from the start.
    var wantsView: Bool { active?.value.core.hasUsedHalf == true }

    var isHeld: Bool { active?.value.isHeld ?? false }

    /// True if a caller or a pending effect waits on this group.
    var isAwaited: Bool { !hasFailed && (hasWaiters || effectsDue != nil) || queue.hasTakenCallers }

    /// Returns the largest number of callers that have waited at once since the last call.
    mutating func takeMostWaiting() -> Int {
        guard let active = active?.place else { return 0 }
        defer { active.value.mostWaiting = 0 }
        return active.value.mostWaiting
    }

    /// Evaluates the placement; returns nil if the question was already answered or the group has failed.
    mutating func evaluatePlacement(_ request: ReplicaPlacement.Context, as question: UInt64) -> PlacementPoll.Answer? {
        guard answered < question, !hasFailed else { return nil }
        answered = question
        return placement.answer(request)
    }

    /// True if the group delivers only while this node holds a lease.
    var needsLease: Bool { active?.value.needsLease ?? false }

    /// Sets whether this member runs the effects. The sender of the lowest rank does, so a new view may change that.
    mutating func setRunsEffects(_ runsEffects: Bool) {
        features.effects?.setRunsEffects(runsEffects)
        driveEffects()
    }

    /// Runs the effects that are ready, and notes when the next are due.
    package mutating func driveEffects() { effectsDue = features.effects?.driveEffects() }

    /// Returns the replica's state; nil if a linearizable read would have to wait.
    func lendState() -> LeasedState? {
        guard !hasFailed, backlog == nil, let active = active?.place, !active.value.isSuspended, !active.value.isHeld,
            active.value.mayChange, queue.poller.lease.holds
        else { return nil }
        let state = features.queries?.lendState(
            place: active.value.part.layout.me,
            hasDeliveredAll: active.value.core.delivered >= active.value.core.received)
        // Checked afterwards, because a dedicated thread may run an update until it has lent the state.
        guard queue.hidden.isHiding else { return state }
        state?.thread?.takeStateBack()
        return nil
    }

    /// True if a turn would find work, as far as can be seen here at once.
    var hasNews: Bool { !hasFailed && active?.value.hasNews(queue) == true }

    /// Polls up to `looks` times for news from other members.
    mutating func seesNews(looks: Int) -> Bool {
        guard !hasFailed, let active = active?.place, active.value.core.seesNews(looks: looks) else { return false }
        active.value.isTurnDue = true
        return true
    }

    /// True if a turn may find work. Room in the ring for a waiting task shows only when a turn looks for it.
    var mayHaveNews: Bool { hasNews || hasWaiters && !hasFailed }

    /// Pushes the committed messages with the least work; false if there were none. A turn must follow, which does the rest while
    /// the other members receive them.
    mutating func pushAhead(_ fabric: any Fabric) -> Bool {
        guard !hasFailed, let active = active?.place, active.value.mayChange, queue.hasNews else { return false }
        queue.take(&active.value.commits)
        guard active.value.giveRounds(queue) else { return false }
        active.value.core.observeOwn()
        return active.value.push(to: fabric)
    }

    /// Sends, receives and delivers; returns false if there was no work.
    ///
    /// - Parameters:
    ///   - looksForAnswers: How often to poll for other members' answers to the messages pushed ahead of this turn,
    ///     before continuing.
    ///   - isLent: True if a task turns the loop: then only methods that have proved short run.
    mutating func turn(_ fabric: any Fabric, looksForAnswers: Int = 0, isLent: Bool = false) -> Bool {
        guard !hasFailed else { return false }
        restingView = nil
        guard let active = active?.place else {
            hasWaiters = queue.look()
            return false
        }
        do throws(ProtocolError) {
            let outcome = try active.value.turn(fabric, queue, features, &backlog, &hasWaiters, looksForAnswers, isLent)
            guard outcome.hasDelivered else { return outcome.hasWorked }
            driveEffects()
            if active.value.own.isCanary {
                serveEarly()
                serveStateRequests()
            }
            return true
        } catch {
            fail(error)
            return true
        }
    }

    /// Ends the group because of a protocol error found in its memory.
    mutating func fail(_ error: ProtocolError) {
        if error == .leftOut, let view = active?.value.view.number {
            return fail(LockstepError(.replaced(view: view + 2)))
        }
        let code: LockstepError.Code = error == .countersExhausted ? .countersExhausted : .corruptMemory
        fail(LockstepError(code, "The group \"\(group)\" has stopped. \(error)", cause: error))
    }

    /// Ends the group: calls in flight have an unknown outcome, and queued calls were not executed.
    mutating func fail(_ error: LockstepError) {
        guard !hasFailed else { return }
        hasFailed = true
        endCalls(because: error)
        serveStateRequests()
    }

    /// Ends all calls: calls in flight have an unknown outcome, queued calls were not executed, and new calls are
    /// refused.
    mutating func endCalls(because error: LockstepError) {
        restingView = nil
        queue.close(because: error)
        for (_, waiting) in queue.takeUndelivered() { waiting.fail(because: error) }
        for query in active?.value.own.unordered.takeAll() ?? [] { query.reply.fail(error) }
        active?.value.own.failUnconfirmed(.unknown(after: error))
        durable?.failCallers(.unknown(after: error), queries: error)
        durable?.unload()
        features.effects?.stopEffects()
        refuseEarly(error)
    }

    /// Ends the group and the replica, including the replica's queued work.
    mutating func close(_ error: LockstepError) {
        fail(error)
        queue.abandon(because: error)
        features.buffer?.close()
    }

    // MARK: - Deadlines and slow members

    /// The time at which ``expire(at:because:while:)`` is due, nil if it is not: no caller has an earlier deadline.
    var deadline: Int64? {
        let least = min(queue.earliestDeadline, effectsDue ?? .max)
        return least == .max ? nil : least
    }

    /// Fails the calls whose deadline has passed, and runs the effects that are due.
    ///
    /// - Parameter progress: A sentence about a load or a transfer that delays the calls.
    mutating func expire(at now: Int64, because reason: LockstepError, while progress: String?) {
        queue.expire(at: now, reason, while: progress)
        active?.value.own.unordered.forgetAnswered()
        if let due = effectsDue, due <= now { driveEffects() }
    }

    /// Periodically records which members lag.
    mutating func watchLags(at now: Int64) {
        if lags.isDue(at: now) { noteLags(at: now) }
    }

    private mutating func noteLags(at now: Int64) {
        guard let active else { return }
        let ofDisks = durable?.holders.map { active.value.core.progressByMember(holders: $0) }
        lags.note(ofDisks ?? active.value.core.receivedByMember, at: now)
    }

    /// Returns the members that delay delivery, the furthest behind first.
    package mutating func slowMembers(at now: Int64) -> [GroupStatus.SlowMember] {
        guard let active, durable != nil || !active.value.core.haveAllReceivedAlike else {
            lags = LagWatch()
            return []
        }
        noteLags(at: now)
        let members = active.value.part.members
        return lags.lags(at: now).map { lag in
            GroupStatus.SlowMember(
                name: members[lag.member].name, positions: lag.positions, duration: .nanoseconds(lag.nanoseconds)
            )
        }
    }
}

// MARK: - A turn

extension GroupEngine.Active {
    func hasNews(_ queue: SendQueue) -> Bool { isTurnDue || queue.hasNews || core.hasNews }

    mutating func turn(
        _ fabric: any Fabric, _ queue: SendQueue, _ features: ReplicaFeatures, _ backlog: inout Backlog?,
        _ hasWaiters: inout Bool, _ looksForAnswers: Int, _ isLent: Bool
    ) throws(ProtocolError) -> (hasWorked: Bool, hasDelivered: Bool) {
        // Read once: a task may commit a message at any time, and taking and forgetting must use the same answer.
        let mustExchange = hasWaiters || queue.hasNews
        guard mustExchange || isTurnDue || isHeld || core.hasNews else {
            return (hasWorked: false, hasDelivered: false)
        }
        isTurnDue = false
        if mustExchange, mayChange {
            hasWaiters = queue.exchange(
                core.takeProgress(), received: core.received, commits: &commits, own: &own)
            mostWaiting = max(mostWaiting, own.callers.undeliveredCount)
            core.awaitNews(looks: looksForAnswers)
        } else if mustExchange {
            // Callers have deadlines, and the next view may begin after them.
            hasWaiters = queue.takeUnordered(received: core.received, own: &own)
        }
        let hasSent = giveRounds(queue)
        core.observe()
        if let screen {
            let runsNothing = backlog?.isDiscarding == true
            try core.screen { [view] in runsNothing || screen.accepts($0, in: view) }
        }
        if patience != nil { notePatience(hasCallers: hasWaiters || own.callers.undeliveredCount > 0, queue) }
        let hasPushed = push(to: fabric)
        if part.canary != nil { core.followCanary() }
        if try backlog?.keep(from: &core, queue.bulk) != nil {
            return (hasPushed || hasSent || core.owesRelease, false)
        }
        let mayRun = !(needsLease && core.hasStable && !mayDeliver(queue.poller.lease))
        var hasDelivered = false
        if own.isCanary {
            hasDelivered = try runAhead(fabric, features, mayRun: mayRun, isLent)
        } else if mayRun {
            hasDelivered = try deliver(to: features, isLent)
        }
        var hasAnswered = false
        if !own.unordered.isEmpty, !isHeld {
            if isLent, let queries = features.queries, !own.unordered.allSatisfy(queries.isShort) {
                isTurnDue = true
            } else {
                hasAnswered = answer(queue, features)
            }
        }
        return (
            hasDelivered || hasPushed || hasSent || hasAnswered || isTurnDue || core.owesRelease,
            hasDelivered
        )
    }

    /// Besides callers and watchers, a sender may wait for this member's deliveries, because they free its ring.
    private mutating func notePatience(hasCallers: Bool, _ queue: SendQueue) {
        let hasReaders =
            !own.unordered.isEmpty || !queue.waiters.isEmpty || queue.waiters.hasParked
            || queue.changes.hasWaitingReaders
        let isPatient = patience?.noteTurn(isAwaited: hasCallers || hasReaders || core.owesRelease)
        core.setPatient(isPatient == true)
    }

    /// Delivers the messages that may run; false if there were none.
    @inline(__always)
    private mutating func deliver(to features: ReplicaFeatures, _ isLent: Bool) throws(ProtocolError) -> Bool {
        guard isLent else { return try features.replica.deliver(from: &core, own: &own) }
        let hasDelivered: Bool
        (hasDelivered, isTurnDue) = try features.replica.deliverShort(from: &core, own: &own)
        return hasDelivered
    }

    /// Takes the next step of a canary: it runs messages, tells the others that it has survived them, and shows their results when no
    /// decision can leave them out. Returns true if it has shown results.
    private mutating func runAhead(
        _ fabric: any Fabric, _ features: ReplicaFeatures, mayRun: Bool, _ isLent: Bool
    ) throws(ProtocolError) -> Bool {
        if !isHeld, mayRun, features.thread?.isBusy() != true { isHeld = try deliver(to: features, isLent) }
        if core.isAhead, features.thread?.isBusy() != true { try core.noteSurvived() }
        let mayShow = isHeld && core.isConfirmed
        if mayShow { showResults(of: features) }
        // After results the poller turns again and pushes then, unless it sleeps.
        if isLent || !mayShow { push(to: fabric) }
        return mayShow
    }

    /// Shows the results that a canary has held back.
    mutating func showResults(of features: ReplicaFeatures) {
        isHeld = false
        features.canary?.showResults()
        own.held.show()
    }

    /// Returns true if no view has begun without this member. A member that has wedged the view waits for its trim.
    private func mayDeliver(_ lease: Lease) -> Bool { mayChange && lease.holdsOrWakes }

    /// Answers the queries whose read index has been reached; false if there were none.
    private mutating func answer(_ queue: SendQueue, _ features: ReplicaFeatures) -> Bool {
        // Checked after the wait, because the lease may have expired meanwhile.
        let holdsLease = mayChange && queue.poller.lease.holds
        if holdsLease, !isSuspended { features.durable?.takeLeased(from: &own.unordered, place: part.layout.me) }
        if own.unordered.isEmpty { return true }
        let ready = own.unordered.take(below: core.delivered)
        guard !ready.isEmpty else { return false }
        features.queries?.answer(ready.filter { holdsLease || $0.way != .leased })
        for var query in ready where !holdsLease && query.way == .leased {
            query.way = .ordered
            queue.ask(query)
        }
        return true
    }

    /// Gives the commits their rounds; false if there were none.
    @inline(__always)
    fileprivate mutating func giveRounds(_ queue: SendQueue) -> Bool {
        guard !commits.isEmpty else { return false }
        for commit in commits where !core.send(commit) {
            queue.withClaims { core.sendLate(commit, from: &$0) }
        }
        // One by one: there is mostly one commit, and removing all at once takes ten times as long as removing one.
        while commits.popLast() != nil {}
        return true
    }

    @discardableResult
    mutating func push(to fabric: any Fabric) -> Bool {
        let others = others
        let partition = partition
        let isNews: Bool
        let mayBeDelayed: Bool
        // A switch, because `==` would need a lookup at run time.
        switch core.publish({ fabric.push($0, to: others, on: partition) }) {
        case .nothing: return false
        case .progress:
            isNews = false
            // A durable replica logs a message only when all have received it, and the message's sender waits for that log.
            mayBeDelayed = !isDurable
        case .step:
            isNews = true
            mayBeDelayed = true
        case .news:
            isNews = true
            mayBeDelayed = false
        }
        let patient = mayBeDelayed ? core.patientPeers : PeerSet(bits: 0)
        fabric.notify(others, of: doorbell, on: partition, delaying: patient) { isNews || core.completesStability() }
        return true
    }
}
