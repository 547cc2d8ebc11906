import LockstepFabric

/// Tracks which peers are heard. A peer is heard while its row echoes this node's heartbeats, so that a link that is
/// cut in one direction is noticed at both ends.
///
/// The detector counts the time that this node was awake, not elapsed time: a node that was stopped, or woke up late,
/// accuses no peer for that gap. For a while it also excuses a peer that, according to the kernel, only waits for a
/// processor.
struct FailureDetector {
    private let settings: MembershipSettings
    private let rules: Rules
    private let me: Peer
    /// The clock of time awake: it begins at the start time, and advances only while this node is awake.
    private(set) var awake: Int64
    /// The latest step, by the clock that ``advance(to:)`` gets.
    private(set) var lastStep: Int64
    private(set) var nextBeat: Int64
    /// The state of each peer, by index. Few indices are in use, and a step visits only these.
    private var peers: [PeerState?] = Array(repeating: nil, count: Peer.countMax)
    private var known = PeerSet()
    /// The dead peers whose indices other peers have taken: their rows still count.
    private var replaced: [PeerState] = []
    /// The peers to which there is a channel.
    private(set) var connected = PeerSet()

    private struct PeerState {
        let incarnation: UInt64
        var row: MembershipRow
        /// The time at which this node sent the latest heartbeat that the peer has echoed, or connected to the peer.
        var heardAt: Int64
        /// True until the peer has echoed anything: it may not have begun yet.
        var isNew = true
        var lastHeartbeat: UInt64 = 0
        var isDead = false
        /// The time until which the peer counts as heard despite its silence.
        var excusedUntil = Int64.min
    }

    init(me: Peer, settings: MembershipSettings, rules: Rules, now: Int64) {
        self.me = me
        self.settings = settings
        self.rules = rules
        awake = now
        lastStep = now
        nextBeat = now
    }

    // MARK: - Events

    mutating func connect(_ peer: Peer, incarnation: UInt64, _ row: MembershipRow) {
        if peers[peer.index]?.incarnation == incarnation {
            // A reconnected channel is no evidence that the peer is alive.
            peers[peer.index]?.row = row
        } else {
            if let former = peers[peer.index], former.isDead { replaced.append(former) }
            peers[peer.index] = PeerState(incarnation: incarnation, row: row, heardAt: awake)
        }
        known.insert(peer)
        connected.insert(peer)
    }

    mutating func disconnect(_ peer: Peer, incarnation: UInt64) {
        if peers[peer.index]?.incarnation == incarnation { connected.remove(peer) }
    }

    mutating func bury(_ peer: Peer, incarnation: UInt64) {
        if peers[peer.index]?.incarnation == incarnation { peers[peer.index]?.isDead = true }
    }

    mutating func endGrace(_ peer: Peer, incarnation: UInt64) {
        if peers[peer.index]?.incarnation == incarnation { peers[peer.index]?.isNew = false }
    }

    /// Ends the grace of a peer that has installed the view. Its silence counts from now on.
    mutating func noteBegun(_ peer: Peer, incarnation: UInt64) {
        guard settings.grace > 0, var state = peers[peer.index], state.incarnation == incarnation, state.isNew else {
            return
        }
        state.isNew = false
        state.heardAt = awake
        peers[peer.index] = state
    }

    /// Gives every peer that is connected and not dead as much time as if it had been heard just now.
    mutating func restartTimeouts() {
        for peer in connected where peers[peer.index]?.isDead == false { peers[peer.index]?.heardAt = awake }
    }

    /// Excuses a peer that gets no processor. The excuse lasts as long as a step may be late, and must be renewed.
    mutating func excuse(_ peer: Peer, incarnation: UInt64) {
        let end = awake + wakefulMax
        if peers[peer.index]?.incarnation == incarnation { peers[peer.index]?.excusedUntil = end }
    }

    /// Stops reading a peer's memory.
    mutating func forget(_ peer: Peer, incarnation: UInt64) {
        replaced.removeAll { $0.incarnation == incarnation }
        guard peers[peer.index]?.incarnation == incarnation else { return }
        peers[peer.index] = nil
        known.remove(peer)
        connected.remove(peer)
    }

    // MARK: - Time

    /// The longest gap between two steps for which a node counts as awake.
    private var wakefulMax: Int64 { 2 * settings.heartbeatInterval }

    /// Returns the time awake. A gap above `wakefulMax` means that this node was stopped, perhaps with its peers. The
    /// gap counts as one heartbeat, so that some remain before a peer that wakes up later is accused.
    private func awake(at now: Int64) -> Int64 {
        let gap = max(0, now - lastStep)
        return awake + (gap > wakefulMax ? settings.heartbeatInterval : gap)
    }

    /// Advances the detector's clock.
    mutating func advance(to now: Int64) {
        awake = awake(at: now)
        lastStep = now
        for peer in known { listen(to: peer) }
    }

    private mutating func listen(to peer: Peer) {
        guard var state = peers[peer.index] else { return }
        // The row of a member that has left never changes again, like the row of a dead process.
        if state.row.hasLeft { state.isDead = true }
        if rules.contains(.hearing) {
            let echo = Int64(clamping: state.row.echo(of: me).beat)
            if echo > state.heardAt, echo <= awake {
                state.heardAt = echo
                state.isNew = false
            }
        } else if state.row.heartbeat > state.lastHeartbeat {
            state.lastHeartbeat = state.row.heartbeat
            state.heardAt = awake
            state.isNew = false
        }
        peers[peer.index] = state
    }

