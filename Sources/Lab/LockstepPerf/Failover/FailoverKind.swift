import ArgumentParser
import CLockstep
import Glibc
import LockstepCoreTesting
import LockstepFleet

/// The fate of some members in a trial.
enum FailoverKind: String, ExpressibleByArgument, CaseIterable {
    case kill
    case leader
    /// All members but one are killed at once.
    case allButOne = "all-but-one"
    case stop
    case leave
    case join
    case freeze

    /// Runs one trial. Returns the longest pause of the unaffected members, in nanoseconds.
    func tryOnce(with fleet: Fleet, number: Int) throws -> UInt64 {
        let victims = (0..<victimCount(among: fleet.members.count)).map { _ in dismissOne(of: fleet, number: number) }
        fleet.watchPauses(endingAfter: lockstep_monotonic_ns())
        try happen(to: victims, in: fleet)
        try fleet.settle()
        let pause = fleet.longestPause
        // A stopped member finds out that the others have continued without it.
        for victim in victims { victim.resume() }
        try fleet.waitForEnds()
        return pause
    }

    /// Brings the fleet back to its size.
    func restore(_ fleet: Fleet, to size: Int, number: Int) throws {
        if self == .join { dismissOne(of: fleet, number: number).terminate() }
        while fleet.members.count < size { try fleet.start() }
        try fleet.waitForEnds()
        try fleet.settle()
    }

    /// Dismisses the leader, or one of the other members in turn.
    private func dismissOne(of fleet: Fleet, number: Int) -> ChildProcess {
        let names = fleet.namesByRank
        let name = self == .leader ? names[0] : names[1 + number % (names.count - 1)]
        return fleet.dismiss(name, allowing: [end])
    }

    private func happen(to victims: [ChildProcess], in fleet: Fleet) throws {
        switch self {
        case .kill, .leader, .allButOne: for victim in victims { victim.kill() }
        case .stop: for victim in victims { victim.stop() }
        case .leave: for victim in victims { victim.terminate() }
        case .join: try fleet.start()
        case .freeze: try fleet.freeze(for: .seconds(1))
        }
    }

    private func victimCount(among members: Int) -> Int {
        switch self {
        case .join, .freeze: 0
        case .kill, .leader, .stop, .leave: 1
        case .allButOne: members - 1
        }
    }

    private var end: ProcessStatus {
        switch self {
        case .kill, .leader, .allButOne: .signal(SIGKILL)
        case .stop: FleetWorker.excluded
        case .leave, .join, .freeze: .code(0)
        }
    }
}
