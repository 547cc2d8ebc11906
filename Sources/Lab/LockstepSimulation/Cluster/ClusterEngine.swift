import CLockstep
import Lockstep
import LockstepFabric
import LockstepProtocol

/// A simulated node without its membership: the threads of its groups and of its clients, and a program that uses them.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class ClusterEngine: @unchecked Sendable {
    unowned let process: ClusterProcess
    let member: SimulatedMember
    private(set) lazy var program: any Program = process.world.workload.makeProgram(on: self)
    private var fabric: ClusterFabric?
    /// The task in which a learner waits for the end of its quarantine and its probation.
    private var admission: Task<Void, any Error>?
    private(set) var hasEnded = false
    private(set) var isTurning = false
    /// The value of ``states`` before this turn.
    private var statesBefore = GroupStates()
    /// The memory of the node as it was when it died in the middle of a turn.
    private var lastMemory: [UInt8]?
    private var memory: Region { process.memory.region }
    /// The number of accesses to the memory of peers until the process is next stopped, and the length of the stop.
    private var interruption: (accesses: UInt32, duration: Int64)?
    /// The time for which the process is stopped in the middle of the next update.
    private var updateInterruption: Int64?

    /// The usual time limit of a call, by the clock of the simulation.
    static let callTimeout: Int64 = 20_000

    init(_ process: ClusterProcess, _ member: SimulatedMember) {
        self.process = process
        self.member = member
    }

    /// Makes a node that has not begun.
    static func makeMember(_ record: MemberRecord, in world: ClusterWorld, retained: RetainedState) -> SimulatedMember {
        do {
            let member = try SimulatedMember(
                record, at: stamp(world.clock.now), callTimeout: ClusterWorld.stamp(world.scenario.callTimeout),
                rules: world.rules, sharesMemory: world.sharesMemory, storage: world.disks?.storage(for: record),
                lagLimits: world.scenario.lagLimits ?? LagLimits(), retained: retained)
            member.hasRejoined = { [unowned world] in world.processes[$0]?.formerIncarnation != nil }
            if world.movesDirectories { member.nameOfMember = { "\($0.peer.index)#\($0.incarnation)" } }
            return member
        } catch {
            preconditionFailure("a simulation needs a little memory that can be shared: \(error)")
        }
    }

    /// The node's clocks at a time of the simulation. Never 0, which would end the simulated time.
    private static func stamp(_ time: Int64) -> Int64 { ClusterWorld.stamp(time) + 1 }

    /// Sets the clocks, before anything of the node runs.
    func enter() { member.process.enter(at: Self.stamp(process.now)) }

    /// Begins a task of the program.
    func begin(_ task: @escaping @Sendable () async -> Void) {
        guard !hasEnded else { return }
        enter()
        Task(operation: task)
    }

    // MARK: - Views

    /// True if this incarnation has been a member.
    var hasBegun: Bool { fabric != nil }

    /// Asks the members for admission until they give it, as a node's candidacy does.
    func awaitAdmission() {
        enter()
        admission = Task { @Sendable [self] in
            let name = SimulatedMember.name(of: process.record.peer)
            var last = Probation.Standing.unknown
            while last != .admitted {
                try Task.checkCancellation()
                let members = process.view?.members ?? []
                let reached = members.filter { member.isConnected(with: $0.incarnation) }
                let standing = try await member.probation.standing(
                    of: name, after: process.formerIncarnation, among: reached.map(\.incarnation))
                if standing != last { process.note("has the standing \(standing)") }
                last = standing
            }
            process.tell(.admitted)
        }
    }

    /// Begins the first view of the cluster, or the one that takes this node in.
    func begin(_ view: MembershipView, after installation: Installation? = nil, hasCatalogue: Bool) {
        enter()
        let fabric = ClusterFabric(process)
        fabric.connect(view)
        self.fabric = fabric
        member.begin(view, after: installation, on: fabric, hasCatalogue: hasCatalogue)
        if hasCatalogue { process.tell(.installed(view: view.number)) }
        program.begin()
    }

    func wedge(_ view: UInt64) {
        enter()
        member.wedge(view: view) { [self] report in process.tell(.wedged(report)) }
    }

    func install(_ installation: Installation) {
        guard let fabric else { return begin(installation.view, after: installation, hasCatalogue: false) }
        enter()
        member.install(installation) { [self] _ in
            self.fabric?.connect(installation.view)
        } then: { [self] isWhole in
            if isWhole { process.tell(.installed(view: installation.view.number)) }
        }
        fabric.wake()
    }

    func noteLease(until end: Int64) {
        enter()
        member.noteLease(until: end == .max || end == .min ? end : Self.stamp(end))
    }

    func confirmHolds(at time: Int64) { member.pollers.holds.confirm(at: time == .max ? time : Self.stamp(time)) }

    func noteNoMajority() {
        enter()
        member.noteNoMajority()
    }

    /// Leaves the cluster as soon as other members have this node's state.
    func leave() {
        guard fabric != nil, !hasEnded else { return process.tell(.leave(true)) }
        begin { [self] in
            await program.prepareToLeave()
            await member.handOver()
            process.note("may leave")
            process.tell(.leave(true))
        }
        process.wake()
    }

    /// Tells every caller that the node is out of the cluster.
    func end(_ exclusion: Exclusion) {
        guard fabric != nil else { return }
        if exclusion != .left { process.history.noteLeftOut(process.record) }
        enter()
        member.end(exclusion, hasAccepted: process.machine?.hasAccepted != false)
        for _ in 0..<100 { turn() }
    }

    /// Records the groups that this node holds in a view. During a turn of the poller this does nothing: the end of the
    /// turn records them.
    func noteHoldings(in view: UInt64) {
        guard !isTurning else { return }
        let world = process.world
        for group in world.workload.groups where member.has(group) {
            process.history.note(process.record, holds: group, in: view)
        }
    }

    /// The process has ended.
    func end() {
        guard !hasEnded else { return }
        hasEnded = true
        if isTurning { lastMemory = Array(memory.bytes(0..<memory.size)) }
        program.end()
        process.world.disks?.noteEnd(of: process)
    }

    /// Ends the program, whose tasks hold all of the simulation, and breaks reference cycles.
    func dissolve() {
        enter()
        admission?.cancel()
        program.dissolve()
        member.dissolve()
        fabric = nil
    }

    // MARK: - Turns

    /// Runs the node's threads for one turn; false if all of them are idle.
    @discardableResult
    func turn() -> Bool {
        guard !hasEnded else { return false }
        guard let fabric else { return turnAsLearner() }
        enter()
        statesBefore = states
        isTurning = true
        defer {
            isTurning = false
            noteStates()
            // A dead process writes nothing: its memory is put back as it was.
            if let lastMemory { lastMemory.withUnsafeBytes { memory.write($0, at: 0) } }
        }
        member.process.wakeSleepers()
        if member.isWorkLeft || fabric.deadline.map({ $0 <= Self.stamp(process.now) }) ?? false { fabric.wake() }
        if !fabric.isParked { step() }
        follow()
        if !hasEnded { member.serveClients() }
        for _ in 0..<process.world.random.pick(1...4) where !hasEnded { _ = member.process.runNext() }
        follow()
        return !fabric.isParked || member.isWorkLeft || member.process.isWorkLeft
    }

    private func turnAsLearner() -> Bool {
        guard admission != nil else { return false }
        enter()
        member.process.wakeSleepers()
        while member.process.runNext() {}
        follow()
        return false
    }

    private func noteStates() {
        guard let view = process.view else { return }
        noteHoldings(in: view.number)
        process.world.disks?.noteTurn(of: process, in: view.number)
        for group in process.world.workload.groups {
            if let damage = member.damage(to: group) {
                process.world.report(Violation(.integrity, "\(process.name): \(damage.message)"))
            }
            guard member.isLost(group) else { continue }
            process.world.check { try process.history.noteLoss(of: group) }
        }
    }

    /// The time at which a thread or a task of the node goes on by itself, by the node's clock in the simulation; nil if none does.
    var deadline: Int64? {
        [fabric?.deadline, member.process.deadline, member.clientDeadline].compactMap(\.self).min().map {
            ($0 - 1) / ClusterWorld.stamp(1) + 1
        }
    }

    private func step() {
        guard let (accesses, duration) = interruption else { return member.step() }
        AccessInterruption.run(after: accesses) { [self] in
            stop(for: duration)
        } in: {
            member.step()
        } remaining: { [self] accesses in
            interruption?.accesses = accesses
        }
    }

    /// Stops the process in the middle of its next turns, in place of an access to the memory of a peer.
    func interrupt(after accesses: Int, for duration: Int64) { interruption = (UInt32(accesses), duration) }

    /// Stops the process in the middle of the next update that it runs.
    func interruptUpdate(for duration: Int64) { updateInterruption = duration }

    /// Stops the process in the update that it is running, if ``interruptUpdate(for:)`` has asked for that.
    func noteUpdate() {
        guard let duration = updateInterruption, interruption == nil else { return }
        updateInterruption = nil
        stop(for: duration)
    }

    /// Stops the process in the middle of a turn, and runs the other nodes meanwhile.
    private func stop(for duration: Int64) {
        let world = process.world
        let clock = process.world.clock
        interruption = nil
        guard !hasEnded else { return }
        let end = min(clock.now + duration, world.scenario.healTime)
        guard end > clock.now else { return }
        process.note("is stopped in the middle of a turn until \(end) ns")
        var isOver = false
        // A process that is already stopped in a turn stays stopped as long: its turn resumes only when this one does.
        world.stoppedInTurn.append(process)
        for process in world.stoppedInTurn { process.pause(until: end) }
        clock.schedule(at: end) { isOver = true }
        while !isOver, world.violation == nil, clock.runNext() {}
        world.stoppedInTurn.removeLast()
        enter()
    }

    /// The groups as this node sees them.
    var states: GroupStates {
        guard !isTurning else { return statesBefore }
        let groups = process.world.workload.groups
        return GroupStates(
            hasCatalogue: member.hasCatalogue, known: Set(member.known(of: groups)),
            held: Set(groups.filter(member.has)))
    }

    func ring(_ doorbell: Int, waking wakes: Bool) { fabric?.ring(doorbell, waking: wakes) }

    // MARK: - Other nodes

    func noteConnected(_ other: ClusterProcess) {
        enter()
        member.noteConnected(other.record.incarnation)
    }

    func noteDisconnected(_ other: ClusterProcess) {
        enter()
        member.noteDisconnected(other.record.incarnation)
        follow()
    }

    func take(_ message: SimulatedMember.Message, from other: ClusterProcess) {
        enter()
        member.take(message, from: other.record.incarnation)
        follow()
    }

    // MARK: - Requests

    private func follow() {
        for request in member.takeRequests() where !hasEnded { follow(request) }
    }

    private func follow(_ request: SimulatedMember.Request) {
        switch request {
        case .view(let number): process.tell(.changeWanted(view: number))
        case .restored(let group, let view): process.tell(.restored(group: group, view: view))
        case .hasCatalogue(let number): process.tell(.installed(view: number))
        case .message(let message, let node): process.send(message, to: node)
        case .leave(let mayLeave):
            process.note(mayLeave ? "may leave" : "has to stay")
            process.tell(.leave(mayLeave))
        }
    }
}

/// The groups of a cluster as one node sees them.
struct GroupStates {
    var hasCatalogue = false
    /// The groups that have begun, and may have a state.
    var known: Set<GroupID> = []
    /// The groups whose state the node has.
    var held: Set<GroupID> = []
}