    mutating func makeBeatDue() { nextBeat = awake }

    /// True once each interval: then a heartbeat is due.
    mutating func isBeatDue() -> Bool {
        guard awake >= nextBeat else { return false }
        // Echoes go with heartbeats, so a peer with a shorter timeout needs more of them.
        nextBeat =
            awake
            + connected.reduce(settings.heartbeatInterval) {
                min($0, settings.heartbeatInterval(forTimeout: row(at: $1)?.timeout ?? 0))
            }
        return true
    }

    /// The time of the next step, by the clock that ``advance(to:)`` gets.
    var deadline: Int64 { lastStep + nextBeat - awake }

    // MARK: - Answers

    func isConnected(_ member: MemberRecord) -> Bool {
        connected.contains(member.peer) && peers[member.peer.index]?.incarnation == member.incarnation
    }

    func hears(_ member: MemberRecord) -> Bool {
        guard connected.contains(member.peer), let state = state(of: member), !state.isDead else { return false }
        let silence = awake - state.heardAt
        return silence <= timeout(for: state) || awake <= state.excusedUntil && silence <= settings.starvationMax
    }

    private func timeout(for state: PeerState) -> Int64 { settings.timeout + (state.isNew ? settings.grace : 0) }

    /// Returns the peers that a step at `now` finds silent, unless they are excused.
    func overdue(at now: Int64) -> PeerSet {
        let awake = awake(at: now)
        var overdue = PeerSet()
        for peer in connected {
            guard let state = peers[peer.index], !state.isDead else { continue }
            let silence = awake - state.heardAt
            if silence > timeout(for: state) && silence <= settings.starvationMax { overdue.insert(peer) }
        }
        return overdue
    }

    /// True if the kernel has reported the member's death.
    func isDead(_ member: MemberRecord) -> Bool { state(of: member)?.isDead == true }

    /// Returns a member's row, which is valid even if the member is not heard; nil if there is no access to its region.
    func row(of member: MemberRecord) -> MembershipRow? { state(of: member)?.row }

    /// Returns the first non-nil answer from the rows of all known peers, members or not, connected now or earlier.
    func firstAnswer<Answer>(_ answer: (MembershipRow) -> Answer?) -> Answer? {
        for state in replaced { if let answer = answer(state.row) { return answer } }
        for peer in known {
            if let row = row(at: peer), let answer = answer(row) { return answer }
        }
        return nil
    }

    func row(at peer: Peer) -> MembershipRow? { peers[peer.index]?.row }

    private func state(of member: MemberRecord) -> PeerState? {
        guard let state = peers[member.peer.index], state.incarnation == member.incarnation else {
            return replaced.first { $0.incarnation == member.incarnation }
        }
        return state
    }
}

/// The timing of the membership protocol, in nanoseconds.
package struct MembershipSettings: Hashable, Sendable {
    /// The length of silence after which a peer is suspected.
    package var timeout: Int64
    package var heartbeatInterval: Int64
    /// A time longer than a ballot takes. An outbid leader waits a multiple of it before trying again.
    package var backoff: Int64
    /// The additional time that a newly connected peer may be silent: it may not have begun yet.
    package var grace: Int64
    /// The time after which a leader gives up a view for which no successor can be proposed.
    package var blockedTimeout: Int64

    /// The time that a peer may be silent if it only lacks a processor.
    var starvationMax: Int64 { 20 * timeout }
    /// The time for which a leader waits while members disagree on which of them is silent. A member that has failed has fallen
    /// silent to all members by then, and so has a member whose link drops the probes.
    var disputeTimeout: Int64 { timeout + timeout / 2 }
    /// The time for which a dispute counts against its two members.
    var disputeMemory: Int64 { 100 * timeout }
    /// The duration of a lease by its holder's clock, chosen so that the lease is over, and the grant as well, when the
    /// holder has been silent for the timeout.
    var leaseTerm: Int64 { timeout - timeout / 4 }

    /// Returns the length of a grant by the grantor's clock, which allows clock rates to differ by a tenth. The holder
    /// counts its lease by its own timeout, which may be longer than the grantor's.
    package func grantTerm(forTimeout holderTimeout: Int64) -> Int64 {
        var longer = self
        longer.timeout = max(timeout, min(holderTimeout, Self.timeoutMax))
        return longer.leaseTerm + longer.leaseTerm / 10
    }

    /// Returns the interval of heartbeats that a peer needs. Its timeout is 0 until its row has arrived.
    func heartbeatInterval(forTimeout peerTimeout: Int64) -> Int64 {
        guard peerTimeout > 0, peerTimeout < timeout else { return heartbeatInterval }
        return max(1, peerTimeout / (timeout / heartbeatInterval))
    }

    /// The longest timeout that a node can have: an hour.
    private static let timeoutMax: Int64 = 3_600_000_000_000

    package init(
        timeout: Int64 = 100_000_000, heartbeatInterval: Int64 = 10_000_000, backoff: Int64 = 5_000_000,
        grace: Int64 = 0
    ) {
        precondition(
            heartbeatInterval > 0 && timeout >= 4 * heartbeatInterval && backoff > 0,
            "a timeout must be at least four heartbeats, so that one late heartbeat raises no suspicion"
        )
        self.timeout = timeout
        self.heartbeatInterval = heartbeatInterval
        self.backoff = backoff
        self.grace = grace
        blockedTimeout = 50 * timeout
    }
}
