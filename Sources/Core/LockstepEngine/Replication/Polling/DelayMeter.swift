import LockstepFabric
import LockstepProtocol

/// Measures how long the groups of one poller wait for each member. It samples the counters of those groups that have had work, so
/// it adds no message, and an idle poller does not wake up for it.
final class DelayMeter {
    /// A thing for which a group waits until every replica or holder has done it.
    private enum Duty: Hashable {
        case counter(OrderedMulticast.ProgressCounter)
        case vote

        static let all = OrderedMulticast.ProgressCounter.allCases.map(Duty.counter) + [.vote]

        var needsDisk: Bool { self != .counter(.filled) && self != .counter(.received) }
    }

    private struct Key: Hashable {
        let groupIndex: Int
        let duty: Duty
    }

    /// The time of the next sample; `.max` while no group is watched.
    @exclusivity(unchecked) private(set) var deadline = Int64.max
    /// The groups that have had work since the last sample, or in which a member lagged then.
    @exclusivity(unchecked) private var watched = GroupIndexSet()
    private let board: LagBoard
    private let limits: LagLimits
    /// The duties in which a member was behind the majority at the last sample.
    private var watches: [Key: LagWatch] = [:]
    private var tally: DelayTally
    private var observed = PeerSet()
    /// The members that have a replica of a group of which this node has none, and the time at which that set is computed again.
    private var partlyHidden = (members: PeerSet(), expiry: Int64.min)
    private var nextVerdict = Int64.min
    /// The time by which this poller has lately been late itself.
    private let ownDelay = RecentPeak()
    /// The counts of one duty. The array is kept so that a sample in which no member lags allocates nothing.
    private var counts: [UInt64?] = []

    init(_ board: LagBoard) {
        self.board = board
        limits = board.limits
        tally = DelayTally(limits)
    }

    /// Includes a group in the next sample.
    @inline(__always)
    func watch(_ groupIndex: Int) {
        if !watched.contains(groupIndex) { add(groupIndex) }
    }

    private func add(_ groupIndex: Int) {
        watched.grow(to: groupIndex + 1)
        watched.insert(groupIndex)
        if deadline == .max { deadline = now() + limits.sampleInterval }
    }

    /// Forgets the counters of a view that ends.
    func endView() {
        watches = [:]
        observed = PeerSet()
        partlyHidden.expiry = .min
    }

    /// Reads the counters of the watched groups, and from time to time publishes the complaints.
    func sample(_ loop: PollerLoop, at now: Int64) {
        let lateness = now - deadline
        ownDelay.note(min(lateness, limits.standstill), endingAt: now)
        // A node that was stopped cannot tell for how long the other members were.
        if lateness > limits.standstill / 2 { watches = [:] }
        watched.keep { read($0, of: loop, at: now) }
        deadline = watched.isEmpty ? .max : now + limits.sampleInterval
        guard now >= nextVerdict, !loop.isWedged else { return }
        nextVerdict = now + limits.verdictInterval
        board.publish(complaints(of: loop, at: now), in: loop.view.number, by: loop.poller.index, at: now)
    }

    /// Returns true if a member lags in a group.
    private func read(_ groupIndex: Int, of loop: PollerLoop, at now: Int64) -> Bool {
        guard !loop.isWedged, let engine = loop.groupTable.value[groupIndex], engine.value.hasState,
            let active = engine.value.active
        else { return false }
        let members = active.value.part.members
        let durable = engine.value.durable
        for member in members { observed.insert(member.peer) }
        var isLagging = false
        for duty in Duty.all where durable != nil || !duty.needsDisk {
            counts.removeAll(keepingCapacity: true)
            for place in members.indices { counts.append(count(duty, at: place, active, durable)) }
            let key = Key(groupIndex: groupIndex, duty: duty)
            guard let goal = majorityCount else {
                watches[key] = nil
                continue
            }
            isLagging = true
            watches[key, default: LagWatch()].note(counts.map { min($0 ?? goal, goal) }, at: now)
            for lag in watches[key]?.lags(at: now) ?? [] { note(lag, of: members[lag.member], in: duty, at: now) }
        }
        return isLagging
    }

    /// Returns how far a replica has done a duty; nil if the group does not wait for that replica.
    private func count(
        _ duty: Duty, at place: Int, _ active: ThreadBound<GroupEngine.Active>, _ durable: (any LoggingReplica)?
    )
        -> UInt64?
    {
        switch duty {
        case .vote:
            return durable?.hasVoted[place].map { $0 ? 1 : 0 }
        case .counter(let counter):
            let holders = durable?.holders ?? 0
            guard !duty.needsDisk || holders >> place & 1 == 1 else { return nil }
            guard counter != .marked || durable?.awaitsMarks == true else { return nil }
            return active.value.core.progress(counter, of: place)
        }
    }

    /// The greatest of ``counts`` that half of the members have reached; nil if all members have reached it.
    private var majorityCount: UInt64? {
        let known = counts.lazy.compactMap(\.self)
        guard known.min() != known.max() else { return nil }
        let sorted = known.sorted()
        let middle = sorted[sorted.count / 2]
        return middle > sorted[0] ? middle : nil
    }

    private func note(_ lag: LagWatch.Lag, of member: ClusterView.Member, in duty: Duty, at now: Int64) {
        // Under full load the slowest disk is a whole buffer behind, however little slower it is. So only its pauses count.
        let seen = duty.needsDisk ? lag.standstill : lag.nanoseconds
        // Members that are equally slow are out of step by as much as one step takes.
        let ownStep = max(ownDelay.value(at: now), duty.needsDisk ? board.ownWriteTime(at: now) : 0)
        guard seen >= limits.lag + 2 * ownStep else { return }
        // On average a wait is one interval longer than the samples show.
        tally.note(wait: seen + limits.sampleInterval, standstill: lag.standstill, for: member.incarnation, at: now)
    }

    private func complaints(of loop: PollerLoop, at now: Int64) -> Complaints {
        // The set takes a pass over all groups. It changes within a view only when a group begins.
        if now >= partlyHidden.expiry {
            partlyHidden = (loop.catalogue.state.membersWithOtherGroups(in: loop.view), now + limits.standstill)
        }
        // A member may be slow in a group that this node does not see, so this node must not outvote the replicas of that group.
        var complaints = Complaints(observed: exchange(&observed, with: PeerSet()).subtracting(partlyHidden.members))
        // Loading a state takes a member's processors. After a demotion the member would load again, and never become a replica.
        tally.excuse(at: now) { loop.catalogue.state.isRestoring($0) }
        let faults = tally.faults(at: now)
        for member in loop.view.members {
            guard let fault = faults[member.incarnation] else { continue }
            complaints.observed.insert(member.peer)
            complaints.slow.insert(member.peer)
            let mayGo = loop.catalogue.state.mayDemote(
                member, isStuck: fault == .stuck, in: loop.view, expected: limits.expectedNodes)
            if mayGo || !loop.rules.contains(.demotionGuard) { complaints.demotable.insert(member.peer) }
        }
        return complaints
    }
}
