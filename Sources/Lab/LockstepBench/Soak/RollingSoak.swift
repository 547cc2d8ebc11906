import Glibc
import Lockstep
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// Restarts the members of one cluster in turn, while members and clients call. A call that fails is a violation.
final class RollingSoak {
    /// The rounds in which every member was restarted.
    private(set) var restarts: UInt64 = 0
    private(set) var violation: String?
    private var answered: UInt64 = 0
    /// The longest time from a SIGTERM to the end of its process.
    private var longestLeave = Duration.zero
    private var setup: Fleet.Setup
    private let start = ContinuousClock.now

    init(members: Int, pollers: Int, isOverTCP: Bool, isDurable: Bool) throws {
        setup = Fleet.Setup(
            members: members, pollers: pollers, mixesCalls: true, clients: 2, isOverTCP: isOverTCP,
            dataFolder: isDurable ? try TemporaryFolder() : nil)
        setup.isStrict = true
    }

    var seconds: Double { (.now - start) / .seconds(1) }

    /// Runs at least one round.
    func run(until isOver: () -> Bool) throws {
        let fleet = try Fleet(setup)
        do {
            try fleet.settle()
            repeat {
                for member in 0..<setup.members { try restart(Fleet.name(of: member), in: fleet) }
                restarts += 1
            } while !isOver()
            let verdict = try fleet.conclude()
            if !verdict.isGood { violation = verdict.sentence }
        } catch let failure as ProgramFailure {
            violation = failure.description
        }
        answered = fleet.answered
    }

    private func restart(_ name: String, in fleet: Fleet) throws {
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

    var text: String {
        """
        \(restarts) rolling restarts of \(setup.members) members in \(seconds.fixed(0)) s; the longest leave took \
        \((longestLeave / .milliseconds(1)).fixed(0)) ms.
        \(violation ?? "No call failed, and each of \(answered.grouped) updates is on every replica exactly once.")

        """
    }

    var json: JSONObject {
        [
            "seconds": seconds, "restarts": restarts, "acknowledged": answered,
            "longestLeaveSeconds": longestLeave / .seconds(1),
            "violation": violation,
        ]
    }
}
