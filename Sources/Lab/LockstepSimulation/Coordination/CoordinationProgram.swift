import Lockstep
import LockstepCoordination

/// A member whose users take part in coordination.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CoordinationProgram: Program, @unchecked Sendable {
    private unowned let engine: ClusterEngine
    private let workload: CoordinationWorkload
    private var party: CoordinationParty?

    init(_ engine: ClusterEngine, _ workload: CoordinationWorkload) {
        self.engine = engine
        self.workload = workload
    }

    func begin() { engine.begin { [self] in await run() } }

    private func run() async {
        let scenario = workload.scenario
        let injectedBug = workload.injectedBug
        let grace = Duration.nanoseconds(ClusterWorld.stamp(scenario.grace))
        var options = GroupOptions()
        options.changesKept = scenario.changesKept
        do {
            let coordination = try await Coordination(
                on: engine.member, grace: injectedBug == .noGrace ? .zero : grace,
                holdTimeout: injectedBug == .untold ? .seconds(3600) : grace * 4 / 5, options)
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
