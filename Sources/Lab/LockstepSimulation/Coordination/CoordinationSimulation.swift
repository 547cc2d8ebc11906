import LockstepProtocol

/// A run of a whole cluster whose members and clients use every coordination primitive through every fault, decided by
/// a seed alone.
///
/// Their answers are recorded in simulated time, and checked against the guarantees of locks, barriers and the rest.
package struct CoordinationSimulation {
    private let simulation: ClusterSimulation

    /// - Parameter injectedBug: A defect to inject, to see that the checkers notice.
    package init(
        seed: UInt64, faults: ClusterFaults = .all, injectedBug: CoordinationBug? = nil, isTraced: Bool = false
    ) {
        simulation = ClusterSimulation(seed: seed, rules: .all, isTraced: isTraced) { random in
            .drawForCoordination(&random, faults: faults)
        } workload: { world in
            CoordinationWorkload(world, injectedBug: injectedBug)
        }
    }

    /// Runs to the end, or to the first broken promise.
    package func run() -> ClusterSimulation.Result { simulation.run() }
}

extension SimulationCampaign {
    /// Runs of coordination, with faults.
    package init(seeds: Range<UInt64>, coordinationWith faults: ClusterFaults, injectedBug: CoordinationBug? = nil) {
        self.init(seeds: seeds) {
            CoordinationSimulation(seed: $0, faults: faults, injectedBug: injectedBug).run().outcome
        }
    }
}
