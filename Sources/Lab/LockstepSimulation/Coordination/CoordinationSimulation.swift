import LockstepProtocol

/// A run of a whole cluster whose members and clients use every coordination primitive through every fault, decided by
/// a seed alone.
///
/// Their answers are recorded in simulated time, and checked against the guarantees of locks, barriers and the rest.
package struct CoordinationSimulation {
    private let simulation: ClusterSimulation

    /// - Parameter flaw: A defect to inject, to see that the checkers notice.
    package init(seed: UInt64, faults: ClusterFaults = .all, flaw: CoordinationFlaw? = nil, isTraced: Bool = false) {
        simulation = ClusterSimulation(seed: seed, rules: .all, isTraced: isTraced) { random in
            .drawForCoordination(&random, faults: faults)
        } workload: { world in
            CoordinationWorkload(world, flaw: flaw)
        }
    }

    /// Runs to the end, or to the first broken promise.
    package func run() -> ClusterSimulation.Result { simulation.run() }
}

extension SimulationCampaign {
    /// Runs of coordination, with faults.
    package init(seeds: Range<UInt64>, coordinationWith faults: ClusterFaults, flaw: CoordinationFlaw? = nil) {
        self.init(seeds: seeds) { CoordinationSimulation(seed: $0, faults: faults, flaw: flaw).run().outcome }
    }
}
