import DequeModule
import LockstepFabric
import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

// A group from one view to the next.
extension GroupEngine {
    /// Begins to receive, and to deliver and send if this replica has the state.
    mutating func enter(_ part: GroupPart, in view: ClusterView, on fabric: any Fabric, isSuspended: Bool, rules: Rules)
    {
        precondition(active == nil, "a group must leave a view before it enters the next")
        let peerRegions = part.layout.members.map { fabric.peerRegion(of: $0.peer) }
        var core = OrderedMulticast(
            layout: part.layout, region: fabric.region, peerRegions: peerRegions, delivery: delivery,
            copies: part.copiesMessages, canary: part.canary, rules: rules, positionMax: positionMax
        )
        screen?.enter(part)
        if part.mixesBuilds { core.beginScreening() }
        let own = OwnMessages(
            member: part.layout.me, callers: queue.callers, isCanary: core.isCanary, mixesBuilds: part.mixesBuilds,
            runningMark: core.runningMark)
        let isWhole = part.isWhole || isRestored || features.state == nil || !rules.contains(.transfer)
        if !isWhole, backlog == nil {
            backlog = Backlog(durable.map { CatchUpRounds(on: $0.log.node) })
        }
        active = ThreadBound(
            Active(
                core: core, own: own, view: view, part: part, screen: part.mixesBuilds ? screen : nil,
                others: part.layout.others, partition: part.partition, isSuspended: isSuspended,
                needsLease: view.canGoOn(without: part.members), isDurable: durable != nil,
                patience: fabric.isWithinHost || features.queries == nil ? nil : Patience()
            )
        )
        queue.enter(view, with: part.members, isCanary: part.canary?.place == part.layout.me)
        lags = LagWatch()
        hadReplica = true
        // The group may need this replica to serve at all in this view.
        mayAnnounceState.take()?.succeed(())
        if backlog?.begin(view, part) == true { return }
        guard backlog == nil else { return features.awaitedState.enter(view, part.members, at: part.level) }
        features.state?.begin(view, part)
        planComparison()
        begin()
    }

    /// Tells the replica whether the present view mixes builds.
    private func planComparison() {
        guard let active else { return }
        let plan = BuildComparison.Plan(active.value.part, in: active.value.view)
        commandInOrder { $0.comparison.begin(plan) }
    }

    /// Runs a closure on the actor's thread, after the delivered messages.
    private func commandInOrder(_ body: @escaping @Sendable (ActorRunner) -> Void) {
        if let durable { return durable.commandOnceCommitted(body) }
        features.runner?.command { if let runner = $0 { body(runner) } }
    }

    /// Lets a replica that was given its state take part in the comparison of builds, which answers `agreement`. Returns the reply that
    /// says when the replica may announce its state; nil if it may do so at once.
    mutating func joinComparison(_ agreement: PendingReply) -> PendingReply? {
        commandInOrder { $0.comparison.join(agreement) }
        guard let active, active.value.part.mixesBuilds, !active.value.isSuspended, durable?.lacksHolders != true else {
            return nil
        }
        mayAnnounceState = PendingReply()
        return mayAnnounceState
    }

    /// Notes that a replica that was given its state has agreed with the replicas of other builds, or need not agree any more.
    mutating func noteAgreement() {
        if let part = active?.value.part, part.mixesBuilds, part.layout.senders.contains(part.layout.me) {
            durable?.note(.pending)
        }
        mayAnnounceState.take()?.succeed(())
    }

    /// Begins to send, and to run effects.
    private mutating func begin() {
        guard let active, !active.value.isSuspended else { return }
        let view = active.value.view
        let part = active.value.part
        let ring = part.layout.members[part.layout.me].ring
        if features.state == nil, part.copiesMessages {
            do {
                try queue.region.back(ring)
            } catch {
                return endCalls(because: LockstepError(error))
            }
        }
        queue.open(ring, in: view, part)
        setRunsEffects(part.performer(of: group) == part.layout.me)
        serveEarly()
    }

    /// Resumes a suspended group, because the view has enough replicas after all.
    mutating func resume() {
        guard let active, active.value.isSuspended else { return }
        active.value.isSuspended = false
        if backlog == nil, active.value.mayChange { begin() }
    }

    /// Makes this node a spare in this view; a later replica must be given the state. Calls are refused if the group has settled on
    /// `replicas`. If that is nil, this node may soon have a replica, and calls wait.
    mutating func becomeSpare(of replicas: [ClusterView.Member]?, awaitingRefill: Bool = false) {
        isRestored = false
        backlog = nil
        attempt += 1
        durable?.unload()
        queue.hidden.fail(.replicaOutvoted)
        features.effects?.setRunsEffects(false)
        guard let replicas else { return }
        durable?.log.dropReceivedFiles()
        if exchange(&hadReplica, with: false) {
            features.runner?.command { $0?.replica.discardState() }
        }
        let reason = LockstepError.notReplica(group, replicas.map(\.name))
        queue.refuse(because: reason, replicas: replicas, awaitingRefill: awaitingRefill)
        refuseEarly(reason)
    }

