import Lockstep
import LockstepProtocol

/// Programs that call a durable ``Chronicle``, and a supervisor that restarts them. The book outlives the cluster.
final class DurableWorkload: Workload {
    private unowned let world: ClusterWorld
    private let setup: DurableSetup
    private let book: CallChecker
    /// True if a fault may make nodes refuse the group.
    private let allowsRefusals: Bool
    /// The number of updates that were answered when the faults ended.
    private var answeredBefore = Int.max

    init(_ world: ClusterWorld, _ setup: DurableSetup, _ book: CallChecker, allowsRefusals: Bool) {
        self.world = world
        self.setup = setup
        self.book = book
        self.allowsRefusals = allowsRefusals
    }

    /// The number of nodes of this cluster. The other directories stay unused.
    private var nodeCount: Int { world.scenario.nodeCount }

    /// None: the end of all replicas does not excuse a durable group from going on.
    var groups: [GroupID] { [] }

    func begin(in world: ClusterWorld) { supervise() }

    func makeProgram(on engine: ClusterEngine) -> any Program {
        let placement: ReplicaPlacement = setup.replicas.map { .replicas($0) } ?? .everyone
        let program = CallProgram(engine, [(DurableSetup.group, placement, book)], options: setup.options)
        program.drifts = setup.drifts
        return program
    }

    /// Restarts nodes now and then. After the faults it starts all, and calls until ``isAtRest`` holds.
    private func supervise() {
        world.clock.schedule(after: 1_000) { [unowned self] in supervise() }
        if setup.drifts { chooseReplica() }
        guard world.isHealed else {
            for node in Set(world.processes.values.map(\.index)).sorted() where world.random.oneIn(10) {
                world.startIfDown(node)
            }
            return
        }
        for node in 0..<nodeCount { world.startIfDown(node) }
        for program in replicas where program.isAtRest {
            if !hasAnswered || !areReplicasEqual {
                program.call(0, count: 1)
            } else if program.localCount < book.latest {
                program.query(0, .local)
            }
        }
    }

    /// Acts as an operator who chooses any replica, after a while.
    private func chooseReplica() {
        for process in world.alive where process.engine.member.awaitsChoice(in: DurableSetup.group) {
            guard world.random.oneIn(4) else { continue }
            process.note("is chosen by an operator")
            process.engine.begin { [pollers = process.engine.member.pollers] in
                pollers.keepOwnReplica(of: DurableSetup.group)
            }
            process.wake()
        }
    }

    private var areReplicasEqual: Bool { Set(replicas.map(\.driftingPage)).count <= 1 }

    func heal() {
        world.disks?.heal()
        answeredBefore = book.answeredCount
    }

    private var hasAnswered: Bool { book.answeredCount > answeredBefore }

    private var replicas: [CallProgram] {
        world.alive.filter { $0.engine.member.has(DurableSetup.group) }.compactMap { $0.engine.program as? CallProgram }
    }

    /// True if all nodes run, an update was answered after the faults, and each replica has shown all calls.
    var isAtRest: Bool {
        let refusals = allowsRefusals ? world.alive.count { $0.engine.member.refuses(DurableSetup.group) } : 0
        return hasAnswered && areReplicasEqual && world.alive.count == nodeCount
            && replicas.count + refusals >= min(setup.replicas ?? nodeCount, nodeCount)
            && replicas.allSatisfy { $0.localCount >= book.latest }
    }

    var summary: String {
        "\(hasAnswered ? "an" : "no") update was answered since, and the replicas have shown \(replicas.map(\.localCount)) of \(book.latest) calls"
    }

    func finish(isAtRest: Bool) {}

    var counts: [String: Int] { book.counts }

    func dissolve() {}
}
