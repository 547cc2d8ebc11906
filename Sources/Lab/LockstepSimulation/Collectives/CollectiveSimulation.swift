import Lockstep
import LockstepProtocol

/// A rule of bulk transfers or of collectives that a simulation can take out.
package enum CollectiveBug: String, CaseIterable, Sendable {
    case orderEarly = "order-early"
    case reuseEarly = "reuse-early"
    case carryDescriptor = "carry-descriptor"
    /// A large `allReduce` is not repeated when a chunk is lost.
    case oneAttempt = "one-attempt"

    var ofBulk: BulkBug? {
        switch self {
        case .orderEarly: .orderEarly
        case .reuseEarly: .reuseEarly
        case .carryDescriptor: .carryDescriptor
        case .oneAttempt: nil
        }
    }
}

extension ClusterSimulation {
    /// A cluster whose programs make collective operations. Their inputs travel in blocks, or in shared buffers.
    package init(
        collectiveSeed seed: UInt64, faults: ClusterFaults = .all, injectedBug: CollectiveBug? = nil,
        isTraced: Bool = false
    ) {
        self.init(seed: seed, rules: .all, isTraced: isTraced) {
            .drawForCoordination(&$0, faults: faults)
        } workload: {
            CollectiveWorkload($0, injectedBug: injectedBug)
        }
    }
}

extension SimulationCampaign {
    /// Runs of collective operations, with faults.
    package init(seeds: Range<UInt64>, collectivesWith faults: ClusterFaults, injectedBug: CollectiveBug? = nil) {
        self.init(seeds: seeds) {
            ClusterSimulation(collectiveSeed: $0, faults: faults, injectedBug: injectedBug).run().outcome
        }
    }
}
