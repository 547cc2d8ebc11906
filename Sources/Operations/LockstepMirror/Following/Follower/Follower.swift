import Lockstep
import LockstepLog

/// The loop of a mirror, which copies the logs of the primary cluster's durable groups into the mirror's directory.
///
/// 1. The follower connects to every member, and **polls** the members many times a second.
/// 2. A member answers a poll with a **report**, which lists the logs that the member holds, and where each log ends.
/// 3. For each group the follower chooses one member that holds the log, the group's **source**. The source sends the
///    group's entries and snapshots as a **stream**.
/// 4. From the reported ends, ``CutFinder`` works out the **cut**: a point in each log such that the groups are
///    consistent with each other. A promotion keeps the entries up to the cut.
///
/// The follower also grants the **leases** without which a member with a fence does not serve. A promotion stops the
/// follower, so the leases run out before the promoted cluster begins.
///
/// Begin with ``turn(clock:)``. All times are nanoseconds of the mirror's monotonic clock.
/// `docs/internals/mirror.md` says why the rules are safe.
final class Follower {
    /// The stage of a planned promotion, which stops the primary cluster so that no update is lost.
    enum Phase {
        /// The members serve. No promotion is under way.
        case following
        /// The members are asked to stop serving, and the follower fetches their last entries.
        case pausing
        /// The members are asked to end for good, and the follower only waits for their answers.
        case superseding
    }

    /// The interval of the work that is too costly for every tick: freeing old history, and looking for damage.
    private static let cleanUpInterval = 10 * Timing.tick

    var phase = Phase.following
    let logs: MirroredLogs
    var directory: MirrorDirectory { logs.directory }

    // MARK: The members

    let greeting: Greeting
    /// The connections, by the incarnations of their members.
    private(set) var members: [UInt64: MemberConnection] = [:]
    /// The text of the last error that has ended a connection, if an operator must fix its cause.
    var lastConnectionError: String?
    private let channels: any Transport
    private let view: () -> [ClusterView.Member]

    // MARK: The groups

    var streams = StreamTable()
    var sourceSelector = SourceSelector()
    /// The histories that some member has reported as deleted.
    var deletedHistories: Set<DeletedHistory> = []
    /// True once a member has named a history that the mirror has, which shows that this is the right cluster.
    var hasRecognizedCluster = false
    /// The damage that the last clean-up has found in the mirror's own files. The damaged groups are fetched again.
    private(set) var damage: [LogError] = []
    private let scrubber: Scrubber?

    // MARK: The cut

    var polls = PollHistory()
    /// The number of the last poll that can give no further probe: either the poll has given a probe already, or it was
    /// sent before the follower learned of a group's deletion.
    var lastProbedRound: UInt64 = 0
    /// The number of the poll that was the latest when entries last arrived from a member that has disconnected since.
    private(set) var lastRoundWithEntriesOfDisconnected: UInt64 = 0
    var lagMeter = LagMeter()

    // MARK: The work that is due

    var nextPollAt: Int64 = 0
    /// True if a report has arrived since the sources were last chosen.
    var hasNewReport = false
    private var nextTickAt: Int64 = 0
    private var nextCleanUpAt: Int64 = 0

    /// - Parameters:
    ///   - scrubs: True reads the mirror's files from time to time, to find damage.
    ///   - view: Returns the members of the primary cluster, as far as they are known.
    init(
        _ directory: MirrorDirectory, _ channels: any Transport, scrubs: Bool,
        view: @escaping () -> [ClusterView.Member]
    ) {
        let record = directory.record
        greeting = Greeting(
            mirror: record.id, replaced: record.replaced, session: record.session, promotions: record.promotions)
        logs = MirroredLogs(directory)
        scrubber = scrubs ? Scrubber() : nil
        self.channels = channels
        self.view = view
    }

    // MARK: - One turn

    /// Waits for messages for one tick at most, handles them, and does the work that is due.
    ///
    /// - Parameter clock: Returns the time. A turn asks more than once, because it waits for the network and the disk.
    /// - Throws: An error of the disk, or the reason why this directory cannot be the mirror of the cluster.
    func turn(clock: () -> Int64) throws {
        let wakeUpAt = members.isEmpty ? nextTickAt : min(nextPollAt, nextTickAt)
        for (channel, event) in channels.takeEvents(waitingUntil: wakeUpAt) {
            try handle(event, on: channel, at: clock())
        }

        // The poll leaves before the disk is written, so that its round trip and the write overlap.
        if phase != .superseding { pollIfDue(at: clock()) }
        sendQueuedMessages()
        try logs.commit()
        lagMeter.advance(toCutOf: logs.cutFinder)

        switch phase {
        case .following, .pausing:
            if hasNewReport { chooseSources(at: clock()) }
            try tickIfDue(at: clock())
        case .superseding:
            // No work is due any more. These times only bound the wait of the next turn.
            nextTickAt = clock() + Timing.tick
            nextPollAt = nextTickAt
        }
        sendQueuedMessages()
    }

    /// Sends each member its queued messages, and tells the member if it must pause or may serve again.
    func sendQueuedMessages() {
        for member in members.values {
            member.requestPause(phase != .following)
            member.sendQueuedMessages()
        }
    }

    // MARK: - Events of the connections

    private func handle(_ event: Channels.Event, on channel: UInt64, at time: Int64) throws {
        if let member = members.values.first(where: { $0.link.channel == channel }) {
            try handle(event, of: member, at: time)
        } else if let member = members.values.first(where: { $0.leaseLink?.channel == channel }) {
            try handleOnLeaseLink(event, of: member)
        }
    }

