import LockstepFabric
import LockstepProtocol
import Synchronization

/// Asks the pollers and the dedicated threads of a node about their groups, and keeps the last answers.
///
/// A thread gets no second question before it has answered the first, so questions do not pile up at a stuck one.
///
/// Groups at rest are in no processor's cache, and reading one takes about 5 µs. So a node with many groups passes over those
/// that have had no work since they were read, apart from a complete reading every ten seconds.
final class GroupSurvey: Sendable {
    /// The longest wait for the pollers. The report has the former figures of a poller that answers later.
    private static let answerTimeout = Duration.milliseconds(100)
    /// The groups that a poller reads between two turns, so that updates wait for microseconds only.
    private static let groupsPerTurn = 32
    /// The number of groups up to which every reading is complete.
    static let fewGroups = 100
    private static let completeInterval: Int64 = 10_000_000_000

    private enum Question: Hashable {
        case poller(Int)
        case replica(groupIndex: Int)
    }

    private struct PollerAnswer {
        var report = NodeReport.PollerReport()
        /// The fullest resources of the poller's groups since its last complete reading.
        var resources: [ResourceUse] = []
        /// The time from which its next reading is complete.
        var completeAt = Int64.min

        /// Begins a reading, and returns whether it is complete.
        mutating func begin(groups: Int) -> Bool {
            guard groups <= fewGroups || now() >= completeAt else { return false }
            resources = []
            completeAt = now() + completeInterval
            return true
        }
    }

    private struct State {
        var pollers: [PollerAnswer] = []
        /// The catalogue at the first poller's last answer.
        var catalogue: CatalogueState?
        /// The last answers about each group, by its index.
        var groups: [NodeReport.Group?] = []
        /// The groups that pollers have read since the last reading.
        var fresh: [Int] = []
        /// The fresh groups in which a member was behind.
        var delayed: [Int] = []
        /// The last resources of the replicas that work without their poller, by their groups' indices.
        var apart: [Int: [ResourceUse]] = [:]
        /// The unanswered questions, with the time at which and the look in which they were asked.
        var open: [Question: (time: Int64, look: Int)] = [:]
        /// The present round of questions. It does not wait for those that an earlier look has given up.
        var look: (number: Int, unanswered: Int, finished: PendingReply?) = (0, 0, nil)

        mutating func begin(_ question: Question) -> Bool {
            guard open[question] == nil else { return false }
            open[question] = (now(), look.number)
            look.unanswered += 1
            return true
        }

        mutating func end(_ question: Question) {
            guard open.removeValue(forKey: question)?.look == look.number else { return }
            look.unanswered -= 1
            if look.unanswered == 0 { look.finished.take()?.succeed(()) }
        }

        func seconds(of question: Question) -> Double { open[question].map { Double(now() - $0.time) / 1e9 } ?? 0 }
    }

    private let state = Mutex(State())
    private let hasFoundReady = Atomic(false)

    /// True if a report has found the node ready. From then on, the creation of another group does not make the node unready at once.
    var wasReady: Bool { hasFoundReady.load(ordering: .relaxed) }

    func noteReady() { hasFoundReady.store(true, ordering: .relaxed) }

    /// The cluster's groups at the last reading; nil if the first poller has never answered.
    var catalogue: CatalogueState? { state.withLock { $0.catalogue } }

    /// Adds the pollers, the groups in the order of their hosting, and their resources. One reading may run at a time.
    func read(_ registry: GroupRegistry, into report: inout NodeReport) async {
        let pollers = registry.pollers.all
        let channels = registry.hosted
        let groupIndices = channels.map { $0.groupIndex }
        let lastIndex = groupIndices.last ?? 0
        state.withLock { state in
            while state.pollers.count < pollers.count { state.pollers.append(PollerAnswer()) }
            while state.groups.count <= lastIndex { state.groups.append(nil) }
            // Deleted groups leave their indices.
            let hosted = Set(groupIndices)
            for groupIndex in state.groups.indices where !hosted.contains(groupIndex) {
                state.groups[groupIndex] = nil
                state.apart[groupIndex] = nil
            }
        }
        await ask(pollers) { [self] loop, poller in
            let isComplete = state.withLock { $0.pollers[poller.index].begin(groups: groupIndices.count) }
            read(groupIndices[...], in: loop, of: poller, isComplete: isComplete)
        }
        // A sleeping poller first notices a lag when it is asked. A second look shows whether the lag lasts.
        if case let delayed = state.withLock({ $0.delayed }), !delayed.isEmpty {
            await sleepUnlessCancelled(for: NodeReport.Group.shortDelay)
            await ask(pollers) { [self] in read(delayed[...], in: $0, of: $1, isComplete: false) }
        }
        let (fresh, isAnswered) = state.withLock { state in
            state.delayed = []
            return (Set(exchange(&state.fresh, with: [])), pollers.allSatisfy { state.open[.poller($0.index)] == nil })
        }
        // The queues of a stuck poller still grow.
        for (groupIndex, channel) in zip(groupIndices, channels) where fresh.contains(groupIndex) || !isAnswered {
            read(channel)
        }
        let known = state.withLock { $0 }
        for use in (known.pollers.map(\.resources) + known.apart.values).joined() {
            report.resources.keepFullest(use, of: use.group)
        }
        report.pollers = pollers.map { poller in
            var report = known.pollers[poller.index].report
            report.busySeconds = known.seconds(of: .poller(poller.index))
            if report.busySeconds > 0 { report.mode = .busy }
            return report
        }
        report.groups = groupIndices.indices.map { index in
            var group = known.groups[groupIndices[index]] ?? NodeReport.Group(channels[index])
            group.busySeconds = max(
                report.pollers[group.poller].busySeconds, known.seconds(of: .replica(groupIndex: groupIndices[index])))
            return group
        }
    }

