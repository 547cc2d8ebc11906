import CLockstep
import DequeModule
import LockstepFabric
import LockstepProtocol

/// The state of a poller's loop. Only the holder of the ``LoopLock`` touches it: the poller's thread, or a task while
/// that thread sleeps.
package final class PollerLoop {
    package let poller: Poller
    let fabric: any Fabric
    package var view: ClusterView
    /// The view changes since the last view in which no group was searching for its state.
    var changes: [ClusterView.Change] = []
    /// True when the view is over and the next has not begun.
    package var isWedged = false
    /// The groups of the cluster, if this is the node's first poller.
    let ownCatalogue: Catalogue?
    /// On the other pollers, the last catalogue received from the first.
    private var toldCatalogue = CatalogueCopy()
    let catalogueQueue: SendQueue
    /// The pollers to which the first passes the catalogue.
    let others: ArraySlice<Poller>
    /// The interface to this node's other threads that a view change needs.
    let membership: any MembershipPort
    /// The multicast rules in force. A simulation disables some, to verify that its checkers notice.
    package let rules: Rules
    /// Nil unless this is the node's first poller.
    let bulk: BulkStore?
    /// Nil while the view is wedged, or has no member of another host.
    @exclusivity(unchecked) var relay: BlockRelay?
    /// The poller's groups; the first is the catalogue's.
    package let groupTable = ThreadBound(GroupTable())
    let delayMeter: DelayMeter
    private let work = ThreadBound(Poller.Work())
    private let spinner: ThreadBound<Spinner>
    private let near = ThreadBound(Near())
    private var failure: LockstepError?
    private var isStopped = false
    private var replicaWaiters: [ReplicaWaiter] = []
    private var leaveWaiters: [PendingReply] = []
    /// Receives the whole catalogue after each change, and at each view.
    package var onCatalogue: ((CatalogueState, ClusterView) -> Void)?
    /// The ended nodes whose end a group may still wait for.
    var ended: Set<UInt64> = []
    let deferredView: DeferredView
    /// The groups whose state has been requested, and the groups that wait for their turn to request it.
    var transfers: Set<Int> = []
    var waitingTransfers: Deque<Int> = []
    /// True if this node was last told that it may leave; nil before it is told.
    private var mayLeave: Bool?
    /// The most turns between two checks of the deadlines, if the thread never sleeps.
    private let turnsPerExpiryMax = 1024
    private let turnsToTheEndMax = 16
    private let helpsPerTurn = 64
    private let turnsNearMax = 8
    /// The number of polls of one group before the other groups are turned: half a microsecond. The inbox is checked
    /// every `looksBetweenWork` polls.
    private let looksAtOnce = 256
    private let looksBetweenWork = 16
    /// The number of looks for news by a task that runs the loop for its own call. They take some ten microseconds; if
    /// the news is far, others may run.
    private let looksPerHelp = 32
    /// The number of looks for news by a task that borrows the loop. For a longer wait, sleeping and being woken costs
    /// less.
    private let looksWhileBorrowing = 8
    /// The number of busy turns after which a borrowing task wakes the poller's thread to continue.
    private let turnsToRest = 4
    /// The last view that was to end because a group had used enough of its positions.
    private var requestedView: UInt64?
    /// The time until which the thread sleeps.
    private var sleepLimit = Int64.max
    /// The slice that all replays share in this turn; nil until the first of them runs.
    var replaySlice: ReplaySlice?

    /// The state that a turn of one group needs, besides the group itself.
    private struct Near {
        /// True while a task runs the loop instead of the poller's thread.
        var isLent = false
        /// The number of times that tasks may still run the loop for their own calls before the next turn.
        var helpsLeft = 0
        /// True while a group delivers.
        var isDelivering = false
        /// The group that was busy last.
        var busy: Int?
    }

    package init(
        poller: Poller, fabric: any Fabric, view: ClusterView, catalogue: Catalogue?, catalogueQueue: SendQueue,
        others: ArraySlice<Poller> = [], membership: any MembershipPort, bulk: BulkStore? = nil, spins: Bool = true,
        rules: Rules = .all, waitLimits: ViewWaitLimits = ViewWaitLimits()
    ) {
        self.poller = poller
        self.fabric = fabric
        self.view = view
        ownCatalogue = catalogue
        self.catalogueQueue = catalogueQueue
        self.others = others
        self.membership = membership
        self.rules = rules
        self.bulk = bulk
        deferredView = DeferredView(waitLimits, on: poller)
        delayMeter = DelayMeter(poller.lags)
        spinner = ThreadBound(Spinner(isAllowed: spins))
        chooseSpinTime()
        guard let catalogue else { return }
        let engine = GroupEngine(
            group: CatalogueGroup.group, queue: catalogueQueue, features: ReplicaFeatures(catalogue, state: catalogue))
        add(engine, at: CatalogueGroup.index)
        beginSpreading()
    }

    /// The catalogue as this poller knows it.
    package var catalogue: CatalogueCopy { ownCatalogue.map { CatalogueCopy($0) } ?? toldCatalogue }

    /// The groups after everything that this node has received in a wedged view. Other members may have delivered those
    /// messages, and may have a group's state as a result.
    package var receivedCatalogue: CatalogueState {
        guard let ownCatalogue, ownCatalogue.isWhole, let engine = groupTable.value[CatalogueGroup.index] else {
            return catalogue.state
        }
        return ownCatalogue.state { body in engine.value.forEachUndelivered(body) }
    }

    /// Notes that this node has received the whole catalogue.
    func noteWholeCatalogue() { ownCatalogue?.isWhole = true }

    /// Stores the first poller's copy of the catalogue, on any other poller.
    func take(_ catalogue: CatalogueCopy) { toldCatalogue = catalogue }

    /// True if the node is out of its cluster.
    package var hasEnded: Bool { failure != nil }

    private var isFirst: Bool { ownCatalogue != nil }

    /// Turns until the loop is stopped.
    func run() {
        var turns = 0
        while !isStopped { step(&turns) }
        spinner.value.release()
        poller.progress.park()
    }

    /// Turns once, and rests if there was nothing to do. Checks the deadlines now and then.
    ///
    /// - Parameter turns: The number of turns since the last check.
    package func step(_ turns: inout Int) {
        turns += 1
        let hasWorked = turn()
        poller.admitReader()
        if hasWorked {
            spinner.value.noteWork()
        } else if mustLetGo || !mayTurnAgain() {
            park()
            turns = turnsPerExpiryMax
        }
        if turns >= turnsPerExpiryMax {
            expire()
            turns = 0
        }
    }

    /// Sets the time for which this thread spins, which depends on the kinds of its links.
    func chooseSpinTime() { spinner.value.setSpinTime(poller.spinTime, hasRDMAPeers: fabric.hasRDMAPeers) }

    /// Pauses or yields after an idle turn; false if the thread should park. A yield may take long, so readers need not wait for it.
    private func mayTurnAgain() -> Bool {
        let mayYield = spinner.value.core == nil
        if mayYield { poller.stateLock.letGo() }
        defer { if mayYield { poller.stateLock.takeBack() } }
        return spinner.value.mayTurnAgain { fabric.coresWantedByPeers(beside: $0) }
    }

    /// True if a task wants to turn the loop itself, and no caller waits for this thread. The messages of several tasks
    /// are better handled in one batch.
    private var mustLetGo: Bool {
        guard poller.loopLock.isWanted, fabric.isWithinHost, !isAwaited else { return false }
        guard let busy = near.value.busy, let engine = groupTable.value[busy], engine.value.takeMostWaiting() > 1 else {
            return true
        }
        poller.loopLock.forgetWish()
        return false
    }

    /// True if a caller or a pending effect waits on any group of this poller.
    var isAwaited: Bool {
        if groupTable.value.awaited.isEmpty { return false }
        groupTable.value.forgetAnswered()
        return !groupTable.value.awaited.isEmpty
    }

    private func park() {
        let limit = min(deadline ?? .max, spinner.value.parkLimit ?? .max)
        sleepLimit = limit
        var hasWorked = false
        var isLent = false
        poller.progress.park()
        fabric.park(until: limit == .max ? nil : limit) {
            poller.progress.unpark()
            hasWorked = turn()
            poller.progress.park()
            isLent = !hasWorked && fabric.isWithinHost
            if !hasWorked { poller.stateLock.letGo() }
            if isLent { poller.loopLock.letGo() }
            return hasWorked
        }
        if isLent { poller.takeLoopBack() }
        if !hasWorked { poller.stateLock.takeBack() }
        poller.progress.unpark()
        if hasWorked { spinner.value.noteWork() }
    }

    /// Looks once at everything that has changed; false if there was nothing to do.
    private func turn() -> Bool {
        near.value.helpsLeft = helpsPerTurn
        poller.progress.step()
        var hasWorked = takeWork()
        if turnNear() { hasWorked = true }
        if !groupTable.value.changed.isEmpty {
            groupTable.value.beginTurn()
            // The entries of all these groups share one sync.
            let log = groupTable.value.turning.count > 1 ? log(of: groupTable.value.turning) : nil
            log?.beginDeferring()
            for groupIndex in groupTable.value.turning where turn(groupIndex) {
                groupTable.value.noteChanged(groupIndex)
                hasWorked = true
            }
            log?.endDeferring()
            groupTable.value.endTurn()
        }
        takeDoorbells()
        if turnWatched() { hasWorked = true }
        if relay?.turn(on: fabric) == true { hasWorked = true }
        // A turn may leave work for the next one, such as a task that has got room in a ring; this thread is not woken
        // for that.
        return hasWorked || !groupTable.value.changed.isEmpty || poller.isWorkLeft || isStopped
    }

    /// Turns one group; false if there was nothing to do.
    private func turn(_ groupIndex: Int) -> Bool {
        guard let engine = groupTable.value[groupIndex] else { return false }
        let hasWorked = turn(engine, groupIndex)
        if hasWorked { near.value.busy = groupIndex }
        if engine.value.isAwaited { groupTable.value.noteAwaited(groupIndex) }
        return hasWorked
    }

    private func turn(_ engine: ThreadBound<GroupEngine>.Place, _ groupIndex: Int, looksForAnswers: Int = 0) -> Bool {
        near.value.isDelivering = true
        delayMeter.watch(groupIndex)
        poller.progress.begin(groupIndex: groupIndex)
        let hasWorked = engine.value.turn(fabric, looksForAnswers: looksForAnswers, isLent: near.value.isLent)
        poller.progress.endGroup()
        near.value.isDelivering = false
        if hasWorked {
            if groupIndex == CatalogueGroup.index { noteCatalogue() }
            if engine.value.wantsView, requestedView != view.number { requestView() }
        }
        return hasWorked
    }

    private func requestView() {
        requestedView = view.number
        membership.requestView(in: view.number)
    }

    /// Gives a few early turns to the group that was busy last, where the next news is likely; false if there was
    /// nothing to do.
    private func turnNear() -> Bool {
        guard groupTable.value.changed.isEmpty, let busy = near.value.busy, let engine = groupTable.value[busy] else {
            return false
        }
        var turnsLeft = turnsNearMax
        while turnsLeft > 0, hasNews(engine), turn(engine, busy) {
            turnsLeft -= 1
            if poller.isWorkLeft { break }
        }
        guard turnsLeft < turnsNearMax else { return false }
        groupTable.value.noteChanged(busy)
        return true
    }

    /// Turns the groups into which other members push without a doorbell; false if there was nothing to do.
    private func turnWatched() -> Bool {
        var hasWorked = false
        for groupNumber in fabric.watchedDoorbells {
            guard let groupIndex = groupTable.value.index(of: groupNumber),
                !groupTable.value.changed.contains(groupIndex),
                groupTable.value[groupIndex]?.value.mayHaveNews == true, turn(groupIndex)
            else { continue }
            groupTable.value.noteChanged(groupIndex)
            hasWorked = true
        }
        return hasWorked
    }

    /// Returns true if other members have pushed news in a group. If spinning is allowed, this polls only their counter
    /// rows: a doorbell is written after its row, so polling both would wait for both.
    private func hasNews(_ engine: ThreadBound<GroupEngine>.Place) -> Bool {
        if engine.value.hasNews { return true }
        guard spinner.value.core != nil else { return false }
        let mustPoll = fabric.hasRDMAPeers
        for _ in 0..<looksAtOnce / looksBetweenWork where !poller.isWorkLeft {
            if mustPoll { fabric.poll() }
            if engine.value.seesNews(looks: looksBetweenWork) { return true }
        }
        return false
    }

    private func takeDoorbells() {
        fabric.takeDoorbells { groupNumber in groupTable.value.noteDoorbell(groupNumber) }
    }

    /// Runs the work queued by other threads.
    private func takeWork() -> Bool {
        guard poller.isWorkLeft || !work.value.jobs.isEmpty else { return false }
        poller.takeWork(&work.value)
        performCommands()
        for _ in 0..<min(work.value.jobs.count, Poller.jobsPerTurnMax) {
            let job = work.value.jobs.removeFirst()
            poller.progress.step()
            poller.run(job)
        }
        return true
    }

    private func performCommands() {
        for groupIndex in work.value.groupIndices { groupTable.value.noteChanged(groupIndex) }
        work.value.groupIndices.removeAll(keepingCapacity: true)
        if !work.value.commands.isEmpty {
            // A command may turn the loop itself, which then takes more.
            var commands: [@Sendable (PollerLoop) -> Void] = []
            swap(&commands, &work.value.commands)
            replaySlice = nil
            for command in commands { command(self) }
        }
    }

    /// Runs all the work still queued when the poller ends.
    func finish(_ left: Poller.Work) {
        work.value.commands += left.commands
        work.value.jobs += left.jobs
        performCommands()
        while let job = work.value.jobs.popFirst() { poller.run(job) }
    }

    // MARK: - For tasks of this thread

    /// Notes that a group has messages to send.
    func mark(_ groupIndex: Int) { groupTable.value.noteChanged(groupIndex) }

    /// Turns a group for a task of this thread that is about to wait. If the answer comes soon, as it does where threads
    /// own their cores, the task need not be suspended: suspending and resuming it would take longer.
    ///
    /// Other tasks and groups are not delayed: the task stops as soon as the loop has other work.
    ///
    /// - Returns: False if other work comes first.
    func turn(_ groupIndex: Int, until reply: PendingReply) -> Bool {
        guard mayBeginToHelp(groupIndex), let engine = groupTable.value[groupIndex] else { return false }
        var turns = TurnsOfTask(
            loop: .passUnretained(self), groupIndex: groupIndex, engine: engine, awaited: .passUnretained(reply),
            hasWorked: engine.value.pushAhead(fabric))
        withExtendedLifetime(reply) { turns.run() }
        return true
    }

    /// Turns that a task makes. The code that they run is not the task's own, and must not see its task-local values.
    private struct TurnsOfTask {
        let loop: Unmanaged<PollerLoop>
        let groupIndex: Int
        let engine: ThreadBound<GroupEngine>.Place
        /// The reply that the task waits for; nil for one turn.
        let awaited: Unmanaged<PendingReply>?
        /// True if a message was pushed ahead, or the one turn has found work.
        var hasWorked = false

        mutating func run() {
            withUnsafeMutablePointer(to: &self) { turns in
                lockstep_without_task_locals({ $0!.assumingMemoryBound(to: TurnsOfTask.self).pointee.runHere() }, turns)
            }
        }

        private mutating func runHere() {
            loop._withUnsafeGuaranteedRef { loop in
                if let awaited {
                    awaited._withUnsafeGuaranteedRef {
                        loop.turnUntilAnswered(groupIndex, engine, $0, hasPushed: hasWorked)
                    }
                } else {
                    hasWorked = loop.turn(engine, groupIndex)
                }
            }
        }
    }

    private func turnUntilAnswered(
        _ groupIndex: Int, _ engine: ThreadBound<GroupEngine>.Place, _ reply: PendingReply, hasPushed: Bool
    ) {
        near.value.helpsLeft -= 1
        let ownsCore = spinner.value.core != nil
        _ = turn(engine, groupIndex, looksForAnswers: ownsCore && hasPushed ? looksAtOnce : 0)
        var looksLeft = near.value.isLent ? looksWhileBorrowing : ownsCore ? looksPerHelp : 0
        while looksLeft > 0, !reply.isAnswered {
            looksLeft -= 1
            if hasNews(engine) {
                _ = turn(engine, groupIndex)
            } else {
                // Other members write the doorbells too, so polling them as well as the counter rows would wait for
                // both.
                takeDoorbells()
                guard mayHelp(groupIndex), ownsCore || spinner.value.giveWay() else { break }
            }
        }
        // The loop does the work that these turns have left.
        groupTable.value.noteChanged(groupIndex)
    }

    /// Returns true if no earlier work of this thread has to come first.
    private func mayBeginToHelp(_ groupIndex: Int) -> Bool {
        near.value.helpsLeft > 0 && !near.value.isDelivering && work.value.jobs.isEmpty && mayHelp(groupIndex)
    }

    /// True if there is nothing to do for other groups and other tasks.
    private func mayHelp(_ groupIndex: Int) -> Bool {
        !poller.isWorkLeft && groupTable.value.changed.isEmpty(but: groupIndex)
    }

    /// Prepares for a task on another thread to run the loop while the poller's thread sleeps.
    func beginBorrowing() {
        poller.progress.unpark()
        spinner.value.noteWork()
        near.value.isLent = true
        near.value.helpsLeft = 1
    }

    /// Ends a task's use of the loop for a group; `sayAsleep` announces that the poller's thread sleeps again. Returns
    /// false if that thread must be woken.
    func endBorrowing(for groupIndex: Int, sayingSo sayAsleep: () -> Void) -> Bool {
        defer {
            near.value.isLent = false
            poller.progress.park()
        }
        sayAsleep()
        return mayRest(groupIndex)
    }

    private func mayRest(_ groupIndex: Int) -> Bool {
        for _ in 0..<turnsToRest {
            takeDoorbells()
            guard let engine = groupTable.value[groupIndex], work.value.jobs.isEmpty, mayHelp(groupIndex) else { break }
            groupTable.value.forgetChanged()
            guard turnOfTask(engine, groupIndex) else {
                // A command that the turn has left woke no thread.
                guard !poller.isWorkLeft else { break }
                guard engine.value.isAwaited else { return true }
                groupTable.value.noteAwaited(groupIndex)
                let nextDeadline = min(engine.value.deadline ?? .max, delayMeter.deadline)
                return nextDeadline >= sleepLimit
            }
        }
        // The last turn may have left work that only the thread may do.
        groupTable.value.noteChanged(groupIndex)
        return false
    }

    /// Runs one turn, if it may find work.
    private func turnOfTask(_ engine: ThreadBound<GroupEngine>.Place, _ groupIndex: Int) -> Bool {
        // Hiding the task-local values takes as long as a short turn. A group that is in no view has to look for
        // callers all the same.
        guard !engine.value.isActive || engine.value.mayHaveNews else { return false }
        var turns = TurnsOfTask(loop: .passUnretained(self), groupIndex: groupIndex, engine: engine, awaited: nil)
        turns.run()
        return turns.hasWorked
    }

    // MARK: - Commands, on the poller's thread

    /// Adds a group, which becomes active when every member hosts it.
    func add(_ engine: consuming GroupEngine, at groupIndex: Int) {
        if let failure { engine.fail(failure) }
        groupTable.value.add(ThreadBound(engine), at: groupIndex)
        enter(groupIndex)
    }

    /// Removes a group that could not be registered.
    package func remove(groupIndex: Int, because error: LockstepError) {
        guard let engine = groupTable.value[groupIndex] else { return }
        engine.value.close(error)
        groupTable.value.remove(groupIndex)
    }

    /// Runs `body` between two turns, with access to the memory of all members.
    package func withFabric<Value>(_ body: (any Fabric, ClusterView) -> Value) -> Value { body(fabric, view) }

    /// The mode of the thread when it is idle: it spins, or shares its core.
    package var mode: NodeStatus.Mode { spinner.value.core == nil ? .sharing : .spinning }

    /// Runs a call that a member has sent to this member alone.
    package func serve(_ call: MemberCall) {
        guard let engine = groupTable.value[call.group] else {
            return call.refuse("The member does not host \"\(call.group)\".")
        }
        engine.value.serve(call, in: view.number)
    }

    /// Returns the replica of a group; nil once the loop has ended, since a dedicated thread may be busy long after.
    package func replica(groupIndex: Int) -> (any Replica)? {
        isStopped ? nil : groupTable.value[groupIndex]?.value.features.replica
    }

    /// True if a group delivers nothing more.
    package func hasFailed(groupIndex: Int) -> Bool { groupTable.value[groupIndex]?.value.hasFailed ?? true }

    /// True if the replica of a group has still to be given its state.
    func lacksState(groupIndex: Int) -> Bool { groupTable.value[groupIndex]?.value.backlog != nil }

    /// Adds a caller that waits until a group has enough replicas.
    func add(_ waiter: ReplicaWaiter) {
        replicaWaiters.append(waiter)
        answerReplicaWaiters()
    }

    /// Answers the callers whose wait for a replica is over.
    func answerReplicaWaiters() {
        for waiter in replicaWaiters {
            if let failure {
                waiter.reply.fail(failure)
            } else if catalogue.state.replicaCount(of: waiter.group) >= waiter.count {
                waiter.reply.succeed(())
            }
        }
        // This also removes the callers that have given up.
        replicaWaiters.removeAll { $0.reply.isAnswered }
    }

    /// Answers when this node may leave: when others have the state of its replicas.
    package func noteLeaving(_ reply: PendingReply) {
        leaveWaiters.append(reply)
        answerLeaveWaiters()
        if !leaveWaiters.isEmpty { announce(.leaving) }
    }

    /// Answers the callers that wait to leave if this node may leave or, with `unheard`, if the catalogue has not
    /// recorded that it is leaving.
    package func answerLeaveWaiters(unheard: Bool = false) {
        guard !leaveWaiters.isEmpty else { return followLeaving() }
        let isFree = catalogue.state.mayLeave(view)
        guard failure != nil || isFree || unheard && !catalogue.state.isLeaving(view) else { return }
        if isFree { mayLeave = true }
        for waiter in leaveWaiters { waiter.succeed(()) }
        leaveWaiters.removeAll()
    }

    /// Checks again whether this node may leave, after it was told so. Other members may have died since, and newcomers
    /// may need its state: then it stays until they have it.
    private func followLeaving() {
        guard let mayLeave, failure == nil else { return }
        let isFree = catalogue.state.mayLeave(view)
        guard isFree != mayLeave else { return }
        self.mayLeave = isFree
        if !isFree { announce(.leaving) }
        membership.noteLeaving(isFree)
    }

    /// Returns whether this node has the state of a group, and the error with which it refuses calls; nil if it hosts no such group.
    package func replicaState(of group: GroupID) -> (hasState: Bool, refusal: LockstepError?)? {
        groupTable.value[group].map { ($0.value.hasState, $0.value.queue.refusal) }
    }

    /// Sets whether this member runs a group's effects.
    func setRunsEffects(_ runsEffects: Bool, groupIndex: Int) {
        groupTable.value[groupIndex]?.value.setRunsEffects(runsEffects)
        groupTable.value.noteAwaited(groupIndex)
    }

    /// Returns a group's status on this node, including its replica's.
    func status(groupIndex: Int, _ replica: ReplicaStatus, stateHash: UInt64?, log: GroupLog?) -> GroupStatus? {
        guard let engine = groupTable.value[groupIndex],
            let placement = catalogue.state.placement(of: engine.value.group, in: view)
        else { return nil }
        var status = GroupStatus(
            group: engine.value.group,
            isActive: engine.value.isActive,
            poller: poller.index,
            missing: catalogue.state.missing(in: engine.value.group, of: view),
            placement: placement,
            transfer: transfer(to: groupIndex),
            load: engine.value.durable?.load,
            level: engine.value.active?.value.part.level,
            updates: replica.figures.updates,
            calls: replica.figures.calls,
            entries: replica.figures.entries,
            stateHash: stateHash,
            timers: replica.effects.timers,
            outbox: replica.effects.outbox,
            slow: engine.value.slowMembers(at: now()),
            divergence: replica.figures.divergence,
            storage: log.flatMap { catalogue.state.durable($0.group)?.status(of: $0) }
        )
        status.stateLoss = catalogue.state.stateLoss(of: engine.value.group)
        status.notes = replica.figures.notes.map(\.text)
        return status
    }

    /// Ends every group. With `deliversTheRest`, first delivers the messages that can still be delivered.
    package func fail(_ error: LockstepError, deliversTheRest: Bool = true) {
        guard failure == nil else { return }
        if deliversTheRest { deliverTheRest() }
        failure = error
        deferredView.reset()
        for engine in groupTable.value.engines { engine?.value.fail(error) }
        if isFirst { membership.endCalls(because: error) }
        endSpreading()
        answerReplicaWaiters()
        answerLeaveWaiters()
    }

    /// Ends every group because the node has left in good order, and lets the durable replicas write their last snapshots.
    func retire(because error: LockstepError) {
        guard failure == nil else { return }
        deliverTheRest()
        for engine in groupTable.value.engines.compactMap(\.self) where engine.value.isWhole {
            if let durable = engine.value.durable { durable.retire(then: poller.retained.beginCapture()) }
        }
        fail(error, deliversTheRest: false)
    }

    private func deliverTheRest() {
        // The first turn delivers the stable messages; further turns deliver the messages that other members are about
        // to finish. The turns are few, because a sender may never stop.
        groupTable.value.noteAllDoorbells()
        for engine in groupTable.value.engines { engine?.value.features.buffer?.noteEnd() }
        for _ in 0..<turnsToTheEndMax where !isStopped && turn() {}
    }

    /// Fails the sent, unanswered calls with an unknown outcome. The groups may continue later.
    package func failInFlight(_ error: LockstepError) {
        for engine in groupTable.value.engines { engine?.value.failInFlight(error) }
    }

    /// Ends the loop; calls that wait fail.
    package func stop(because error: LockstepError) {
        fail(error)
        for engine in groupTable.value.engines { engine?.value.close(error) }
        bulk?.close()
        isStopped = true
    }

    // MARK: - Deadlines

    private var deadline: Int64? {
        var least = delayMeter.deadline
        if isFirst, let deadline = membership.callDeadline { least = min(least, deadline) }
        forEachAwaited { least = min(least, $0.value.deadline ?? .max) }
        return least == .max ? nil : least
    }

    /// Visits the groups that have waiters. It runs before each sleep, so it builds no list of them.
    private func forEachAwaited(_ body: (ThreadBound<GroupEngine>.Place) -> Void) {
        groupTable.value.forgetAnswered()
        for groupIndex in groupTable.value.awaited {
            if let engine = groupTable.value[groupIndex] { body(engine) }
        }
    }

    private func expire() {
        let now = LockstepThreads.now()
        if isFirst { membership.expireCalls(at: now) }
        if delayMeter.deadline <= now { delayMeter.sample(self, at: now) }
        forEachAwaited { engine in
            engine.value.watchLags(at: now)
            guard let deadline = engine.value.deadline, deadline <= now else { return }
            let reason = whyWaiting(engine)
            engine.value.expire(at: now, because: reason, while: progress(of: engine.value.group))
        }
    }

    private func whyWaiting(_ engine: ThreadBound<GroupEngine>.Place) -> LockstepError {
        let group = engine.value.group
        let missing = catalogue.state.missing(in: group, of: view)
        if let suspension = catalogue.state.suspension(of: group) { return LockstepError.suspended(group, suspension) }
        if isWedged {
            return LockstepError(
                .notExecuted,
                """
                The call to "\(group)" did not run: the members agreed on no new view before its deadline. Check with \
                `lockstep status` that a majority of them is running.
                """
            )
        }
        if progress(of: group) != nil {
            return LockstepError(.notExecuted, "The call to \"\(group)\" did not run before its deadline.")
        }
        guard !engine.value.isActive, !missing.isEmpty else {
            return LockstepError(
                .notExecuted,
                """
                The call did not run: the ring of "\(group)" stayed full until the deadline, because a member does not \
                keep up. `lockstep status` shows the members that are behind.
                """
            )
        }
        return LockstepError(
            .groupNotActive,
            "The group \"\(group)\" waits for \(missing.joined(separator: ", ")). Host it on every member."
        )
    }
}
