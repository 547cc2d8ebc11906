import DequeModule
import LockstepFabric
import LockstepProtocol
import Synchronization

// The groups of a node from one view to the next.
extension PollerLoop {
    /// Wedges every group, and returns how far each has received. Stable messages are still delivered.
    func wedge() -> [ReceivedAtWedge] {
        isWedged = true
        delayMeter.endView()
        endSpreading()
        defer { poller.progress.endGroup() }
        return groupTable.value.engines.enumerated().compactMap { groupIndex, engine in
            // The watchdog bounds the wait for a canary's update.
            poller.progress.begin(groupIndex: groupIndex)
            return engine?.value.wedge(fabric)
        }
    }

    /// The groups whose state this node was given.
    var restoredGroups: [GroupID] {
        groupTable.value.engines.compactMap { $0?.value.isRestored == true ? $0?.value.group : nil }
    }

    /// Ends the view at its trims, and begins the next.
    ///
    /// - Parameters:
    ///   - catalogue: The first poller's catalogue in the new view; nil on the first poller itself.
    ///   - connect: Adds the memory of new members to the fabric, and removes the memory of departed members.
    func install(
        _ next: ClusterView, _ catalogue: CatalogueCopy? = nil, trim: (_ groupNumber: Int) -> Decision.Trim,
        connect: (any Fabric) -> Void
    ) {
        leaveView(trim, catalogue)
        // The other pollers need the catalogue of the view's end, which may have begun further durable groups.
        for other in others { other.run { [last = self.catalogue] in $0.take(last) } }
        endSpreading()
        bulk?.pool.leaveView()
        connect(fabric)
        chooseSpinTime()
        changes = (self.catalogue.state.isSearching ? changes : []) + [next.change].compactMap(\.self)
        view = next
        isWedged = false
        deferredView.reset()
        // A state that is arriving outlasts the view. All other states are requested again.
        transfers = transfers.filter { groupTable.value[$0]?.value.backlog?.isPromising == true }
        waitingTransfers = []
        beginSpreading()
        if let catalogue { take(catalogue) }
        let all = Array(groupTable.value.engines.indices)
        gatherWrites(of: all) {
            for groupIndex in all { enter(groupIndex) }
            beginTransfers()
            groupTable.value.noteAllDoorbells()
            for groupIndex in all { answerSearch(groupIndex) }
            afterCatalogue(in: all)
        }
    }

    /// Lets the entries and the votes that `body` queues for some groups share their writes.
    private func gatherWrites(of changed: [Int], _ body: () -> Void) {
        if let log = log(of: changed) { log.gather(body) } else { body() }
    }

    /// Returns the node's log if any of some groups is durable.
    func log(of some: some Sequence<Int>) -> NodeLog? {
        for groupIndex in some {
            if let durable = groupTable.value[groupIndex]?.value.durable { return durable.log.node }
        }
        return nil
    }

    /// Lets large messages be spread in the present view.
    func beginSpreading() {
        guard !hasEnded else { return }
        relay = bulk?.enter(view, on: fabric) { [poller] number, body in
            poller.run { loop in if loop.view.number == number, let relay = loop.relay { body(relay) } }
        }
    }

    /// Ends the spreading in this view. No block is taken after the wedge, because the next view uses the same slots.
    func endSpreading() {
        relay = nil
        bulk?.wedge()
    }

    private func leaveView(_ trim: (_ groupNumber: Int) -> Decision.Trim, _ told: CatalogueCopy?) {
        // The catalogue comes first: its updates may begin groups, but only in the next view.
        for engine in groupTable.value.engines {
            guard let engine else { continue }
            guard let groupNumber = engine.value.active?.value.part.groupNumber else {
                logMissedView(of: engine.place)
                continue
            }
            let refused = (told ?? catalogue).state.refusedUpdate(of: engine.value.group, in: view)
            engine.value.leave(at: trim(groupNumber), dropping: refused)
        }
    }

    /// Logs the ending view for a durable group that began after this node had wedged. Other replicas may have logged that view.
    private func logMissedView(of engine: ThreadBound<GroupEngine>.Place) {
        guard rules.contains(.missedView), !engine.value.hasFailed, let durable = engine.value.durable,
            let part = catalogue.state.part(in: engine.value.group, of: view), part.isWhole
        else { return }
        engine.value.hadReplica = true
        durable.begin(view, part)
    }