    /// Asks the pollers that have no open question, and waits for their answers or until the timeout.
    private func ask(_ pollers: [Poller], _ question: @escaping @Sendable (PollerLoop, Poller) -> Void) async {
        let finished = PendingReply(onCancel: .ends)
        let free = state.withLock { state in
            state.look = (state.look.number + 1, 0, finished)
            return pollers.filter { state.begin(.poller($0.index)) }
        }
        guard !free.isEmpty else { return }
        // The question of a poller that does not answer in time stays open, and the report uses its last figures.
        try? await finished.value(as: Void.self, within: Self.answerTimeout, or: "") {
            for poller in free { poller.run { question($0, poller) } }
        }
    }

    /// Reads those of the groups that belong to a poller, some in each turn, and then answers its question.
    private func read(_ groupIndices: ArraySlice<Int>, in loop: PollerLoop, of poller: Poller, isComplete: Bool) {
        let catalogue = loop.catalogue.state
        for groupIndex in groupIndices.prefix(Self.groupsPerTurn)
        where isComplete || loop.groupTable.value[groupIndex]?.value.restingView != loop.view.number {
            read(groupIndex, in: loop, of: poller, catalogue)
        }
        if case let rest = groupIndices.dropFirst(Self.groupsPerTurn), !rest.isEmpty {
            poller.run { [self] in read(rest, in: $0, of: poller, isComplete: isComplete) }
            return
        }
        let report = NodeReport.PollerReport(mode: loop.mode, isWedged: loop.isWedged)
        state.withLock { state in
            state.pollers[poller.index].report = report
            if poller.index == 0 { state.catalogue = catalogue }
            state.end(.poller(poller.index))
        }
    }

    private func read(_ groupIndex: Int, in loop: PollerLoop, of poller: Poller, _ catalogue: CatalogueState) {
        guard let replica = loop.replica(groupIndex: groupIndex), let engine = loop.groupTable.value[groupIndex] else {
            return
        }
        let name = engine.value.group.name
        var (groupState, reason) = engine.value.state(in: loop.view, catalogue)
        if groupState == .restoring || groupState == .recovering { reason = loop.progress(of: engine.value.group) }
        let waitsForRollout =
            [.waiting, .recovering, .suspended].contains(groupState)
            && catalogue.isInRollout(engine.value.group, in: loop.view)
        let isVoting =
            groupState == .suspended
            && catalogue.isInterruptedByVote(
                engine.value.group, in: loop.view, isLive: engine.value.durable?.isLive == true)
        let isBeingAdded =
            [.waiting, .recovering, .suspended].contains(groupState) && wasReady
            && catalogue.isBeingCreated(engine.value.group)
        let pauseView = isVoting || isBeingAdded ? loop.view.number : nil
        let delayedBy = engine.value.isActive && !engine.value.hasFailed ? engine.value.slowMembers(at: now()) : []
        let early = ResourceUse(.waitingCalls, engine.value.early.count, of: CallLimit.waitingMax)
        let backlog = ResourceUse(.transferBacklog, engine.value.backlog?.bytes ?? 0, of: Backlog.bytesMax)
        let buffer = engine.value.features.buffer?.bufferUse
        // A dedicated thread and a log work on without a turn.
        let isApart = buffer != nil || engine.value.durable != nil
        engine.value.restingView = groupState == .active && delayedBy.isEmpty && !isApart ? loop.view.number : nil
        let isFree = state.withLock { state in
            state.fresh.append(groupIndex)
            if state.groups[groupIndex] == nil {
                state.groups[groupIndex] = NodeReport.Group(name: name, poller: poller.index)
            }
            state.groups[groupIndex]?.note(groupState, reason, delayedBy, waitsForRollout: waitsForRollout)
            state.groups[groupIndex]?.stateLoss = catalogue.stateLoss(of: engine.value.group)
            state.groups[groupIndex]?.noteCommonPause(in: pauseView, at: now())
            if !delayedBy.isEmpty { state.delayed.append(groupIndex) }
            state.pollers[poller.index].resources.keepFullest(early, of: name)
            state.pollers[poller.index].resources.keepFullest(backlog, of: name)
            if let buffer { state.pollers[poller.index].resources.keepFullest(buffer, of: name) }
            return state.begin(.replica(groupIndex: groupIndex))
        }
        guard isFree else { return }
        replica.inspect { [self] replica in
            let figures = replica?.figures ?? ReplicaFigures()
            let resources = (replica as? any ActorReplicaState)?.resources ?? []
            state.withLock { state in
                state.groups[groupIndex]?.replica = figures
                if isApart {
                    state.apart[groupIndex] = resources.map { ResourceUse($0.kind, $0.used, of: $0.limit, group: name) }
                } else {
                    for use in resources { state.pollers[poller.index].resources.keepFullest(use, of: name) }
                }
                state.end(.replica(groupIndex: groupIndex))
            }
        }
    }

