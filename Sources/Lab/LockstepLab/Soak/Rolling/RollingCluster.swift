import Glibc
import Lockstep
import LockstepCoreTesting
import LockstepFleet

/// The cluster of `lockstep-lab soak --rolling`. Each round restarts every member in turn, and no call may fail.
final class RollingCluster: SoakCluster {
    static let counts: [SoakCount] = [.restarts, .acknowledged, .lost, .duplicated, .wrong]

    private let report: SoakReport
    private let setup: Fleet.Setup
    private let fleet: Fleet
    /// The longest time from a SIGTERM to the end of its process.
    private var longestLeave = Duration.zero

    init(_ setup: Fleet.Setup, reportingTo report: SoakReport) throws {
        self.report = report
        self.setup = setup
        fleet = try Fleet(setup)
    }

    func start() throws { try fleet.settle() }

    func playRound() throws {
        for member in 0..<setup.members { try restart(Fleet.name(of: member)) }
        report[.restarts] += 1
    }

    /// One cluster serves for the whole soak, because no seed decides anything here.
    var isSpent: Bool { false }

    func check() throws { report.add(try fleet.conclude()) }

    func finish() {
        // A run that fails has no verdict, and still says how far it got.
        report[.acknowledged] = fleet.answered
        report.longestLeave = longestLeave
    }

    private func restart(_ name: String) throws {
        let before = fleet.answeredToClients
        try fleet.wait(for: "A result for every client") { zip(before, $0.answeredToClients).allSatisfy { $0 < $1 } }
        let signalled = ContinuousClock.now
        fleet.dismiss(name, allowing: [.code(0)]).signal(SIGTERM)
        try fleet.waitForEnds()
        longestLeave = max(longestLeave, .now - signalled)
        try fleet.restore()
        try fleet.wait(for: "The return of \(name) to its group and its pollers") {
            isBack(StatusAddress(cluster: $0.cluster, node: name))
        }
    }

    private func isBack(_ node: StatusAddress) -> Bool {
        guard let status = try? NodeStatus(at: node), let group = status.groups.first?.status else { return false }
        return status.pollers.count == setup.pollers && group.poller == FleetWorker.poller % setup.pollers
            && group.placement.replicas.count == setup.members && group.storage?.holders.contains(node.node) != false
    }
}