    /// Begins to take part in a group in this view, if it is active and this node is one of its replicas.
    func enter(_ groupIndex: Int) {
        guard let engine = groupTable.value[groupIndex], !engine.value.hasFailed else { return }
        let group = engine.value.group
        let isSuspended = catalogue.state.suspension(of: group) != nil
        chooseWay(of: engine.value.queue)
        noteStop(of: engine)
        // Last, because entering a view ends the queue's refusal.
        defer { followAudit(of: engine) }
        if engine.value.isActive {
            if !isSuspended { engine.value.resume() }
            return
        }
        // Other members may have begun in this view. They deliver nothing in it, since this node receives nothing.
        guard !isWedged else { return }
        let part =
            groupIndex == CatalogueGroup.index
            ? cataloguePart : catalogue.state.part(in: group, of: view, after: changes)
        if var part {
            let copy = engine.value.hadReplica ? nil : copyToResume(of: group)
            if let copy {
                engine.value.awaitOwnCopy()
                part.change = catalogue.state.change(of: part, in: view, resuming: copy, of: group)
            }
            engine.value.enter(part, in: view, on: fabric, isSuspended: isSuspended, rules: rules)
            if let snapshot = copy?.snapshot { restore(groupIndex, from: snapshot, at: 0) }
            if engine.value.hasState { poller.retained[group] = nil }
            // The rounds of this view do not wait for a replica whose announcement came too late for it.
            if part.mixesBuilds, !part.isWhole, engine.value.isRestored {
                announceRestored(groupIndex, engine.value.attempt)
            }
            groupTable.value.connect(part.groupNumber, to: groupIndex)
            groupTable.value.noteChanged(groupIndex)
            if engine.value.needsState {
                // A suspended group may need this replica, so it does not wait for a turn behind groups that serve.
                if isSuspended { waitingTransfers.prepend(groupIndex) } else { waitingTransfers.append(groupIndex) }
                beginTransfers()
            }
        } else if catalogue.state.isLost(group) {
            // A node may still bring a copy of a group that has not begun in this cluster.
            guard catalogue.state.hasBegun(group) else {
                return engine.value.queue.refuse(because: .stateAbsent(group))
            }
            engine.value.fail(LockstepError.stateLost(group))
        } else if catalogue.state.durable(group)?.isOutvoted(view.me.incarnation) == true {
            engine.value.fail(LockstepError.outvoted(group))
        } else if catalogue.state.durable(group)?.stage == .recovering {
            engine.value.becomeSpare(of: nil)
        } else if catalogue.state.isSpare(in: group, of: view) {
            let replicas = catalogue.state.replicasElsewhere(of: group, in: view)
            if replicas != nil { poller.retained[group] = nil }
            engine.value.becomeSpare(of: replicas, awaitingRefill: catalogue.state.awaitsRefill(in: group, of: view))
        }
    }

    /// Sends this node's calls of a group to its own replica, or to other members. Before a replica moves away, its calls are answered.
    private func chooseWay(of queue: SendQueue) {
        let way = catalogue.state.way(to: queue.group, in: view)
        queue.setForwarding(way != .ownReplica)
        let senders = catalogue.state.senders(of: queue.group, in: view).map(\.incarnation)
        queue.isServedElsewhere.store(!senders.isEmpty && !senders.contains(view.me.incarnation), ordering: .relaxed)
        guard case .leavingReplica(let move) = way,
            queue.state.withLock({ exchange(&$0.drainedMove, with: move) }) != move
        else { return }
        Task(executorPreference: PollerTasks(poller)) { [poller] in
            try await queue.finishCalls()
            poller.run { $0.announce(.drained(group: queue.group.name, move: move)) }
        }
    }

    /// Every member of a view has the catalogue; a new member receives it from another.
    private var cataloguePart: GroupPart {
        GroupPart(
            groupNumber: CatalogueGroup.number, partition: CatalogueGroup.partition, layout: Catalogue.layout(of: view),
            copiesMessages: true,
            members: view.members,
            unavailableMethods: UnavailableMethods(), level: 1, isWhole: catalogue.isWhole,
            sources: view.members.filter { $0.rank != view.rank }, change: nil, canary: nil, builds: []
        )
    }

    /// Acts on a change of the catalogue: groups may have become active, or wait for a view in which they have more
    /// replicas.
    func noteCatalogue() {
        let changed = ownCatalogue?.takeChangedGroups()
        enter(changed)
        reportForgottenStates()
        if deferredView.follow(catalogue.state, changed: changed, in: view) { membership.requestView(in: view.number) }
        for other in others {
            other.run { [catalogue] loop in
                loop.take(catalogue)
                loop.enter(changed)
            }
        }
    }