    /// Freezes the group: from now on it sends and receives nothing. Returns how far it has received; nil if it is not
    /// active.
    ///
    /// A group that has failed here reports too: other members have delivered messages that it had received, and a
    /// member that says nothing of a group counts as one that has received nothing.
    mutating func wedge(_ fabric: any Fabric) -> ReceivedAtWedge? {
        guard let active else { return nil }
        active.value.mayChange = false
        // The position that a canary reports at the wedge vouches for all messages that it has taken.
        if active.value.core.isAhead { features.thread?.waitUntilIdle() }
        let (position, canary) = active.value.core.wedge()
        active.value.receivedAtWedge = position
        active.value.push(to: fabric)
        return ReceivedAtWedge(
            group: active.value.part.groupNumber, members: PeerSet(active.value.part.members.map(\.peer)),
            position: position,
            canary: canary)
    }

    /// Runs all messages that the wedged replica has received, because no trim will come. Returns false if that is not possible.
    mutating func runReceived() -> Bool {
        guard let active, let position = active.value.receivedAtWedge else { return false }
        features.buffer?.noteEnd()
        let trim = Decision.Trim(group: active.value.part.groupNumber, position: position)
        // The only error says that a later view uses the memory, and the caller then treats the state as outdated.
        return (try? active.value.end(at: trim, features, queue, &backlog)) != nil
    }

    /// Makes the replica wait for a state of position 0 when it enters the group, instead of beginning with its initial state.
    mutating func awaitOwnCopy() {
        backlog = Backlog(nil)
        backlog?.noteState(at: 0)
    }

    /// Reads the messages that the wedged group has received and not delivered.
    func forEachUndelivered(_ body: (OrderedMulticast.Message) -> Void) {
        // If a later view already uses the memory, this node is out, and nothing depends on its report.
        if let active, !hasFailed { try? active.value.core.forEachUndelivered(body) }
    }

    /// Delivers exactly to the trim, and keeps this node's dropped messages for the next view.
    mutating func leave(at trim: Decision.Trim, dropping refused: RefusedUpdate?) {
        guard let active else { return }
        do throws(ProtocolError) {
            if !hasFailed { try end(active, at: trim, dropping: refused) }
        } catch {
            fail(error)
        }
        // Also for a group that has failed: its peers' memory may be released with the view.
        self.active = nil
        serveStateRequests()
    }

    private mutating func end(_ active: ThreadBound<Active>, at trim: Decision.Trim, dropping refused: RefusedUpdate?)
        throws(ProtocolError)
    {
        features.buffer?.noteEnd()
        try active.value.end(at: trim, features, queue, &backlog)
        if active.value.core.isCanary { active.value.showResults(of: features) }
        queue.leaveView(dropped: try active.value.takeDropped(but: refused, queue))
        if refused != nil { queue.dropCarriedTimers() }
        for query in active.value.own.unordered.takeAll() { queue.ask(query) }
    }

    /// Fails the callers that wait for sent messages; the messages may still be delivered.
    mutating func failInFlight(_ error: LockstepError) {
        for (_, waiting) in queue.takeUndelivered() { waiting.fail(error, queries: .unanswered) }
        active?.value.own.failUnconfirmed(error)
        queue.hidden.fail(error)
        durable?.failCallers(error, queries: .unanswered)
    }

    // MARK: - State

    /// True if the replica waits for its state.
    var needsState: Bool { backlog?.hasState == false && active != nil && !hasFailed }

    /// True until the replica has its state.
    var isRestoring: Bool { backlog != nil && active != nil && !hasFailed }

    /// True if the replica was given its state, or may still turn out to have been given all of it.
    var mayBeRestored: Bool { !hasFailed && (backlog?.isPromising ?? isRestored) }

    /// The members that can provide the state.
    var sources: [ClusterView.Member] { active?.value.part.sources ?? [] }

    /// True if the replica takes part in a view with its state.
    package var hasState: Bool { active != nil && isWhole }

    /// True if the replica lacks no state, in a view or between two views.
    var isWhole: Bool { backlog == nil && !hasFailed }

    /// Receives the state of a replica with its position, or nil if the replica has none to give.
    typealias StateRequest = @Sendable (_ given: (position: UInt64, snapshot: ReplicaSnapshot)?) -> Void

    /// Gives `request` the replica's state. A canary first waits until its results may be shown.
    mutating func giveState(_ request: @escaping StateRequest) {
        guard let active, hasState, let state = features.state else { return request(nil) }
        guard !isHeld else { return stateRequests.append(request) }
        let position = active.value.core.delivered
        // Without a snapshot the request is refused, and the receiver asks the next member.
        state.takeSnapshot { result in request((try? result.get()).map { (position, $0) }) }
    }

    /// Answers the requests that have waited for a canary.
    mutating func serveStateRequests() {
        guard !stateRequests.isEmpty else { return }
        for request in exchange(&stateRequests, with: []) { giveState(request) }
    }

