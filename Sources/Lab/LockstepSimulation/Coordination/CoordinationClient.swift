import Lockstep
import LockstepCoordination
import LockstepFabric
import LockstepProtocol

/// A client outside the cluster whose users take part in coordination. It opens new sessions when it has lost them.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CoordinationClient: @unchecked Sendable {
    private let index: Int
    private unowned let workload: CoordinationWorkload
    private var world: ClusterWorld { workload.world }
    private var client: SimulatedClient?
    private var lines: [ClientLine] = []
    private var party: CoordinationParty?
    private var isDead = false
    private var isDone = false
    private var pausedUntil: Int64 = 0
    /// The time until which the client is cut off.
    private(set) var cutUntil: Int64 = 0
    private var nextTurn = Int64.max
    private(set) var connectionCount = 0

    init(_ index: Int, _ workload: CoordinationWorkload) {
        self.index = index
        self.workload = workload
        world.clock.schedule(after: world.random.pick(1...2_000)) { [weak self] in self?.start() }
    }

    var name: String { "client \(index)" }

    var isAtRest: Bool { isDead || isDone }

    private func start() {
        var configuration = ClientConfiguration(cluster: SimulatedMember.cluster)
        configuration.name = "client-\(index)"
        configuration.seeds = (0..<world.scenario.nodeCount).map { SimulatedMember.address(of: Peer($0)) }
        configuration.connectTimeout = .nanoseconds(ClusterWorld.stamp(100_000))
        configuration.callTimeout = .nanoseconds(ClusterWorld.stamp(2 * ClusterEngine.callTimeout))
        configuration.sessionTimeout = .nanoseconds(ClusterWorld.stamp(workload.scenario.sessionTimeout))
        configuration.failureTimeout = .nanoseconds(ClusterWorld.stamp(world.scenario.settings.timeout))
        configuration.changesKept = workload.scenario.changesKept
        do {
            let client = try SimulatedClient(configuration, seed: world.random.next(), at: stamp) {
                [weak self] address in
                self?.connect(to: address.port - 1)
            }
            self.client = client
            Task { await run(client) }
            wake()
        } catch {
            preconditionFailure("a simulation needs a few descriptors: \(error)")
        }
    }

    /// The client's clock reading.
    private var stamp: Int64 { ClusterWorld.stamp(world.clock.now) + 1 }

    // MARK: - The program

    private func run(_ simulated: SimulatedClient) async {
        while !isAtRest {
            do {
                let client = try await simulated.connect()
                while !isAtRest {
                    let party = CoordinationParty(name, try await Coordination(client, .first, in: nil), workload) {
                        [weak self] in
                        self?.runs ?? false
                    }
                    self.party = party
                    isDone = await party.run(users: workload.scenario.usersPerClient)
                    party.end()
                }
            } catch {
                world.trace.note(at: world.clock.now, "\(name) has no session: \(error)")
                guard await workload.pauseBeforeRetry() else { return }
            }
        }
    }

    // MARK: - Turns

    private var runs: Bool { !isDead && world.clock.now >= pausedUntil }

    /// Something happened: a turn is due soon.
    func wake() { schedule(at: world.clock.now + Int64(world.random.pick(1...50))) }

    private func schedule(at time: Int64) {
        guard !isDead, time < nextTurn else { return }
        nextTurn = time
        world.clock.schedule(at: time) { [weak self] in
            guard let self, nextTurn == time else { return }
            nextTurn = .max
            turn()
        }
    }

    private func turn() {
        guard let client, !isDead else { return }
        guard runs else { return schedule(at: pausedUntil) }
        client.process.enter(at: stamp)
        client.process.wakeSleepers()
        client.step()
        var hasWorked = false
        for _ in 0..<world.random.pick(1...4) where client.process.runNext() { hasWorked = true }
        if hasWorked { wake() }
        guard let deadline = [client.deadline, client.process.deadline].compactMap(\.self).min() else { return }
        schedule(at: max(deadline / ClusterWorld.stamp(1) + 1, world.clock.now + 1))
    }

    // MARK: - Events

    func happen(_ event: CoordinationScenario.Event, until end: Int64) {
        let now = world.clock.now
        switch event {
        case .dies:
            isDead = true
            party?.end()
            for line in lines { line.close(at: .client) }
        case .isCut(let duration): cutUntil = max(cutUntil, min(now + duration, end))
        case .pauses(let duration): pausedUntil = max(pausedUntil, min(now + duration, end))
        }
    }

    func heal() {
        cutUntil = 0
        pausedUntil = 0
        wake()
    }

    func dissolve() {
        isDead = true
        party?.end()
        client?.process.enter(at: stamp)
        client?.end()
        for line in lines { line.dissolve() }
        client = nil
        party = nil
        lines = []
    }

    // MARK: - Connections

    private func connect(to node: Int) -> SimulatedSocket? {
        guard let process = world.alive.first(where: { $0.index == node }) else { return nil }
        connectionCount += 1
        world.trace.note(at: world.clock.now, "\(name) connects with \(process.name)")
        let line = ClientLine(self, process, injectedBug: workload.injectedBug)
        lines.append(line)
        return line.open()
    }

    /// Checks that the client has given up every member that has been without a majority for a failure timeout.
    func checkMembers() throws(Violation) {
        let isHeard = runs && cutUntil <= world.clock.now
        for line in lines where line.timeStranded(isHeard: isHeard) > world.scenario.settings.timeout {
            throw Violation(.following, "\(name) stays with \(line.process.name), which has no majority.")
        }
    }

    func noteEnd(of process: ClusterProcess) {
        for line in lines where line.process === process { line.close(at: .node) }
    }
}
