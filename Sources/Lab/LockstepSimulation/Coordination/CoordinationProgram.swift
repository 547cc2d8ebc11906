import Lockstep
import LockstepCoordination
import LockstepProtocol

/// A member whose users take part in coordination.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CoordinationProgram: Program, @unchecked Sendable {
    private unowned let engine: ClusterEngine
    private let workload: CoordinationWorkload
    private(set) var party: CoordinationParty?

    init(_ engine: ClusterEngine, _ workload: CoordinationWorkload) {
        self.engine = engine
        self.workload = workload
    }

    func begin() { engine.begin { [self] in await run() } }

    private func run() async {
        let scenario = workload.scenario
        let injectedBug = workload.injectedBug
        let grace = Duration.nanoseconds(ClusterWorld.stamp(scenario.grace))
        var options = GroupOptions(durability: engine.process.world.disks == nil ? .inMemory : .everyMember)
        options.changesKept = scenario.changesKept
        let session = Duration.nanoseconds(ClusterWorld.stamp(scenario.sessionTimeout))
        // A world without seeds has only one cluster.
        let waitsOut = engine.process.world.seeds != nil && engine.process.world.rules.contains(.waitOut)
        do {
            let coordination = try await Coordination(
                on: engine.member, in: nil, grace: injectedBug == .noGrace ? .zero : grace,
                holdTimeout: injectedBug == .untold ? .seconds(3600) : grace * 4 / 5,
                earlierHolds: .anywhere(longest: waitsOut ? max(grace, session) : .zero, sessionLimit: session), options
            )
            guard !engine.hasEnded else { return }
            let process = engine.process
            let party = CoordinationParty(process.name, coordination, workload) { process.isAlive && process.runs }
            self.party = party
            _ = await party.run(users: scenario.usersPerMember)
        } catch {
            engine.process.note("does not take part: \(error)")
        }
    }

    func prepareToLeave() async { await party?.coordination.prepareToLeave() }

    func note(hasMajority: Bool) {
        if workload.injectedBug != .silentMinority { engine.member.tellClients(hasMajority: hasMajority) }
    }

    func end() {
        party?.end()
        workload.noteEnd(of: engine.process)
    }

    var isAtRest: Bool { party?.isAtRest ?? false }

    func dissolve() { party = nil }
}
