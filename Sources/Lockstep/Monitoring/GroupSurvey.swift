import LockstepFabric
import LockstepProtocol
import Synchronization

/// Asks the pollers and the dedicated threads of a node about their groups, and keeps the last answers.
///
/// A thread gets no second question before it has answered the first, so questions do not pile up at a stuck one.
final class GroupSurvey: Sendable {
    private static let patience = Duration.milliseconds(100)
    /// The groups that a poller reads between two turns, so that updates wait for microseconds only.
    private static let groupsPerTurn = 32

    private enum Question: Hashable {
        case poller(Int)
        case replica(shard: Int)
    }

    private struct State {
        var pollers: [Int: NodeReport.PollerReport] = [:]
        var groups: [Int: GroupReport] = [:]
        var replicas: [Int: ReplicaFigures] = [:]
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

    /// Returns the pollers, and the groups in the order of their hosting. One reading may run at a time.
    func read(_ registry: GroupRegistry) async -> ([NodeReport.PollerReport], [GroupReport]) {
        let channels = registry.hosted.sorted { $0.shard < $1.shard }
        await ask(registry.pollers.all, about: channels)
        // A sleeping poller first notices a lag when it is asked. A second look shows whether the lag lasts.
        let delayed = state.withLock { state in channels.filter { state.groups[$0.shard]?.delayedBy.isEmpty == false } }
        if !delayed.isEmpty {
            try? await sleep(for: GroupReport.shortDelay)
            await ask(registry.pollers.all, about: delayed)
        }
        let known = state.withLock { $0 }
        let pollers = registry.pollers.all.map { poller in
            var report = known.pollers[poller.index] ?? NodeReport.PollerReport()
            report.busySeconds = known.seconds(of: .poller(poller.index))
            if report.busySeconds > 0 { report.mode = .busy }
            return report
        }
        let groups = channels.map { channel in
            var group = known.groups[channel.shard] ?? GroupReport(channel)
            group.replica = known.replicas[channel.shard] ?? group.replica
            group.busySeconds = max(
                pollers[group.poller].busySeconds, known.seconds(of: .replica(shard: channel.shard)))
            group.read(channel.queue)
            if let past = channel.past.withLock({ $0 }) { group.resources.append(past.use) }
            return group
        }
        return (pollers, groups)
    }

    /// Asks the pollers that have no open question, and waits for their answers or until the patience ends.
    private func ask(_ pollers: [Poller], about channels: [CallChannel]) async {
        let finished = PendingReply(onCancel: .ends)
        let free = state.withLock { state in
            state.look = (state.look.number + 1, 0, finished)
            return pollers.filter { state.begin(.poller($0.index)) }
        }
        guard !free.isEmpty else { return }
        try? await finished.value(as: Void.self, within: Self.patience, or: "") {
            for poller in free { ask(poller, about: channels.filter { $0.queue.poller === poller }[...]) }
        }
    }

    private func ask(_ poller: Poller, about channels: ArraySlice<CallChannel>) {
        poller.run { [self] loop in
            let catalogue = loop.catalogue.state
            for channel in channels.prefix(Self.groupsPerTurn) { read(channel, in: loop, catalogue) }
            let rest = channels.dropFirst(Self.groupsPerTurn)
            guard rest.isEmpty else { return ask(poller, about: rest) }
            let report = NodeReport.PollerReport(mode: loop.mode, isWedged: loop.isWedged)
            state.withLock { state in
                state.pollers[poller.index] = report
                state.end(.poller(poller.index))
            }
        }
    }

    private func read(_ channel: CallChannel, in loop: PollerLoop, _ catalogue: CatalogueState) {
        let shard = channel.shard
        guard let replica = loop.replica(shard: shard), let engine = loop.shards.value[shard] else { return }
        var group = GroupReport(channel)
        (group.state, group.reason) = engine.value.state(in: loop.view, catalogue)
        if engine.value.isActive, group.state != .failed { group.delayedBy = engine.value.slowMembers(at: now()) }
        group.resources = [
            ResourceUse(.waitingCalls, engine.value.early.count, of: CallLimit.waitingMax),
            ResourceUse(.transferBacklog, engine.value.backlog?.bytes ?? 0, of: Backlog.bytesMax),
        ]
        if let buffer = replica.bufferUse { group.resources.append(buffer) }
        let isFree = state.withLock { state in
            state.groups[shard] = group
            return state.begin(.replica(shard: shard))
        }
        guard isFree else { return }
        replica.inspect { [self] replica in
            let figures = replica?.figures
            state.withLock { state in
                state.replicas[shard] = figures
                state.end(.replica(shard: shard))
            }
        }
    }
}

extension ShardEngine {
    fileprivate func state(in view: View, _ catalogue: CatalogueState) -> (GroupReport.State, reason: String?) {
        let (failure, refusal) = queue.state.withLock { ($0.failure, $0.refusal) }
        if let failure { return (.failed, failure.message) }
        if let suspension = catalogue.suspension(of: group) {
            return (.suspended, LockstepError.suspended(group, suspension).message)
        }
        if backlog != nil { return (.restoring, nil) }
        if isActive { return (durable?.isLive == false ? .recovering : .active, nil) }
        if catalogue.durable(group)?.stage == .recovering { return (.recovering, nil) }
        if refusal != nil { return (.spare, nil) }
        let missing = catalogue.missing(in: group, of: view)
        return (.waiting, missing.isEmpty ? nil : "It waits for \(missing.joined(separator: ", ")) to host it.")
    }
}

extension GroupReport {
    fileprivate init(_ channel: CallChannel) { self.init(name: channel.group.name, poller: channel.queue.poller.index) }

    /// Adds the numbers that need no poller, and lets the queue measure updates from now on.
    fileprivate mutating func read(_ queue: SendQueue) {
        let histogram =
            queue.state.withLock { $0.sampler.histogram }
            ?? DurationHistogram(DurationHistogram.updatesName, [("group", name)])
        var calls = queue.waiters.count
        let ring = queue.state.withLock { state in
            calls = max(calls, state.waiting.count, state.queries.count + state.unordered.count)
            state.sampler.resume(into: histogram)
            (replicas, waitingSenders) = (state.replicas, state.waiting.count)
            return state.ring.map { ResourceUse(.ring, $0.claims.usedBytes, of: $0.range.count) }
        }
        let kept = queue.changes.use
        resources += [ResourceUse(.waitingCalls, calls, of: CallLimit.waitingMax), kept.changes, kept.bytes]
        if let ring { resources.append(ring) }
        if case let counts = histogram.counts, counts.count > 0 { latency = counts }
    }
}