    /// Applies a change of the catalogue to some groups; nil stands for all groups.
    private func enter(_ groups: Set<GroupID>?) {
        let changed =
            groups?.compactMap { groupTable.value.indexOfGroup[$0] }.sorted() ?? Array(groupTable.value.engines.indices)
        gatherWrites(of: changed) {
            for groupIndex in changed { enter(groupIndex) }
            afterCatalogue(in: changed)
        }
    }

    private func afterCatalogue(in changed: [Int]) {
        answerReplicaWaiters()
        answerLeaveWaiters()
        guard catalogue.isWhole else { return }
        onCatalogue?(catalogue.state, view)
        if let book = ownCatalogue?.state.quarantines { poller.lags.quarantineTable.withLock { $0 = book } }
        reportEnds()
        let engines = changed.compactMap { groupTable.value[$0] }
        for engine in engines where !engine.value.hasFailed {
            guard let entry = catalogue.state.durable(engine.value.group) else { continue }
            // A holder votes after it has logged the view, which it does at the view's end if it had wedged before.
            if !engine.value.isActive, entry.isHolder(view.me.incarnation) { continue }
            engine.value.durable?.follow(entry, in: view, among: engine.value.active?.value.part.members ?? [])
            if entry.stage == .voting { delayMeter.watch(engine.value.queue.groupIndex) }
        }
        for engine in engines {
            guard let question = catalogue.state.placementQuestion(of: engine.value.group, in: view),
                let answer = engine.value.evaluatePlacement(question.request, as: question.number)
            else { continue }
            announce(.placed(group: engine.value.group.name, question: question.number, answer))
        }
    }

    /// Notes that the process of a node has ended, or has left this cluster for good.
    package func noteEnd(of node: UInt64) {
        ended.insert(node)
        reportEnds()
    }

    private func reportEnds() {
        guard !ended.isEmpty else { return }
        for node in catalogue.state.waitsForEnds.intersection(ended) { announce(.ended(node: node)) }
        // A later view may wait for the end of a node that is a member now.
        ended.formIntersection(view.members.map(\.incarnation))
    }

    /// Marks the groups that need the lease for a turn, because the lease holds again.
    package func noteLease() {
        for (groupIndex, engine) in groupTable.value.engines.enumerated() where engine?.value.needsLease == true {
            groupTable.value.noteChanged(groupIndex)
        }
    }

    // MARK: - State for late joiners

    /// The most states that a poller receives at once. Each takes a thread, buffers and descriptors here and at its source.
    private static let transfersMax = 32

    /// Requests the states of waiting groups, as far as there is room for further transfers.
    private func beginTransfers() {
        transfers = transfers.filter {
            !hasFailed(groupIndex: $0) && groupTable.value[$0]?.value.backlog?.isDiscarding == false
        }
        while transfers.count < Self.transfersMax, let groupIndex = waitingTransfers.popFirst() {
            guard let engine = groupTable.value[groupIndex], engine.value.needsState else { continue }
            if engine.value.backlog?.isDiscarding == false { transfers.insert(groupIndex) }
            membership.requestState(
                of: engine.value.group, from: engine.value.sources, groupIndex: groupIndex, in: view.number)
        }
    }

    /// Announces that this node lacks a group's state, if the members are searching for that state.
    private func answerSearch(_ groupIndex: Int) {
        guard let engine = groupTable.value[groupIndex], catalogue.state.asksForState(of: engine.value.group, in: view),
            !engine.value.mayBeRestored
        else { return }
        announce(.unrestored(group: engine.value.group.name, view: view.number))
    }

    /// Returns the progress of the state transfer that a group waits for; nil if the group has its state.
    func transfer(to groupIndex: Int) -> GroupStatus.Transfer? {
        guard groupTable.value[groupIndex]?.value.isRestoring == true,
            let transfer = membership.transfer(to: groupIndex),
            let source = view.members.first(where: { $0.incarnation == transfer.source })
        else { return nil }
        return GroupStatus.Transfer(
            source: source.name, bytes: transfer.bytes, fraction: transfer.fraction,
            duration: .nanoseconds(now() - transfer.began)
        )
    }

