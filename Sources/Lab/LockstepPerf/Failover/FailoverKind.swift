import ArgumentParser
import CLockstep
import Glibc
import LockstepCoreTesting
import LockstepProcessCluster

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
    func tryOnce(with cluster: ProcessCluster, number: Int) throws -> UInt64 {
        let victims = (0..<victimCount(among: cluster.members.count)).map { _ in dismissOne(of: cluster, number: number)
        }
        cluster.watchPauses(endingAfter: lockstep_monotonic_ns())
        try happen(to: victims, in: cluster)
        try cluster.settle()
        let pause = cluster.longestPause
        // A stopped member finds out that the others have continued without it.
        for victim in victims { victim.resume() }
        try cluster.waitForEnds()
        return pause
    }

    /// Brings the process cluster back to its size.
    func restore(_ cluster: ProcessCluster, to size: Int, number: Int) throws {
        if self == .join { dismissOne(of: cluster, number: number).terminate() }
        while cluster.members.count < size { try cluster.start() }
        try cluster.waitForEnds()
        try cluster.settle()
    }

    /// Dismisses the leader, or one of the other members in turn.
    private func dismissOne(of cluster: ProcessCluster, number: Int) -> ChildProcess {
        let names = cluster.namesByRank
        let name = self == .leader ? names[0] : names[1 + number % (names.count - 1)]
        return cluster.dismiss(name, allowing: [end])
    }

    private func happen(to victims: [ChildProcess], in cluster: ProcessCluster) throws {
        switch self {
        case .kill, .leader, .allButOne: for victim in victims { victim.kill() }
        case .stop: for victim in victims { victim.stop() }
        case .leave: for victim in victims { victim.terminate() }
        case .join: try cluster.start()
        case .freeze: try cluster.freeze(for: .seconds(1))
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
        case .stop: WorkerProgram.excluded
        case .leave, .join, .freeze: .code(0)
        }
    }
}
