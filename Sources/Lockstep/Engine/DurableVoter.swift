import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// A host's part in the recovery of a durable group and in the changes of its holders: it records the catalogue's vote on disk,
/// and then says so. It lives on the poller's thread.
final class DurableVoter {
    private let log: GroupLog
    private let announce: @Sendable (DurableEntry.Update) -> Void
    /// The last vote that was queued for the disk.
    private var recorded: Vote?
    /// The work for that vote that may have to wait.
    private var task: Task<Void, any Error>?
    private var warning: (text: String, task: Task<Void, any Error>)?

    init(_ log: GroupLog, on poller: Poller) {
        self.log = log
        announce = { [group = log.group.name] update in poller.run { $0.announce(.durable(group: group, update)) } }
    }

    func follow(_ entry: DurableEntry, in view: View) {
        guard entry.directory(of: view.me.incarnation) != nil else { return }
        warn(of: entry.suspension)
        log.owesVote.store(entry.waits(for: view.me.incarnation), ordering: .relaxed)
        let vote = entry.stage == .recovering ? Vote(term: entry.vote.term) : entry.vote
        guard vote != recorded else { return }
        recorded = vote
        task?.cancel()
        guard entry.stage != .recovering else { return offer(promising: vote, in: view) }
        if entry.stage == .established { log.node.acceptedLosses.withLock { _ = $0.remove(log.group.name) } }
        let proposed = entry.stage == .voting ? vote.sets.last?.id : nil
        log.record(vote, isHolder: entry.isHolder(view.me.incarnation)) { [announce, identity = log.node.identity] in
            if let proposed { announce(.voted(proposed, directory: identity)) }
        }
        if let proposed { voteForEnded(entry, proposed, in: view) }
    }

    private func offer(promising vote: Vote, in view: View) {
        let promised = PendingReply(onCancel: .ends)
        log.record(vote, isHolder: false) { promised.succeed(()) }
        task = Task { [log, announce] in
            try await promised.value(as: Void.self)
            let history = log.reader.history
            let stored = history.stored
            // A holder that is cut off may still answer leased queries.
            if !Set(stored.vote.sets.flatMap(\.holders.values)).isSubset(of: view.members.map(\.name)) {
                try await sleep(for: .nanoseconds(max(0, log.node.formerLeasesEnd - now())))
            }
            let isDamaged = history.isDamaged && log.node.rules.contains(.tornOrDamaged)
            announce(
                .offer(
                    LogOffer(
                        vote: stored.vote, end: history.end, isDamaged: isDamaged,
                        acceptsLoss: log.node.acceptedLosses.withLock { $0.contains(log.group.name) },
                        skips: history.skips),
                    term: vote.term))
        }
    }

    /// Records the vote in the directories of this host's former holders, as soon as their processes have released them. So the last
    /// process of a host goes on alone, and the others cannot recover without it.
    private func voteForEnded(_ entry: DurableEntry, _ proposed: HolderSet.ID, in view: View) {
        let ended = entry.awaitedVoters.keys.sorted().compactMap { entry.hosts[$0] }.filter { host in
            host.host.isShared(with: view.me.traits.host) && !entry.isHolder(host.incarnation)
                && host.incarnation != view.me.incarnation
        }
        guard !ended.isEmpty else { return }
        task = Task { [log, announce, vote = entry.vote] in
            var (left, pause) = (ended.map(\.directory), Duration.milliseconds(1))
            while !left.isEmpty {
                for directory in left {
                    try Task.checkCancellation()
                    let hasVoted = try? await NodeLog.read(within: .seconds(3600)) {
                        try log.record(vote, in: directory.path, as: directory.identity)
                    }
                    if hasVoted == true { announce(.voted(proposed, directory: directory.identity)) }
                    if hasVoted != nil { left.removeAll { $0.identity == directory.identity } }
                }
                try await sleep(for: pause)
                pause = min(pause * 2, .seconds(1))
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

    func stop() {
        task?.cancel()
        warn(of: nil)
    }
}
