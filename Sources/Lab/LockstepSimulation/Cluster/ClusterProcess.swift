import Lockstep
import LockstepFabric
import LockstepProtocol

/// One incarnation of a node: its memory, its membership, and the engine with its groups.
final class ClusterProcess {
    let index: Int
    let record: MemberRecord
    let memory: SimulatedMemory
    let pinner = SimulatedPinner()
    let world: ClusterWorld
    private let member: SimulatedMember
    private(set) lazy var engine = ClusterEngine(self, member)
    private(set) var isAlive = true
    /// The cluster that the process is in or asks for admission; nil while it searches.
    var cluster: UInt64? = 0
    var machine: MembershipMachine?
    /// The time for which the process's clock has been stopped.
    private var stoodStill: Int64 = 0
    private var stoppedAt: Int64 = 0
    private var copies: [UInt64: SimulatedMemory] = [:]
    /// The bytes that the process has pushed: its memory as the others find it if it dies between two pushes.
    private lazy var published = SimulatedMemory(size: memory.size)
    /// The dead incarnations whose memory this process reads as they left it.
    private var buried: Set<UInt64> = []
    var dataChannels: [Int: ClusterChannel] = [:]
    private var inbox: [Inbox] = []
    private var pausedUntil: Int64 = 0
    private var starvedUntil: Int64 = 0
    private var nextTurn = Int64.max
    /// The number of pushes until this process dies.
    private var pushesLeft: Int?
    private var wantsToLeave = false
    /// The failure that starts when the process wedges a view: after `pushes` it is cut off for a time, or dies.
    private var failureInChange: (pushes: Int, cutOff: Int64?)?
    private var cutOff: Int64?
    /// True if the others on its host know at once when it dies.
    private(set) var diesKnown = false
    /// The last incarnation in which this node was a member; nil if the node has been restarted since.
    var formerIncarnation: UInt64?
    /// True if this incarnation has ended, and the node joins again without a restart.
    var isExcluded = false
    var isFormed = false
    var serves = true
    /// The time at which the process last regained a majority.
    var servesSince: Int64 = 0

    /// An event that the process notices at its next turn.
    enum Inbox {
        case connected(ClusterProcess)
        case broken(ClusterProcess)
        case dead(ClusterProcess)
        /// The node asks to leave, or withdraws the request.
        case leave(Bool)
        case wedged(WedgeReport)
        case installed(view: UInt64)
        case restored(group: Int, view: UInt64)
        case changeWanted(view: UInt64)
        case votersWanted([Voter], view: UInt64)
        case votersRecorded(view: UInt64)
        case complaint(of: Peer)
        /// The members no longer keep this learner out.
        case admitted
        case message(SimulatedMember.Message, from: ClusterProcess)
    }

    init(index: Int, incarnation: UInt64, world: ClusterWorld, retained: RetainedState) {
        self.index = index
        self.world = world
        let mayVote = !world.scenario.readers.contains(index)
        let voter = mayVote && !world.sharesMemory ? SimulatedMember.voter(of: Peer(index)) : nil
        record = MemberRecord(peer: Peer(index), incarnation: incarnation, mayVote: mayVote, voter: voter)
        member = ClusterEngine.makeMember(record, in: world, retained: retained)
        memory = SimulatedMemory(member.memory, of: member)
    }

    var name: String { "node \(index)#\(record.incarnation)" }

    /// True if the process is a member that has not been told to stop.
    var isMember: Bool { isAlive && machine?.role == .member }

    var view: MembershipView? { machine?.view }

    /// The end of the member's lease, by its own clock.
    var leaseEnd: Int64 { machine?.leaseEnd ?? .min }

    /// The ``formerIncarnation`` of the node's next incarnation.
    var incarnationToRejoinAfter: UInt64? {
        guard isExcluded else { return nil }
        return engine.hasBegun ? record.incarnation : formerIncarnation
    }

    /// The views of the process's cluster.
    var history: ClusterHistory {
        get { world.histories[cluster] ?? ClusterHistory() }
        set { world.histories[cluster] = newValue }
    }

    // MARK: - The outside

    /// Takes part from a view on: as a member of it, or as a learner.
    func begin(in view: MembershipView) {
        machine = MembershipMachine(
            me: record, view: view, region: memory.region, layout: SimulatedMember.row,
            settings: world.scenario.settings,
            rules: world.rules, now: now)
        if machine?.role == .member {
            record(votersOf: view)
            engine.begin(view, hasCatalogue: true)
        } else if world.scenario.lagLimits != nil {
            engine.awaitAdmission()
        } else {
            machine?.noteReady()
        }
        wake()
    }

    func tell(_ event: Inbox) {
        inbox.append(event)
        wake()
    }

