import Glibc
import Lockstep
import LockstepCoreTesting
import LockstepProcessCluster

/// The cluster of `lockstep-lab soak --rolling`. Each round restarts every member in turn, and no call may fail.
final class RollingCluster: SoakCluster {
    static let counts: [SoakCount] = [.restarts, .acknowledged, .lost, .duplicated, .wrong]

    private let report: SoakReport
    private let setup: ProcessCluster.Setup
    private let cluster: ProcessCluster
    /// The longest time from a SIGTERM to the end of its process.
    private var longestLeave = Duration.zero

    init(_ setup: ProcessCluster.Setup, reportingTo report: SoakReport) throws {
        self.report = report
        self.setup = setup
        cluster = try ProcessCluster(setup)
    }

    func start() throws { try cluster.settle() }

    func playRound() throws {
        for member in 0..<setup.members { try restart(ProcessCluster.name(of: member)) }
        report[.restarts] += 1
    }

    /// One cluster serves for the whole soak, because no seed decides anything here.
    var isSpent: Bool { false }

    func check() throws { report.add(try cluster.conclude()) }

    func finish() {
        // A run that fails has no verdict, and still says how far it got.
        report[.acknowledged] = cluster.answered
        report.longestLeave = longestLeave
    }

    private func restart(_ name: String) throws {
        let before = cluster.answeredToClients
        try cluster.wait(for: "A result for every client") { zip(before, $0.answeredToClients).allSatisfy { $0 < $1 } }
        let signalled = ContinuousClock.now
        cluster.dismiss(name, allowing: [.code(0)]).signal(SIGTERM)
        try cluster.waitForEnds()
        longestLeave = max(longestLeave, .now - signalled)
        try cluster.restore()
        try cluster.wait(for: "The return of \(name) to its group and its pollers") {
            isBack(StatusAddress(cluster: $0.name, node: name))
        }
    }

    private func isBack(_ node: StatusAddress) -> Bool {
        guard let status = try? NodeStatus(at: node), let group = status.groups.first?.status else { return false }
        return status.pollers.count == setup.pollers && group.poller == WorkerProgram.poller % setup.pollers
            && group.placement.replicas.count == setup.members && group.storage?.holders.contains(node.node) != false
    }
}