    /// Restores the state that another replica had at a position of this view. `done` gets the result and the number of
    /// the attempt; the result counts only if that number is still ``attempt``.
    mutating func restore(
        from snapshot: ReplicaSnapshot, at position: UInt64,
        then done: @escaping @Sendable (_ attempt: UInt64, Result<Void, any Error>) -> Void
    ) throws(ProtocolError) {
        guard let active else { return }
        if active.value.core.delivered < position {
            // Taking a large update lets its sender use the buffer again.
            // The state contains the update, so a missing buffer does no harm.
            try active.value.core.skip(to: position) { [queue] in _ = try? queue.takeBulk($0.payload) }
        }
        backlog?.noteState(at: position)
        let continued = durable?.continuedSession
        backlog?.rounds?.begin(continuing: continued)
        attempt += 1
        var snapshot = snapshot
        snapshot.callCheck = screen?.callCheck
        features.awaitedState.restore(from: snapshot) { [attempt] in done(attempt, $0) }
    }

    /// Notes that another state transfer is needed, because the last transfer broke off, or has left a gap before the kept messages.
    mutating func loseState(wasInterrupted: Bool) {
        backlog?.rounds?.end(wasInterrupted: wasInterrupted)
        if !wasInterrupted, backlog?.rounds?.isOutrun == true {
            durable?.log.node.logger.warning(
                "a replica cannot catch up, because the other members drop their logs too soon",
                metadata: ["group": "\(group)", "fix": "Make room on their disks, or write less for a while."])
        }
        durable?.session?.awaitsEntries.store(!wasInterrupted, ordering: .relaxed)
        if durable != nil { queue.mark() }
        guard let (view, part) = backlog?.loseState() else { return }
        features.awaitedState.enter(view, part.members, at: part.level)
    }

    /// Stops a replica that cannot take the state that it was given. The group still receives, so that the other
    /// members need not wait for it.
    mutating func refuseState(because error: LockstepError) {
        backlog?.discard()
        endCalls(because: error)
    }

    /// Executes the messages that followed the transferred state; the replica then takes part in the group.
    mutating func finishRestoring() {
        guard !hasFailed, let backlog else { return }
        planComparison()
        backlog.replay(to: features)
        self.backlog = nil
        isRestored = true
        // A loaded log goes live in a turn, and a member without a ring has no other reason to take one.
        if durable != nil { queue.mark() }
        begin()
    }
}

extension GroupEngine.Active {
    fileprivate mutating func end(
        at trim: Decision.Trim, _ features: ReplicaFeatures, _ queue: SendQueue, _ backlog: inout Backlog?
    ) throws(ProtocolError) {
        try core.end(at: trim.position)
        let isKept = try backlog?.keep(from: &core, queue.bulk, isEnding: true) != nil
        if !isKept { while try features.replica.deliver(from: &core, own: &own) {} }
        guard trim.skipsNext else { return }
        try core.skipNext { message in
            if isKept {
                backlog?.keep(skipped: message)
            } else {
                features.requiredSkipper.skip(message, own.take(message))
            }
        }
    }

    /// Takes this node's messages after the trim with their callers, and fails the update that a replica has refused.
    fileprivate mutating func takeDropped(but refused: RefusedUpdate?, _ queue: SendQueue) throws(ProtocolError)
        -> Carryover
    {
        var dropped = Carryover()
        var callers = queue.takeUndelivered()
        var number = own.delivered
        do {
            try core.takeDropped { message in
                let waiting = callers.take(number)
                number += 1
                guard let refused, refused.position == message.position else {
                    return queue.carry(message.payload, waiting: waiting, into: &dropped)
                }
                refused.fail(message, waiting, in: queue)
                let placeholder = MessagePart(message.payload).map { MessagePart.withdrawal(of: $0.id).bytes }
                (placeholder ?? RefusedUpdate.placeholder).withUnsafeBytes { dropped.append($0, waiting: nil) }
            }
        } catch {
            for waiting in dropped.callers + callers.map(\.waiting) { waiting.fail(.undelivered, queries: .unanswered) }
            throw error
        }
        own.failUnconfirmed(.undelivered)
        return dropped
    }
}

extension LockstepError {
    fileprivate static let replicaOutvoted = LockstepError(
        .outcomeUnknown,
        "This node has lost its replica before the replicas of another build had confirmed the result. The log says whether the builds differ. Look at the state before trying again."
    )
}

extension RefusedUpdate {
    /// Tells the callers of the update that it runs nowhere.
    fileprivate func fail(_ message: OrderedMulticast.Message, _ waiting: InFlight?, in queue: SendQueue) {
        guard let header = CallHeader(message.payload) else { return }
        let error = error(for: message.payload)
        waiting?.fail(error, queries: error)
        if let question = header.question(in: message.payload) { queue.questions.finish(question, because: error) }
        if header.kind == .timer { queue.postponeTimers(of: header.method, because: error) }
    }
}