    /// Keeps the voters of a view in memory, and writes them to the node's disk if it has one.
    func record(votersOf view: MembershipView) {
        guard let voters = view.voters, let seeds = world.seeds else { return }
        member.pollers.retained.voters = voters
        seeds.record(voters, of: self) { [unowned self] in tell(.votersRecorded(view: view.number)) }
    }

    /// Breaks reference cycles.
    func dissolve() {
        inbox = []
        dataChannels = [:]
    }

    func noteBroken(_ other: ClusterProcess) { if isAlive { tell(.broken(other)) } }

    func pause(until time: Int64) {
        if world.scenario.clocksStop {
            if !isPaused { stoppedAt = now }
            stoodStill += max(0, time - max(pausedUntil, world.clock.now))
        }
        pausedUntil = max(pausedUntil, time)
    }

    func starve(until time: Int64) { starvedUntil = max(starvedUntil, time) }

    /// The time on the process's own clock.
    var now: Int64 { isPaused && world.scenario.clocksStop ? stoppedAt : world.clock.now - stoodStill }

    var isPaused: Bool { world.clock.now < pausedUntil }

    private var isStarved: Bool { !isPaused && world.clock.now < starvedUntil }

    var runs: Bool { !isPaused && !isStarved }

    func crash(after pushes: Int, isKnown: Bool) {
        guard isAlive else { return }
        diesKnown = isKnown
        pushes == 0 ? die() : (pushesLeft = pushes)
    }

    func failInChange(after pushes: Int, cutOff: Int64?) { failureInChange = (pushes, cutOff) }

    func beginFailure() {
        guard let failure = failureInChange else { return }
        pushesLeft = failure.pushes + 1
        cutOff = failure.cutOff
        failureInChange = nil
        // Half of the deaths during a view change are reported, so that peers read the dead member's row.
        if failure.cutOff == nil, failure.pushes % 2 == 0 { diesKnown = true }
    }

    private func fail() {
        pushesLeft = nil
        guard let duration = cutOff else { return die() }
        cutOff = nil
        world.cutOff(self, for: duration)
    }

    /// Ends the process voluntarily, or because it has to come back as another incarnation.
    func stop() {
        guard isAlive else { return }
        engine.end()
        isAlive = false
    }

    /// Ends all faults.
    func heal() {
        pushesLeft = nil
        pausedUntil = 0
        starvedUntil = 0
        failureInChange = nil
    }

    private func die() {
        guard isAlive else { return }
        isAlive = false
        engine.end()
        note("crashes")
        world.noteCrash(of: self)
    }

    // MARK: - Memory

    func arrive(_ snapshot: Snapshot, from sender: ClusterProcess) {
        guard isAlive, !buried.contains(sender.record.incarnation) else { return }
        if !world.sharesMemory { snapshot.apply(to: copy(of: sender)) }
        wake()
    }

    /// A peer has rung a doorbell of the poller.
    func ring(_ doorbell: Int, waking wakes: Bool) {
        guard isAlive else { return }
        engine.ring(doorbell, waking: wakes)
        wake()
    }

    func arrive(_ snapshot: Snapshot, _ masks: [UInt64], from sender: ClusterProcess) {
        guard isAlive, !world.sharesMemory, !buried.contains(sender.record.incarnation) else { return }
        snapshot.apply(masks, to: copy(of: sender))
        wake()
    }

    func copy(of other: ClusterProcess) -> SimulatedMemory {
        if world.sharesMemory { return other.memory }
        if let copy = copies[other.record.incarnation] { return copy }
        let copy = SimulatedMemory(size: memory.size)
        copies[other.record.incarnation] = copy
        return copy
    }

    /// Switches to reading a dead neighbour's memory as it was left, regardless of pushes in flight.
    private func bury(_ other: ClusterProcess) {
        guard !world.sharesMemory, buried.insert(other.record.incarnation).inserted else { return }
        copy(of: other).copy(other.published)
    }

    func push(_ range: Range<Int>, over channels: [ClusterChannel], isData: Bool = false) {
        let snapshot = Snapshot(range, of: memory)
        if !world.sharesMemory { snapshot.apply(to: published) }
        for channel in channels where isAlive {
            channel.post(snapshot, from: self, isData: isData)
            if let left = pushesLeft {
                pushesLeft = left - 1
                if left <= 1 { fail() }
            }
        }
    }

    // MARK: - Turns

    /// Something happened: a turn is due soon.
    func wake() { schedule(at: world.clock.now + Int64(world.random.pick(1...world.pace(of: index)))) }

    private func schedule(at time: Int64) {
        guard isAlive, time < nextTurn else { return }
        nextTurn = time
        world.clock.schedule(at: time) { [unowned self] in
            guard nextTurn == time else { return }
            nextTurn = .max
            turn()
        }
    }