    /// Returns a sentence about the load or the state transfer that delays the calls of a group; nil if there is none.
    package func progress(of group: GroupID) -> String? {
        guard let groupIndex = groupTable.value.indexOfGroup[group] else { return nil }
        func text(_ fraction: Double, _ duration: Duration) -> String {
            "\(Int(fraction * 100)) % after \(duration.components.seconds) seconds."
        }
        if let load = groupTable.value[groupIndex]?.value.durable?.load {
            return "This node is still loading the group from its disk: \(text(load.fraction, load.duration))"
        }
        if let transfer = transfer(to: groupIndex) {
            return
                "This node is still receiving the state from \"\(transfer.source)\": \(text(transfer.fraction, transfer.duration))"
        }
        return catalogue.state.placement(of: group, in: view)?.restoring.first.map {
            "The member \"\($0)\" is receiving the state; `lockstep status` shows its progress."
        }
    }

    /// Hands over the state of a group at this moment of a view, for another member: nil if this node is not in that
    /// view, or has not got the state itself.
    func giveState(of group: GroupID, in number: UInt64, _ body: @escaping GroupEngine.StateRequest) {
        guard number == view.number, let engine = groupTable.value[group] else { return body(nil) }
        engine.value.giveState(body)
    }

    /// Begins to restore a group from another member's state, unless the group cannot use it.
    func putState(_ groupIndex: Int, position: UInt64, in number: UInt64, _ snapshot: ReplicaSnapshot) {
        guard number == view.number, let engine = groupTable.value[groupIndex], engine.value.needsState,
            engine.value.active?.value.core.maySkip(to: position) == true
        else {
            return snapshot.finish()
        }
        restore(groupIndex, from: snapshot, at: position)
    }

    private func restore(_ groupIndex: Int, from snapshot: ReplicaSnapshot, at position: UInt64) {
        guard let engine = groupTable.value[groupIndex] else { return }
        do throws(ProtocolError) {
            try engine.value.restore(from: snapshot, at: position) { [poller] attempt, result in
                poller.run { $0.finishRestoring(groupIndex, attempt, result) }
            }
        } catch {
            snapshot.finish()
            engine.value.fail(error)
        }
    }

    /// Gives up restoring a group, because no member can provide its state.
    func giveUpState(_ groupIndex: Int, in number: UInt64, because reason: String) {
        guard number == view.number, let engine = groupTable.value[groupIndex], engine.value.needsState else { return }
        refuseState(groupIndex, because: LockstepError.notGiven(engine.value.group, reason))
    }

    private func refuseState(_ groupIndex: Int, because error: LockstepError) {
        guard let engine = groupTable.value[groupIndex] else { return }
        engine.value.refuseState(because: error)
        beginTransfers()
        // Without the catalogue this node cannot be a member.
        if groupIndex == CatalogueGroup.index { return membership.giveUp(error) }
        announce(.refused(group: engine.value.group.name, reason: error.message.cutToSentence))
        answerSearch(groupIndex)
    }

    private func requestStateAgain(_ groupIndex: Int, wasInterrupted: Bool) {
        guard let engine = groupTable.value[groupIndex] else { return }
        engine.value.loseState(wasInterrupted: wasInterrupted)
        guard engine.value.needsState else { return answerSearch(groupIndex) }
        membership.requestState(
            of: engine.value.group, from: engine.value.sources, groupIndex: groupIndex, in: view.number)
    }

    private func finishRestoring(_ groupIndex: Int, _ attempt: UInt64, _ result: Result<Void, any Error>) {
        guard let engine = groupTable.value[groupIndex], engine.value.attempt == attempt else { return }
        let group = engine.value.group
        switch result {
        case .success where engine.value.backlog?.hasGap == true:
            return requestStateAgain(groupIndex, wasInterrupted: false)
        case .success:
            engine.value.finishRestoring()
            poller.retained[group] = nil
            beginTransfers()
        case .failure(is StateInterruption): return requestStateAgain(groupIndex, wasInterrupted: true)
        case .failure(let error as LockstepError) where error.code == .incompatible:
            return refuseState(groupIndex, because: error)
        case .failure(let error):
            return refuseState(groupIndex, because: LockstepError.notRestored(group, error))
        }
        groupTable.value.noteChanged(groupIndex)
        if groupIndex == CatalogueGroup.index {
            noteWholeCatalogue()
            noteCatalogue()
            others.run({ _ in }) { [membership, view] _ in membership.noteCatalogue(in: view.number) }
        } else {
            announceRestored(groupIndex, attempt)
            if isWedged, let groupNumber = engine.value.active?.value.part.groupNumber {
                membership.noteRestored(group: groupNumber, in: view.number)
            }
        }
    }

