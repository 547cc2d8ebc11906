import LockstepFabric

/// One node's part in the agreement on views: quorum epochs.
///
/// Members that suspect a peer, or want a change, **wedge** the view: they freeze their received positions. Then they
/// take one decision, on the next members and on the trims together, by ballots and a majority of the voters: Paxos, once
/// an epoch, over rows that one node writes and the others read. `docs/internals/membership.md` has the rules.
///
/// The machine is a plain, noncopyable value: it does no I/O, owns no thread and reads no clock. The host calls
/// ``step(now:)`` when a peer has pushed, when an event was noted, and at the ``deadline``, and performs the effects.
package struct MembershipMachine: ~Copyable {
    /// The phase of a member in its view.
    enum Phase: Equatable {
        /// The host has not finished installing the view.
        case installing
        case running
        /// The host was told to freeze its groups.
        case wedging
        /// The positions received at the wedge are published.
        case wedged
        /// A decision has let this node leave; it stays until the survivors know the decision.
        case leaving(next: MembershipView)
    }

    package enum Role: Hashable, Sendable {
        /// A node outside the views, which follows them and is proposed as a member when it is ready.
        case learner
        case member
        case out(Exclusion)
    }

    package let me: MemberRecord
    package internal(set) var role: Role
    /// The last view that this node knows.
    package internal(set) var view: MembershipView
    /// The members of the view that this node does not hear.
    package private(set) var suspects = PeerSet()
    /// The members that the kernel reports dead. They are on this host, so their rows stay readable and never change.
    private(set) var dead = PeerSet()
    let rules: Rules
    private(set) var layout: MembershipLayout
    let settings: MembershipSettings
    var phase = Phase.installing
    var detector: FailureDetector
    var leases: Leases
    /// The last time at which no view without this member can have been decided, by the clock of ``step(now:)``.
    var confirmedAt: Int64
    /// The time, by the clock of ``step(now:)``, until which a leader awaits the leases of members it will leave out.
    var grantsEnd: Int64?
    /// Silent members that this leader waits for, because only they have the state of some group.
    var awaitedHolders = PeerSet()
    var own: OwnMembershipRow
    /// The duration of this node's longest recent update, in milliseconds. The other members read it with ``stall(of:)``.
    package var stall: UInt64 = 0
    /// The groups whose state came after this member had frozen the groups of a view.
    private var restoredLate: (view: UInt64, groups: Set<Int>) = (0, [])
    var ballots = Ballots()
    var disputes = DisputeHistory()
    var effects: [MembershipEffect] = []
    private var reportedMajority = true
    var hasFormed = false
    /// The members that had the state of the view when it began.
    var firstHolders = PeerSet()
    /// True if the next view has something to change that is neither a member nor a newcomer.
    var isChangeWanted = false
    /// The voters that an operator has asked for in this view.
    var wantedVoters: [Voter]?
    /// The host's time, which this node copies into its proposals without interpreting it.
    package var hostTime: UInt64 = 0
    /// The host's wall clock, which heartbeats carry unless it is 0. The other members read it with ``wallClock(of:)``.
    package var wallClock: UInt64 = 0
    /// True if a channel was missing, or broke, since the view began: some of its data may be lost.
    var hasLostData = false
    /// The trace so far of the change that ends this view.
    var change = ViewChangeTrace()
    /// The change that led to this view, until every member has installed it.
    var lastChange: ViewChangeTrace?
    var report: ViewChangeTrace?

    /// The state of this node's attempts to lead.
    struct Ballots {
        var tries: Int64 = 0
        var retryAt: Int64 = .min
        /// The time since which members that this one hears have accused each other.
        var accusedSince: Int64?
        /// The time since which this member has been wedged and has heard a majority.
        var wedgedAt: Int64?
        /// The time since which this leader has had its followers, and nothing to propose.
        var blockedSince: Int64?
        /// The survivors of the last proposal that this member has accepted.
        var acceptedSurvivors: PeerSet?
    }

    /// Creates the machine of a member of the first view, or of a learner that follows from `view` on.
    package init(
        me: MemberRecord, view: MembershipView, region: Region, layout: MembershipLayout,
        settings: MembershipSettings = MembershipSettings(), rules: Rules = .all, now: Int64
    ) {
        self.me = me
        self.view = view
        self.layout = layout
        self.layout.slotCount = rules.contains(.slots) ? 2 : 1
        self.settings = settings
        self.rules = rules
        role = view.rank(of: me) == nil ? .learner : .member
        detector = FailureDetector(me: me.peer, settings: settings, rules: rules, now: now)
        leases = Leases(settings: settings, now: now)
        confirmedAt = now
        own = OwnMembershipRow(layout: self.layout, region: region, publishesAhead: rules.contains(.ahead))
        own.write(UInt64(settings.timeout), at: layout.timeout)
        own.write(me.incarnation, at: layout.incarnation)
        if role == .member {
            own.begin(view.number)
            own.write(1, at: \.holding, of: view.number)
            firstHolders = view.peers
        }
    }

    /// True if so many voters have ended for good that this view can never have a majority again.
    package var isDefunct: Bool { view.voters != nil && !view.isMajority { !dead.contains($0.peer) } }

    /// True while this node is a member that installs a view or ends one.
    package var isChangingView: Bool { role == .member && phase != .running }

    // MARK: - Events

    /// Notes that there is a channel to a peer, for the first time or again, and that its region can be read.
    package mutating func noteConnected(_ peer: Peer, incarnation: UInt64, _ peerRegion: PeerRegion) {
        detector.connect(peer, incarnation: incarnation, MembershipRow(layout: layout, peerRegion: peerRegion))
        own.write(0, at: layout.echo(of: peer))
        effects.append(.push(own.everything(near: view.number), to: PeerSet([peer])))
    }

    /// Notes that the channel to a peer broke: pushed data may be lost.
    package mutating func noteBroken(_ peer: Peer, incarnation: UInt64) {
        detector.disconnect(peer, incarnation: incarnation)
        let isMember = view.members.contains { $0.peer == peer && $0.incarnation == incarnation }
        if isMember && rules.contains(.channel) { hasLostData = true }
    }

    /// Notes the kernel's report that a peer's process has ended. Its row stays readable, as the peer left it.
    package mutating func noteDead(_ peer: Peer, incarnation: UInt64) {
        detector.bury(peer, incarnation: incarnation)
    }

    /// Notes that a peer is unreachable, which ends its start-up grace period.
    package mutating func noteLost(_ peer: Peer, incarnation: UInt64) {
        detector.endGrace(peer, incarnation: incarnation)
    }

    /// Notes the kernel's report that a peer only waits for a processor, which excuses the peer in the next step. Call
    /// it before each step while the peer is in ``overdue(at:)``.
    package mutating func noteStarved(_ peer: Peer, incarnation: UInt64) {
        detector.excuse(peer, incarnation: incarnation)
    }

    /// Notes that this learner is up to date and wants to be a member.
    package mutating func noteReady() {
        precondition(role == .learner, "only a learner becomes a member")
        own.write(me)
    }

    /// Stops reading the memory of a node that is no longer in any view.
    package mutating func noteForgotten(_ peer: Peer, incarnation: UInt64) {
        detector.forget(peer, incarnation: incarnation)
    }

    /// Notes that a new view is needed although no member joins or leaves. All members know of the change.
    package mutating func noteChangeWanted(in number: UInt64) {
        if number == view.number { isChangeWanted = true }
    }

    /// Notes that an operator wants other voters. The wish ends with the view, so the host repeats it until it is fulfilled.
    package mutating func noteWanted(_ voters: [Voter], in number: UInt64) {
        if number == view.number, !voters.isEmpty { wantedVoters = voters }
    }

    /// Notes that the voters of a view would outlast a crash of this node, as far as anything on the node does.
    package mutating func noteVotersRecorded(in number: UInt64) {
        guard role == .member, number == view.number, view.voters?.isChanging == true else { return }
        own.write(1, at: \.recorded, of: number)
    }

    /// True if this member has accepted a proposal for the next view, which other members may therefore have decided.
    package var hasAccepted: Bool { ballots.acceptedSurvivors != nil }

    /// Notes that this member wants to leave, or to stay after all.
    package mutating func noteLeaving(_ isLeaving: Bool) {
        if isLeaving != self.isLeaving { own.write(isLeaving ? 1 : 0, at: layout.leaving) }
    }

    package var isLeaving: Bool { own.reader.isLeaving }

    /// Notes that all groups of the view are frozen, and publishes the report.
    package mutating func noteWedged(_ report: WedgeReport) {
        guard role == .member, phase == .wedging else { return }
        publish(report)
        if report.lacksGroups { own.write(1, at: \.lacking, of: view.number) }
        own.write(1, at: \.wedged, of: view.number)
        promise(max(highestPromise, UInt64(leader ?? rank) + 1))
        phase = .wedged
        ballots.wedgedAt = detector.awake
        if hasLostData { probeLinks() }
    }

    /// Notes that this member has got the state of a group after it froze its groups. The leader may be waiting for a
    /// holder, so the report is written again, with the same received positions.
    package mutating func noteRestored(group: Int, in number: UInt64) {
        guard role == .member, view.number == number else { return }
        if restoredLate.view != number { restoredLate = (number, []) }
        restoredLate.groups.insert(group)
        if phase == .wedged, let report = ownSlot.report { publish(report) }
    }

    private mutating func publish(_ report: WedgeReport) {
        var report = report
        for (index, holders) in report.holders.enumerated()
        where restoredLate.view == view.number && restoredLate.groups.contains(holders.group) {
            report.holders[index].known.insert(me.peer)
        }
        own.write(report.words, to: \.report, number: 0, of: view.number)
    }

    /// Notes that the host has installed the view with all its state. Ignored once the wedge report is published.
    package mutating func noteInstalled(_ number: UInt64) {
        guard role == .member, view.number == number, phase != .wedged else { return }
        own.write(1, at: \.installed, of: number)
        own.write(1, at: \.holding, of: number)
        if phase == .installing { phase = .running }
    }

    // MARK: - Stepping

    /// The time at which to step again if nothing happens, by the clock of ``step(now:)``.
    package var deadline: Int64 { isOut ? .max : min(detector.deadline, grantsEnd ?? .max) }

    /// Returns the peers that a step at `now` suspects, unless they are starved.
    package func overdue(at now: Int64) -> PeerSet { detector.overdue(at: now) }

    /// Looks at the rows and goes as far as possible.
    package mutating func step(now: Int64) -> [MembershipEffect] {
        guard !isOut else { return takeEffects() }
        detector.advance(to: now)
        leases.begin(now)
        grantsEnd = nil
        takeGrants()
        noteSuspects()
        if phase == .wedging || phase == .wedged { noteDisputes() }
        observe()
        if detector.isBeatDue() { beat() }
        while advance() { observe() }
        confirmHolds()
        // A view that has just begun makes a heartbeat due.
        if !isOut, detector.isBeatDue() { beat() }
        return takeEffects()
    }

    /// Lets the next step send a heartbeat if a peer waits for its first echo, without which it cannot join. Returns true if one does.
    package mutating func hastenFirstEcho() -> Bool {
        let isOwed = detector.connected.contains { peer in
            guard let row = detector.row(at: peer) else { return false }
            return row.heartbeat > 0 && own.reader.echo(of: peer).beat == 0
        }
        if isOwed { detector.makeBeatDue() }
        return isOwed
    }

    /// Returns the trace of the latest view change, once: after every member has installed the view, or it has ended.
    package mutating func takeReport() -> ViewChangeTrace? { report.take() }

    private mutating func advance() -> Bool {
        if isOut { return false }
        if case .leaving(let next) = phase { return isKnown(next) && end(.left) }
        let later = laterView()
        // The memory of this view may be in use again, though its decision can still be read.
        if let later, role == .member { return end(.forgotten(view: later)) }
        if let decision = publishedDecision() { return settle(decision) }
        if let later { return end(.forgotten(view: later)) }
        if leavesWithoutView {
            own.write(2, at: layout.leaving)
            return end(.left)
        }
        // Rule 9: a learner follows the decisions, view after view, until one includes it.
        guard role == .member else { return false }
        switch phase {
        case .wedging, .leaving: return false
        case .installing, .running:
            reportFormed()
            return wedgeIfNeeded()
        case .wedged: return accept() || raisePromise() || lead() || decide()
        }
    }

    private mutating func takeEffects() -> [MembershipEffect] {
        let publications = own.takePublications()
        defer { effects = [] }
        guard !publications.isEmpty else { return effects }
        // Push first, so that a member publishes its row before it leaves.
        return [.push(publications, to: detector.connected)] + effects
    }

    private mutating func beat() {
        let beat = UInt64(detector.awake)
        own.write(beat, at: layout.heartbeat)
        if own.reader.stall != stall { own.write(stall, at: layout.stall) }
        if wallClock != 0 { own.write(wallClock, at: layout.wallClock) }
        leases.noteBeat(beat)
        if isProbingLinks { probeLinks() }
        for peer in detector.connected {
            let heartbeat = detector.row(at: peer)?.heartbeat ?? 0
            let grantee = grants(peer)
            if let grantee { leases.give(heartbeat, to: grantee) }
            let echo = Echo(heartbeat, isGrant: grantee != nil, confirmsHolds: confirmsHolds(of: peer))
            own.write(echo.word, at: layout.echo(of: peer))
        }
    }

    mutating func noteSuspects() {
        guard role == .member else { return }
        dead = view.members.reduce(into: PeerSet()) { if detector.isDead($1) { $0.insert($1.peer) } }
        if dead != own.reader.dead { own.write(dead.bits, at: layout.dead) }
        // Members that were out of reach together come back one after the other: the last of them must not be left out
        // for that.
        if !reportedMajority, isMajority(besides: dead, { hears($0) }) { detector.restartTimeouts() }
        let silent = PeerSet(bits: view.members.reduce(0) { $0 | (hears($1) ? 0 : 1 << $1.peer.index) })
        if silent != suspects {
            suspects = silent
            own.write(suspects.bits, at: layout.suspects)
            effects.append(.suspects(suspects))
        }
        if hasMajority != reportedMajority {
            reportedMajority = hasMajority
            if phase == .wedged { ballots.wedgedAt = detector.awake }
            effects.append(.majority(hasMajority))
        }
    }

    /// Rule 3: wedges on any suspicion or lost data, when any member has wedged, or to lead a change.
    private mutating func wedgeIfNeeded() -> Bool {
        let isWedgedElsewhere = view.members.contains { slot(of: $0)?.isWedged == true }
        // The member to demote may be the reason why the view has not formed.
        let wantsChange = leader == rank && (hasFormed && wantsChange || memberToDemote != nil)
        guard hasLostData || !suspects.isEmpty || isWedgedElsewhere || wantsChange else { return false }
        phase = .wedging
        effects.append(.wedge(view: view.number))
        return true
    }

    private mutating func reportFormed() {
        guard !hasFormed, phase == .running, view.members.allSatisfy({ slot(of: $0)?.isInstalled == true }) else {
            return
        }
        hasFormed = true
        for member in view.members { detector.noteBegun(member.peer, incarnation: member.incarnation) }
        effects.append(.formed(view: view.number))
    }
}
