import Lockstep
import LockstepCoordination

/// Members and clients that use every coordination primitive, and the records of their calls.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CoordinationWorkload: Workload, @unchecked Sendable {
    let scenario: CoordinationScenario
    let injectedBug: CoordinationBug?
    let holds = HoldChecker()
    let meetings: MeetingChecker
    let items = ItemChecker()
    let values = ValueChecker()
    let news = NewsChecker()
    unowned let world: ClusterWorld
    /// The processes that have users, including ended ones.
    private(set) var parties: [CoordinationParty] = []
    private(set) var clients: [CoordinationClient] = []
    private(set) var isClosing = false

    init(_ world: ClusterWorld, injectedBug: CoordinationBug?) {
        self.world = world
        self.injectedBug = injectedBug
        scenario = world.random.draw { CoordinationScenario(&$0, cluster: world.scenario) }
        meetings = MeetingChecker(parties: scenario.parties)
    }

    var now: Int64 { world.clock.now }

    var groups: [GroupID] { Coordination.groups }

    func begin(in world: ClusterWorld) {
        clients = (0..<scenario.clientCount).map { CoordinationClient($0, self) }
        for timed in scenario.events { world.clock.schedule(at: timed.time) { [weak self] in self?.happen(timed) } }
        tick()
    }

    func makeProgram(on engine: ClusterEngine) -> any Program { CoordinationProgram(engine, self) }

    func add(_ party: CoordinationParty) { parties.append(party) }

    /// The kernel of a dead process closes its connections, unless its whole host is gone.
    func noteEnd(of process: ClusterProcess) {
        // A process that stops of its own will is still alive here.
        guard process.diesKnown || process.isAlive else { return }
        for client in clients { client.noteEnd(of: process) }
    }

    private func happen(_ timed: CoordinationScenario.Timed) {
        world.trace.note(at: now, "client \(timed.client): \(timed.event)")
        clients[timed.client].happen(timed.event, until: world.scenario.healTime)
    }

    /// Records the loss of the holds of each process that has been out of touch for too long, and checks the clients'
    /// choice of members.
    private func tick() {
        for party in parties where party.isLost { holds.noteLoss(of: party, at: now) }
        for client in clients { check(client.checkMembers) }
        world.clock.schedule(after: ClusterWorld.tickInterval) { [weak self] in self?.tick() }
    }

    /// Suspends a task for `duration`, by the clock of the simulation.
    func sleep(_ duration: Int) async throws {
        try await Lockstep.sleep(for: .nanoseconds(ClusterWorld.stamp(Int64(duration))))
    }

    /// Returns false if the task must end. After the end of a simulation no sleep waits, so a loop that continued would never end.
    func pauseBeforeRetry() async -> Bool {
        await sleepUnlessCancelled(for: .nanoseconds(ClusterWorld.stamp(1_000)))
    }

    /// Runs a check, and reports any violation.
    func check(_ body: () throws -> Void) { world.check(body) }

    // MARK: - The end

    func heal() {
        isClosing = true
        for client in clients { client.heal() }
    }

    var isAtRest: Bool { clients.allSatisfy(\.isAtRest) }

    var summary: String {
        "the users of \(parties.filter { !$0.isAtRest }.map(\.name)) are at work, and \(clients.count { !$0.isAtRest }) clients"
    }

    func finish(isAtRest: Bool) throws {
        try holds.finish()
        try meetings.finish()
        try values.finish()
        if isAtRest { try items.finish() }
    }

    var counts: [String: Int] {
        [
            "holds": holds.count, "losses": holds.lossCount, "meetings": meetings.count, "items": items.finishedCount,
            "values": values.count, "news": news.count, "connections": clients.reduce(0) { $0 + $1.connectionCount },
        ]
    }

    func dissolve() {
        for client in clients { client.dissolve() }
        for party in parties { party.end() }
        holds.dissolve()
        clients = []
        parties = []
    }
}