    /// Tells all members that a group has its state. A durable replica first writes and runs the entries that came during the
    /// transfer, because the group would wait for those entries once the replica is a holder.
    private func announceRestored(_ groupIndex: Int, _ attempt: UInt64) {
        guard let engine = groupTable.value[groupIndex] else { return }
        guard let durable = engine.value.durable else { return announceOnceCompared(groupIndex, attempt) }
        durable.flush()
        durable.log.node.apply(nil, in: durable.session) { [poller] failure in
            guard failure == nil else { return }
            poller.run { loop in
                guard let engine = loop.groupTable.value[groupIndex], engine.value.attempt == attempt else { return }
                engine.value.durable?.whenCaughtUp { poller.run { $0.announceOnceCompared(groupIndex, attempt) } }
            }
        }
    }

    /// A replica of another build counts only after it has computed the same as the others, which may leave from then on.
    private func announceOnceCompared(_ groupIndex: Int, _ attempt: UInt64) {
        guard let engine = groupTable.value[groupIndex], engine.value.attempt == attempt else { return }
        let update = CatalogueUpdate.restored(group: engine.value.group.name)
        let agreement = PendingReply()
        let mayAnnounce = engine.value.joinComparison(agreement)
        whenAnswered(agreement, for: groupIndex, attempt) { $0.groupTable.value[groupIndex]?.value.noteAgreement() }
        guard let mayAnnounce else { return announce(update) }
        whenAnswered(mayAnnounce, for: groupIndex, attempt) { $0.announce(update) }
    }

    /// Runs a closure on the poller after a reply has its answer, unless the replica has been given up meanwhile.
    private func whenAnswered(
        _ reply: PendingReply, for groupIndex: Int, _ attempt: UInt64, _ body: @escaping @Sendable (PollerLoop) -> Void
    ) {
        reply.whenAnswered { [poller] in
            poller.run { if $0.groupTable.value[groupIndex]?.value.attempt == attempt { body($0) } }
        }
    }

    /// Sends all members an update about this node's groups.
    package func announce(_ update: CatalogueUpdate) {
        Task(executorPreference: PollerTasks(poller)) { [catalogueQueue, membership] in
            do {
                try await catalogueQueue.send(update.encoded(), for: .none)
            } catch let error as LockstepError where error.code == .messageTooLarge {
                // The other members would wait for the update as long as this node is a member.
                membership.giveUp(
                    LockstepError(
                        .messageTooLarge,
                        """
                        This node has left, because a report about its groups exceeds \(catalogueQueue.payloadMax) bytes. \
                        Use fewer replicas, or shorter names for the nodes.
                        """, cause: error))
            } catch {
                // After any other error, this node is no member any more.
            }
        }
    }
}

/// The requests that a poller makes to the membership of its node.
package protocol MembershipPort: Sendable {
    /// Requests a new view, such as one in which a waiting member becomes a replica of a group.
    func requestView(in view: UInt64)

    /// Reports that this node, a late joiner, has received the catalogue in `view`.
    func noteCatalogue(in view: UInt64)

    /// Reports that this node has received the state of a group in a view that it has wedged.
    func noteRestored(group: Int, in view: UInt64)

    /// Requests the state of a group from any of `sources`.
    func requestState(of group: GroupID, from sources: [ClusterView.Member], groupIndex: Int, in view: UInt64)

    /// Returns the progress of the last request for a group's state.
    func transfer(to groupIndex: Int) -> StateProgress?

    /// Makes this node leave, because it cannot be a member.
    func giveUp(_ error: LockstepError)

    /// Reports whether this node, which is about to leave, may do so now.
    func noteLeaving(_ mayLeave: Bool)

    /// The earliest deadline of the calls to single members; nil if none waits.
    var callDeadline: Int64? { get }

    /// Fails the calls whose deadline has passed.
    func expireCalls(at now: Int64)

    /// Fails all calls to single members, because this node is out of its cluster.
    func endCalls(because error: LockstepError)
}

extension MembershipPort {
    func noteLeaving(_ mayLeave: Bool) {}

    var callDeadline: Int64? { nil }

    func expireCalls(at now: Int64) {}

    func endCalls(because error: LockstepError) {}
}