    private func turn() {
        guard isAlive, machine != nil else { return }
        guard runs else { return schedule(at: max(pausedUntil, starvedUntil)) }
        guard !engine.isTurning else { return schedule(at: world.clock.now + 50) }
        do {
            // The membership and the poller are threads of their own.
            let order = world.random.pick(0...3)
            if order != 1 { try turnMembership() }
            if order != 2 { turnEngine() }
            if order == 1 || order == 2 { wake() }
        } catch let violation as Violation {
            world.report(violation)
        } catch {
            world.report(Violation(.integrity, "\(name) cannot read what it received: \(error)"))
        }
    }

    private func turnMembership() throws {
        for event in inbox { notice(event) }
        inbox = []
        noteStarved()
        reportLags()
        engine.enter()
        machine?.noteLeaving(wantsToLeave && member.pollers.holds.revoke())
        machine?.hostTime = UInt64(ClusterWorld.stamp(now))
        let effects = machine?.step(now: now) ?? []
        if let end = machine?.leaseEnd { engine.noteLease(until: end) }
        if let time = machine?.holdsConfirmedAt { engine.confirmHolds(at: time) }
        for effect in effects where isAlive { try perform(effect) }
        if let report = machine?.takeReport() { note("reports \(report.text)") }
        guard isAlive, let deadline = machine?.deadline else { return }
        if !effects.isEmpty { wake() }
        if deadline < .max { schedule(at: max(deadline + stoodStill, world.clock.now + 1)) }
    }

    private func reportLags() {
        guard world.scenario.lagLimits != nil else { return }
        engine.enter()
        machine?.takeLags(from: member.pollers)
    }

    private func notice(_ event: Inbox) {
        switch event {
        case .connected(let other):
            engine.noteConnected(other)
            machine?.noteConnected(
                other.record.peer, incarnation: other.record.incarnation, copy(of: other).peerRegion)
        case .broken(let other):
            note("loses its channel to \(other.name)")
            engine.noteDisconnected(other)
            machine?.noteBroken(other.record.peer, incarnation: other.record.incarnation)
        case .dead(let other):
            bury(other)
            machine?.noteDead(other.record.peer, incarnation: other.record.incarnation)
        case .leave(let isLeaving):
            if machine?.role == .member { wantsToLeave = isLeaving }
        case .wedged(let report):
            let holders = report.holders.map { "; only \($0.known.map(\.index)) have group \($0.group)" }
            note("has wedged at \(report.receivedAtWedge.map(\.position))\(holders.joined())")
            machine?.noteWedged(report)
        case .restored(let group, let view):
            note("has got group \(group) after it wedged")
            machine?.noteRestored(group: group, in: view)
        case .installed(let view):
            note("has installed view \(view)")
            machine?.noteInstalled(view)
        case .complaint(let peer):
            let accused = PeerSet([peer])
            machine?.note(Complaints(observed: accused, slow: accused, demotable: accused))
        case .admitted:
            if machine?.role == .learner { machine?.noteReady() }
        case .changeWanted(let view): machine?.noteChangeWanted(in: view)
        case .votersWanted(let voters, let view): machine?.noteWanted(voters, in: view)
        case .votersRecorded(let view): machine?.noteVotersRecorded(in: view)
        case .message(let message, let other): engine.take(message, from: other)
        }
    }

    /// Sends a message to another node, if there is a channel to it.
    func send(_ message: SimulatedMember.Message, to node: UInt64) {
        guard let other = world.processes[node] else { return }
        world.channel(self, with: other.record)?.post(message, from: self)
    }

    /// Reports starved peers, as the kernel of one host would.
    private func noteStarved() {
        for peer in machine?.overdue(at: now) ?? PeerSet() {
            guard let other = world.alive.first(where: { $0.record.peer == peer }) else { continue }
            guard other.isStarved, world.canTalk(self, other) else { continue }
            machine?.noteStarved(peer, incarnation: other.record.incarnation)
        }
    }

    private func turnEngine() {
        if engine.turn() { wake() }
        if let deadline = engine.deadline { schedule(at: max(deadline + stoodStill, world.clock.now + 1)) }
    }

    func dataChannels(to peers: PeerSet) -> [ClusterChannel] {
        peers.compactMap { dataChannels[$0.index] }
    }

    /// From now on the present channels carry the data for the members of a view.
    func connectData(_ view: MembershipView) {
        dataChannels = [:]
        for member in view.members where member != record {
            dataChannels[member.peer.index] = world.channel(self, with: member)
        }
    }

    func note(_ text: @autoclosure () -> String) {
        world.trace.note(index, at: world.clock.now, "#\(record.incarnation) \(text())")
    }
}

extension MembershipMachine {
    /// An optional machine can be changed only through its methods.
    fileprivate mutating func takeLags(from pollers: Pollers) { pollers.reportLags(to: &self) }
}
