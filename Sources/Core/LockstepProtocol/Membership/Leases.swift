import LockstepFabric

/// The leases that let a member answer queries locally: the other members have promised not to go on without it for a
/// while. A member gives that promise, a **grant**, with the echo of a heartbeat.
///
/// A lease counts, by the holder's clock, from the sending of the heartbeat that every other member has granted. A
/// grant counts, by the grantor's clock, from the latest time at which it can have been given, and lasts longer by as
/// much as clocks may differ (Gray and Cheriton, *Leases*, 1989). No member needs to know the leader: a lease needs the
/// grants of all.
struct Leases {
    private let settings: MembershipSettings
    private var now: Int64
    /// The times at which this node sent its last heartbeats, the latest last.
    private var beats: [(beat: UInt64, at: Int64)] = []
    /// The known grants from and to each peer, by index.
    private var peers: [Grants?] = Array(repeating: nil, count: Peer.countMax)
    /// The peers given a grant in this step. The grants may not be published until the next step.
    private var justGiven = PeerSet()

    private struct Grants {
        let incarnation: UInt64
        /// The time at which this node sent the latest heartbeat that the peer has granted.
        var taken: Int64?
        /// The time at which this node sent the latest heartbeat for which the peer has confirmed this node's holds.
        var confirmed: Int64?
        /// The latest heartbeat of the peer that this node has granted, and when, at the latest.
        var givenBeat: UInt64 = 0
        var given: Int64?
    }

    init(settings: MembershipSettings, now: Int64) {
        self.settings = settings
        self.now = now
    }

    /// Begins a step. The previous step's writes have been published by now.
    mutating func begin(_ now: Int64) {
        self.now = now
        for peer in justGiven { peers[peer.index]?.given = now }
        justGiven = PeerSet()
    }

    // MARK: - The holder

    mutating func noteBeat(_ beat: UInt64) {
        beats.append((beat, now))
        beats.removeAll { $0.at < now - settings.timeout }
    }

    /// Returns the time at which this node sent a heartbeat; nil if that was more than a timeout ago.
    func time(ofBeat beat: UInt64) -> Int64? { beats.last { $0.beat == beat }?.at }

    /// Records the promises in a peer's echo of a heartbeat.
    mutating func noteTaken(_ echo: Echo, from member: MemberRecord) {
        guard let sent = time(ofBeat: echo.beat) else { return }
        change(member) { grants in
            if echo.isGrant { grants.taken = sent }
            if echo.confirmsHolds { grants.confirmed = sent }
        }
    }

    /// Returns the last time for which a member has confirmed this node's holds; `.min` if it never has.
    func confirmed(by member: MemberRecord) -> Int64 { grants(of: member)?.confirmed ?? .min }

    /// Returns the end of the lease granted by all `members` other than `holder`.
    func end(grantedBy members: [MemberRecord], besides holder: MemberRecord) -> Int64 {
        var end = Int64.max
        for member in members where member != holder {
            end = min(end, grants(of: member)?.taken.map { $0 + settings.leaseTerm } ?? .min)
        }
        return end
    }

    // MARK: - The grantor

    /// Grants a heartbeat. Granting the same heartbeat again has no effect.
    mutating func give(_ beat: UInt64, to member: MemberRecord) {
        guard grants(of: member)?.givenBeat != beat else { return }
        change(member) { $0.givenBeat = beat }
        justGiven.insert(member.peer)
    }

    /// Returns the time at which this node's grants to a member expire; nil if they have expired.
    ///
    /// - Parameter timeout: The member's own timeout.
    func waitsFor(_ member: MemberRecord, timeout: Int64) -> Int64? {
        guard let given = justGiven.contains(member.peer) ? now : grants(of: member)?.given else { return nil }
        let end = given + settings.grantTerm(forTimeout: timeout)
        return now < end ? end : nil
    }

    // MARK: - Peers

    private func grants(of member: MemberRecord) -> Grants? {
        guard let grants = peers[member.peer.index], grants.incarnation == member.incarnation else { return nil }
        return grants
    }

    private mutating func change(_ member: MemberRecord, _ body: (inout Grants) -> Void) {
        var grants = grants(of: member) ?? Grants(incarnation: member.incarnation)
        body(&grants)
        peers[member.peer.index] = grants
    }
}

/// A row's echo of a peer's heartbeat. It is one word, so that no reader sees an echo with an older grant.
struct Echo {
    /// The heartbeat, 0 if there was none.
    let beat: UInt64
    let isGrant: Bool
    /// True if the echoing member has accepted no view without the sender of the heartbeat.
    let confirmsHolds: Bool

    init(_ beat: UInt64, isGrant: Bool, confirmsHolds: Bool = false) {
        self.beat = beat
        self.isGrant = isGrant
        self.confirmsHolds = confirmsHolds
    }

    init(word: UInt64) {
        self.init(word >> 2, isGrant: word & 1 != 0, confirmsHolds: word & 2 != 0)
    }

    var word: UInt64 { beat << 2 | (confirmsHolds ? 2 : 0) | (isGrant ? 1 : 0) }
}