    /// Reads the numbers that need no poller, and lets the queue measure updates from now on.
    private func read(_ channel: CallChannel) {
        let queue = channel.queue
        let groupIndex = channel.groupIndex
        let name = channel.group.name
        let histogram =
            queue.state.withLock { $0.sampler.histogram }
            ?? DurationHistogram(DurationHistogram.updatesName, [("group", name)])
        let (failure, replicas, senders, queries, ring) = queue.state.withLock { state in
            state.sampler.resume(into: histogram)
            let ring = state.ring.map { ResourceUse(.ring, $0.claims.usedBytes, of: $0.range.count) }
            return (
                state.failure, state.replicas, state.waiting.count, state.queries.count + state.unordered.count, ring
            )
        }
        let calls = ResourceUse(.waitingCalls, max(senders, queries, queue.waiters.count), of: CallLimit.waitingMax)
        let kept = queue.changes.use
        let counts = histogram.counts
        let uses = [calls, kept.changes, kept.bytes, ring, channel.past.withLock { $0 }?.use]
        state.withLock { state in
            var group = state.groups[groupIndex].take() ?? NodeReport.Group(channel)
            group.replicas = replicas
            group.waitingSenders = senders
            if counts.count > 0 { group.latency = counts }
            if let failure { group.note(.failed, failure.message, []) }
            state.groups[groupIndex] = group
            for case let use? in uses { state.pollers[group.poller].resources.keepFullest(use, of: name) }
        }
    }
}

extension GroupEngine {
    /// Returns the state of the group, apart from a failure, which its queue knows.
    func state(in view: ClusterView, _ catalogue: CatalogueState) -> (NodeReport.Group.State, reason: String?) {
        if let dispute = catalogue.dispute(in: group) { return (.suspended, dispute.message) }
        if let suspension = catalogue.suspension(of: group) {
            return (.suspended, LockstepError.suspended(group, suspension).message)
        }
        if backlog != nil || catalogue.isAdmitting(group, in: view) { return (.restoring, nil) }
        if isActive { return (durable?.isLive == false ? .recovering : .active, nil) }
        if catalogue.durable(group)?.stage == .recovering { return (.recovering, nil) }
        if queue.refusal != nil { return (.spare, nil) }
        let missing = catalogue.missing(in: group, of: view)
        return (.waiting, missing.isEmpty ? nil : "It waits for \(missing.joined(separator: ", ")) to host it.")
    }
}

extension NodeReport.Group {
    fileprivate init(_ channel: CallChannel) { self.init(name: channel.group.name, poller: channel.queue.poller.index) }

    /// Changes the state, unless the group has failed: that lasts, and its poller may not know it.
    fileprivate mutating func note(
        _ state: State, _ reason: String?, _ delayedBy: [GroupStatus.SlowMember], waitsForRollout: Bool = false
    ) {
        guard self.state != .failed else { return }
        self.waitsForRollout = waitsForRollout
        self.state = state
        self.reason = reason
        self.delayedBy = delayedBy
    }
}
