import Lockstep
import LockstepProtocol

/// The calls between the nodes and the seeds of a simulated world, in which clusters begin and end by themselves.
final class ClusterSeeds {
    private unowned let world: ClusterWorld
    /// The number of seeds, which are the nodes with the lowest indices.
    let count: Int
    /// True if every call arrives within a period, so that two clusters must never have members at once.
    private let isTimely: Bool
    private let period: Int64
    private var callers: [UInt64: Caller] = [:]

    /// The discovery of one process.
    private final class Caller {
        var discovery: SimulatedDiscovery
        var isCandidate = false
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

    /// Steps the discovery of every process that runs, and sends its calls.
    func tick() {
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
            if process.isAlive { call(reached.filter { min($0.index, process.index) < count }, as: caller) }
        }
    }

    private func makeCaller(of process: ClusterProcess) -> Caller {
        let caller = Caller(
            SimulatedDiscovery(
                of: process.engine.member, seedCount: count, expected: world.scenario.nodeCount, period: period,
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
        case .founded(let cluster, let members):
            let view = MembershipView(number: 1, members: members.compactMap { world.processes[$0]?.record })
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
        case .ends(let reason):
            process.note("searches again: \(reason)")
            if process.isMember { process.engine.end(.forgotten(view: process.view?.number ?? 0)) }
            world.noteExclusion(of: process)
        }
    }
}
