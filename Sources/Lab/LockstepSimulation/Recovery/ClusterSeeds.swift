import Lockstep
import LockstepProtocol

/// The calls between the nodes and the seeds of a simulated world, in which clusters begin and end by themselves.
final class ClusterSeeds {
    private unowned let world: ClusterWorld
    /// The number of seeds, which are the nodes with the lowest indices.
    let count: Int
    /// True if every call arrives within a period, so that no member of an earlier cluster may be left at a founding.
    private let isTimely: Bool
    private let period: Int64
    private var callers: [UInt64: Caller] = [:]
    /// The voters on the disk of each node, by the node's index.
    private var recorded: [Int: Voters] = [:]
    /// The longest time in which a disk records the voters.
    var recordingTime = 300
    /// Called by each member of a first view.
    var noteFounding: (_ cluster: UInt64, MembershipView) -> Void = { _, _ in }

    /// The discovery of one process.
    private final class Caller {
        var discovery: SimulatedDiscovery
        var isCandidate = false
        /// The time by which the disk has done all writes of the voters so far.
        var lastWrite: Int64 = 0
        var inbox: [SimulatedDiscovery.Call] = []
        var sent: (number: UInt64, at: Int64) = (0, .min / 2)

        init(_ discovery: SimulatedDiscovery) { self.discovery = discovery }
    }

    init(count: Int, isTimely: Bool, in world: ClusterWorld) {
        self.count = count
        self.isTimely = isTimely
        self.world = world
        period = world.scenario.settings.timeout * 3 / 2
    }

    /// Returns true if a process has found a cluster, and asks it for admission.
    func isCandidate(_ process: ClusterProcess) -> Bool { callers[process.record.incarnation]?.isCandidate == true }

    /// Writes the voters to the disk of a process, if it has one. Calls `done` unless the process ends before.
    func record(_ voters: Voters, of process: ClusterProcess, then done: @escaping () -> Void) {
        guard world.disks != nil else { return done() }
        let caller = callers[process.record.incarnation]
        let time = max(caller?.lastWrite ?? 0, world.clock.now + Int64(world.random.pick(1...recordingTime)))
        caller?.lastWrite = time + 1
        world.clock.schedule(at: time) { [weak self] in
            guard process.isAlive else { return }
            self?.recorded[process.index] = voters
            done()
        }
    }

    /// Checks that no two clusters could answer at once. A member with a lease answers queries without asking any other member.
    private func checkLeases() {
        let leased = world.alive.filter { $0.leaseEnd > $0.now }
        guard let one = leased.first, let other = leased.first(where: { $0.cluster != one.cluster }) else { return }
        world.report(Violation(.oneCluster, "\(one.name) and \(other.name) have leases of two clusters."))
    }

    /// Steps the discovery of every process that runs, and sends its calls.
    func tick() {
        checkLeases()
        for incarnation in callers.keys.sorted() where world.processes[incarnation]?.isAlive != true {
            callers[incarnation] = nil
            // A process that ends closes its connections, and a host that vanishes does not.
            if world.random.oneIn(2) { for caller in callers.values { caller.discovery.lose(incarnation) } }
        }
        for process in world.alive where process.runs && !process.engine.isTurning {
            let caller = callers[process.record.incarnation] ?? makeCaller(of: process)
            for call in exchange(&caller.inbox, with: []) { caller.discovery.hear(call, now: process.now) }
            if process.isMember, let view = process.view { caller.discovery.note(view, hasMajority: process.serves) }
            let reached = world.alive.filter { $0 !== process && world.canTalk(process, $0) }
            let event = caller.discovery.step(
                now: process.now, wallTime: world.clock.now, connected: Set(reached.map(\.record.incarnation)))
            if let event { follow(event, in: process) }
            let linked = reached.filter { other in
                caller.discovery.calls(other.record.peer)
                    || callers[other.record.incarnation]?.discovery.calls(process.record.peer) == true
            }
            if process.isAlive { call(linked, as: caller) }
        }
    }

    private func makeCaller(of process: ClusterProcess) -> Caller {
        let caller = Caller(
            SimulatedDiscovery(
                of: process.engine.member, seedCount: count, expected: world.scenario.nodeCount,
                recorded: recorded[process.index], settings: world.scenario.settings, period: period,
                rules: world.rules, now: process.now))
        callers[process.record.incarnation] = caller
        return caller
    }

    private func call(_ others: [ClusterProcess], as caller: Caller) {
        let now = world.clock.now
        let call = caller.discovery.call
        guard caller.discovery.number != caller.sent.number || now - caller.sent.at >= period / 2 else { return }
        caller.sent = (caller.discovery.number, now)
        for other in others {
            world.clock.schedule(after: world.random.pick(10...(world.random.oneIn(20) ? 1_500 : 300))) { [weak self] in
                self?.callers[other.record.incarnation]?.inbox.append(call)
            }
        }
    }

    private func follow(_ event: SimulatedDiscovery.Event, in process: ClusterProcess) {
        switch event {
        case .founded(let cluster, let members, let voters):
            let view = MembershipView(
                number: 1, members: members.compactMap { world.processes[$0]?.record },
                voters: world.rules.contains(.voters) ? voters : nil)
            noteFounding(cluster, view)
            process.note("founds a cluster of \(view.names)")
            if isTimely, let other = world.alive.first(where: { $0.isMember && $0.cluster != cluster }) {
                world.report(Violation(.oneCluster, "\(process.name) founds a cluster beside that of \(other.name)."))
            }
            // The meshes of all founders are connected before the view begins.
            for member in view.members { world.process(member).cluster = cluster }
            world.connectAll()
            world.check { try process.history.note(view, by: process.name) }
            process.begin(in: view)
        case .found(let cluster):
            process.note("finds a cluster, and asks for admission")
            process.cluster = cluster
            callers[process.record.incarnation]?.isCandidate = true
        case .ends(let reason, let exclusion):
            process.note("searches again: \(reason)")
            if process.isMember, let view = process.view { process.engine.end(exclusion(view.number)) }
            world.noteExclusion(of: process)
        }
    }
}