    private func handle(_ event: Channels.Event, of member: MemberConnection, at time: Int64) throws {
        switch event {
        case .opened:
            member.link.send([.hello(greeting)])
        case .message(let piece, _):
            for message in member.link.receive(piece) {
                try receive(message, from: member, at: time)
            }
        case .closed(let errorText):
            if let errorText { lastConnectionError = errorText }
            handleDisconnection(of: member)
        }
    }

    private func handleDisconnection(of member: MemberConnection) {
        member.leaseLink?.close()
        lastRoundWithEntriesOfDisconnected = max(lastRoundWithEntriesOfDisconnected, member.lastRoundWithEntries)
        // A member that has answered the request to end is kept, because the promotion still needs that answer.
        if member.supersedeAnswer == nil { members[member.incarnation] = nil }

        for stream in streams.all where stream.source === member {
            if logs.snapshotProgress(of: stream.group) != nil {
                sourceSelector.noteInterruptedSnapshot(of: stream.group, from: member)
            }
            end(stream)
        }
    }

    // MARK: - Leases

    private func handleOnLeaseLink(_ event: Channels.Event, of member: MemberConnection) throws {
        guard let link = member.leaseLink else { return }
        switch event {
        case .opened:
            link.send([.helloForLeases(greeting)])
        case .message(let piece, _):
            for case .askLease(let askedAt) in link.receive(piece) {
                guard mayGrantLease(to: member) else { continue }
                // A member's policy names the witness that also grants it leases. The policies must be on disk before
                // the grant, because a forced promotion must revoke the leases of every witness.
                try directory.flush()
                link.send([.grant(askedAt)])
            }
        case .closed:
            member.leaseLink = nil
        }
    }

    private func mayGrantLease(to member: MemberConnection) -> Bool {
        guard phase == .following, directory.record.isAttached else { return false }
        // A grant binds the member to this mirror for good. So the member must not belong to another cluster that has
        // the same name. An empty mirror fits any cluster.
        let isOfMirroredCluster = member.isBoundToThisMirror || hasRecognizedCluster
        let isMirrorEmpty = logs.groups.isEmpty
        return isOfMirroredCluster || isMirrorEmpty
    }

    // MARK: - Periodic work

    /// The members of the primary cluster that may hold logs. A witness holds none.
    var hosts: [ClusterView.Member] { view().filter { $0.role != .witness } }

    /// Returns true if a member has accepted this mirror, and is still connected.
    func isAccepted(by host: ClusterView.Member) -> Bool { members[host.incarnation]?.hasAccepted == true }

    /// Makes the current turn, or else the next turn, do the periodic work.
    func scheduleTickNow() { nextTickAt = 0 }

    private func tickIfDue(at time: Int64) throws {
        guard time >= nextTickAt else { return }
        nextTickAt = time + Timing.tick

        let hosts = hosts
        closeStaleConnections(keeping: hosts)
        connect(to: hosts)
        renewLeaseLinks()
        attachIfAccepted(by: hosts)
        requestSnapshots()
        recordDormantLogs()
        // The time of the first cut is recorded at once. Later times wait for a clean-up, to save writes.
        if directory.record.completeUntil == nil { recordTimeOfCut() }
        try cleanUpIfDue(at: time)
        try directory.flush()
        // A promotion has paused the cluster, whose clients must not wait for this work.
        if phase == .following { try directory.compact() }
    }

    /// Closes the connections that are silent, or whose members have left the view.
    private func closeStaleConnections(keeping hosts: [ClusterView.Member]) {
        for member in members.values {
            let isInView = hosts.contains { $0.incarnation == member.incarnation }
            if member.link.isSilent || !isInView { member.link.close() }
        }
    }

    private func connect(to hosts: [ClusterView.Member]) {
        for host in hosts where members[host.incarnation] == nil {
            members[host.incarnation] = MemberConnection(to: host, through: channels)
        }
    }

    private func renewLeaseLinks() {
        for member in members.values where member.hasAccepted {
            member.renewLeaseLink(through: channels)
        }
    }

    /// Records that the mirror belongs to this cluster, once all members of one view have accepted the mirror.
    private func attachIfAccepted(by hosts: [ClusterView.Member]) {
        guard !hosts.isEmpty, hosts.allSatisfy(isAccepted) else { return }
        let names = Set(hosts.map(\.name))
        directory.record.isAttached = true
        directory.record.addresses = hosts.compactMap(\.address)
        directory.record.policies = directory.record.policies.filter { names.contains($0.key) }
    }

    /// Frees old history, and starts over with each group whose log is damaged, or grows although the cut cannot move.
    private func cleanUpIfDue(at time: Int64) throws {
        guard time >= nextCleanUpAt else { return }
        nextCleanUpAt = time + Self.cleanUpInterval
        recordTimeOfCut()
        try logs.prune()

        let damaged = findDamagedGroups(at: time)
        damage = Array(damaged.values)
        // Only history before the cut can be freed. So while the cut is blocked, the followed logs grow without bound.
        let followedGroups = streams.all.map(\.group)
        let overgrown = isCutBlocked ? followedGroups.filter(logs.hasOutgrownCut) : []
        for group in Array(damaged.keys) + overgrown {
            logs.invalidate(group)
            if let stream = streams[group: group] { end(stream) }
        }
    }

    private func findDamagedGroups(at time: Int64) -> [String: LogError] {
        guard let scrubber else { return [:] }
        let damaged = scrubber.takeDamage()
        scrubber.startPassIfDue(over: directory, at: time)
        // A staged group is being fetched again already.
        return damaged.filter { group, _ in !logs.isStaged(group) }
    }
}
