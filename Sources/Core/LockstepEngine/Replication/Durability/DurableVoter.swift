import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// A host's part in the recovery of a durable group and in the changes of its holders: it records the catalogue's vote on disk,
/// and then says so. It lives on the poller's thread.
final class DurableVoter {
    private let log: GroupLog
    private let poller: Poller
    private var dropping: Task<Void, any Error>?
    private let clock: HybridClock?
    private let announce: @Sendable (DurableEntry.Update) -> Void
    /// The last vote that was queued for the disk.
    private var recorded: Vote?
    /// The offer for that vote, which may have to wait.
    private var task: Task<Void, any Error>?
    private var warning: (text: String, task: Task<Void, any Error>)?

    init(_ log: GroupLog, on poller: Poller, clock: HybridClock?) {
        self.clock = clock
        self.log = log
        self.poller = poller
        announce = { [group = log.group.name] update in poller.run { $0.announce(.durable(group: group, update)) } }
    }

    func follow(_ entry: DurableEntry, in view: ClusterView) {
        // A directory that has promised a later term records nothing until the next view has raised the term.
        guard entry.directory(of: view.me.incarnation) != nil, !entry.isOutbid(by: view.me.incarnation) else { return }
        warn(of: entry.suspension)
        log.owesVote.store(entry.waits(for: view.me.incarnation), ordering: .relaxed)
        let vote = entry.stage == .recovering ? Vote(term: entry.vote.term) : entry.vote
        guard vote != recorded else { return }
        recorded = vote
        cancelWork()
        guard entry.stage != .recovering else { return offer(promising: vote, in: view) }
        if entry.stage == .established { log.node.acceptedLosses.withLock { _ = $0.remove(log.group.name) } }
        // A returning node learns an established set with each group that it hosts.
        if entry.stage == .established, !entry.isHolder(view.me.incarnation) { return log.recordLater(vote) }
        let proposed = entry.stage == .voting ? vote.sets.last?.id : nil
        log.record(vote, isHolder: entry.isHolder(view.me.incarnation)) { [announce, identity = log.node.identity] in
            if let proposed { announce(.voted(proposed, directory: identity)) }
        }
        if let proposed, view.voters == nil { voteForEnded(entry, proposed, in: view) }
    }

    /// Frees this directory's history a while after the group has stopped needing it.
    func planDrop(_ entry: DurableEntry, isReplica: Bool) {
        guard !isReplica, Self.canDrop(log, entry) else { return cancelDrop() }
        guard dropping == nil else { return }
        let log = log
        // On the poller, so that no state transfer can begin between the check and the drop.
        let drop: @Sendable (PollerLoop) -> Void = { loop in
            let isSpare =
                loop.catalogue.state.placement(of: log.group, in: loop.view)?.spares.contains(loop.view.me.name) == true
            guard isSpare, log.session == nil, let entry = loop.catalogue.state.durable(log.group),
                DurableVoter.canDrop(log, entry)
            else { return }
            log.node.logger.info("a former replica frees its history", metadata: ["group": "\(log.group)"])
            log.dropHistory()
        }
        dropping = Task { [poller] in
            try await sleep(for: log.policy.formerHistoryLifetime)
            poller.run(drop)
        }
    }

    private static func canDrop(_ log: GroupLog, _ entry: DurableEntry) -> Bool {
        log.node.store.manifest.groups[log.group.name].map { entry.canSpare(log: $0.end, of: log.node.identity) }
            == true
    }

    private func cancelDrop() { dropping.take()?.cancel() }

    private func offer(promising vote: Vote, in view: ClusterView) {
        let promised = PendingReply(onCancel: .ends)
        log.record(vote, isHolder: false) { promised.succeed(()) }
        task = Task { [log, announce, clock] in
            try await promised.value(as: Void.self)
            let history = log.reader.history
            let stored = history.stored
            // A replica that is cut off may still answer leased queries, also if it is a reader.
            let names = Set(view.members.map(\.name))
            if let lease = stored.vote.sets.flatMap(\.leases).filter({ !names.contains($0.key) }).map(\.value).max() {
                let longest = max(lease, log.node.configuration.failureTimeout.nanoseconds)
                try await sleep(for: .nanoseconds(max(0, longest - (now() - log.node.lockedAt))))
            }
            let isDamaged = history.isDamaged && log.node.rules.contains(.tornOrDamaged)
            announce(
                .offer(
                    LogOffer(
                        vote: stored.vote, end: history.end, isDamaged: isDamaged,
                        acceptsLoss: log.node.acceptedLosses.withLock { $0.contains(log.group.name) },
                        skips: history.skips, obstacle: log.obstacle(in: history), betterBackups: stored.betterBackups,
                        snapshotVerdict: stored.snapshotVerdict,
                        level: log.schema.level, isPending: stored.comparison == .pending, time: clock?.present),
                    term: vote.term))
        }
    }

    /// Records the vote in the directories of this host's former voters, as soon as their processes have released them. So in a group
    /// that shrinks, the last process of a host goes on alone, and the others cannot recover without it.
    private func voteForEnded(_ entry: DurableEntry, _ proposed: HolderSet.ID, in view: ClusterView) {
        let ended = entry.awaitedVoters.keys.sorted().compactMap { entry.hosts[$0] }.filter { host in
            host.host.isShared(with: view.me.traits.host) && !entry.isHolder(host.incarnation)
                && host.incarnation != view.me.incarnation
        }
        for directory in ended.map(\.directory) {
            let address = ProxyVotes.Address(path: directory.path, identity: directory.identity)
            log.node.proxyVotes.record(entry.vote, of: log.group.name, at: address, beside: log.node) { [announce] in
                announce(.voted(proposed, directory: address.identity))
            }
        }
    }

    /// Logs the reason why the group waits, if it lasts.
    private func warn(of text: String?) {
        guard text != warning?.text else { return }
        warning?.task.cancel()
        warning = text.map { text in
            let task = Task { [log] in
                try await sleep(for: .seconds(1))
                log.node.logger.warning(
                    "a durable group is suspended", metadata: ["group": "\(log.group)", "reason": "\(text)"])
            }
            return (text, task)
        }
    }

    private func cancelWork() {
        task?.cancel()
        log.node.proxyVotes.cancel(log.group.name)
    }

    func stop() {
        cancelDrop()
        cancelWork()
        warn(of: nil)
    }
}
