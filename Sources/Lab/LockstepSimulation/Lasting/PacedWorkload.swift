import Lockstep

/// Programs that call a ``Chronicle`` at a steady pace, each with one call at a time, so that the rate of answers shows delays.
final class PacedWorkload: Workload {
    /// The nodes that call at the full pace. The other nodes call rarely.
    var callers: [Int] = []
    let book = CallChecker()
    private unowned let world: ClusterWorld
    private let options: GroupOptions
    private let placement: ReplicaPlacement

    /// The time between two calls of a caller that is answered in time.
    private static let interval = 800

    init(_ world: ClusterWorld, _ options: GroupOptions, _ placement: ReplicaPlacement) {
        self.placement = placement
        self.world = world
        self.options = options
    }

    var groups: [GroupID] { [] }

    func begin(in world: ClusterWorld) { makeCalls() }

    func makeProgram(on engine: ClusterEngine) -> any Program {
        CallProgram(engine, [(DurableSetup.group, placement, book)], options: options)
    }

    private func makeCalls() {
        world.clock.schedule(after: Self.interval) { [unowned self] in makeCalls() }
        for process in world.alive where process.engine.program.isAtRest {
            let program = process.engine.program
            if callers.isEmpty {
                if !hasShownAllCalls(process) { program.query(0, .local) }
                continue
            }
            if callers.contains(process.index) || world.random.oneIn(100) { program.call(0, count: 1) }
            if world.random.oneIn(50) { program.query(0, .linearizable) }
        }
    }

    private func hasShownAllCalls(_ process: ClusterProcess) -> Bool {
        guard let program = process.engine.program as? CallProgram else { return false }
        return process.engine.member.has(DurableSetup.group) && program.localCount >= book.latest
    }

    func heal() {}

    /// True if each node that may run has a replica that has shown all calls.
    var isAtRest: Bool {
        world.alive.count(where: hasShownAllCalls) + world.staysDown.count == world.scenario.nodeCount
    }

    var summary: String {
        world.alive.map { "\($0.name) \($0.engine.member.condition(of: DurableSetup.group))" }.joined(separator: ", ")
    }

    func finish(isAtRest: Bool) {}

    var counts: [String: Int] { book.counts }

    func dissolve() {}
}
