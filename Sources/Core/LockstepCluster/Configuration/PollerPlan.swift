import CLockstep
import LockstepFabric

extension NodeConfiguration {
    /// The number and location of a node's pollers. Each moves the messages of its share of the groups, and runs their
    /// replicas; the memory of these groups lies near it.
    ///
    /// Nodes of one cluster may have different plans.
    public enum PollerPlan: Sendable, Hashable {
        /// One poller on each NUMA node whose memory and cores the process may use, starting with the RDMA device's node,
        /// if any. The count is rounded down to a power of two, at most 8. There is a single poller if there is one NUMA
        /// node, or if Lockstep was built without `libnuma-dev`.
        case automatic
        /// This many pollers, wherever the scheduler puts them: a power of two from 1 to 8.
        case count(Int)
        /// One poller on each of these NUMA nodes, by number. The count must be a power of two from 1 to 8.
        case numaNodes([Int])
    }
}

extension NodeConfiguration.PollerPlan: CustomStringConvertible {
    /// The plan as it is written in a configuration.
    public var description: String {
        switch self {
        case .automatic: "automatic"
        case .count(let count): "count(\(count))"
        case .numaNodes(let nodes): "numaNodes(\(nodes.map(String.init).joined(separator: ", ")))"
        }
    }
}

extension NodeConfiguration.PollerPlan {
    func check() throws(LockstepError) {
        let count =
            switch self {
            case .automatic: 1
            case .count(let count): count
            case .numaNodes(let nodes): Set(nodes).count == nodes.count ? nodes.count : 0
            }
        guard SharedMemoryRegion.isPollerCount(count) else {
            throw LockstepError(
                .invalidConfiguration,
                """
                `pollers` is \(self); it must be a count of 1, 2, 4 or 8, or a list of 1, 2, 4 or 8 distinct NUMA \
                nodes.
                """
            )
        }
    }

    /// Returns the location of each poller on this host.
    package func homes(near device: Int?) throws(LockstepError) -> [PollerHome] {
        let usable = Self.usableNodes
        switch self {
        case .count(let count):
            return Array(repeating: PollerHome(), count: count)
        case .numaNodes(let nodes):
            if let missing = nodes.first(where: { !usable.contains($0) }) {
                throw LockstepError(
                    .unsupportedHost,
                    """
                    `pollers` asks for the NUMA node \(missing), and this process may use \
                    \(usable.isEmpty ? "none by name" : usable.map(String.init).joined(separator: ", ")). Choose \
                    usable nodes, or `.automatic`.
                    """
                )
            }
            return nodes.map { PollerHome(numaNode: $0) }
        case .automatic:
            guard usable.count > 1 else { return [PollerHome()] }
            let nearest = usable.filter { $0 == device } + usable.filter { $0 != device }
            let count =
                (1...min(usable.count, PollerPartition.count)).last { SharedMemoryRegion.isPollerCount($0) } ?? 1
            return nearest.prefix(count).map { PollerHome(numaNode: $0) }
        }
    }

    private static var usableNodes: [Int] {
        var nodes = [Int32](repeating: 0, count: 64)
        let count = lockstep_numa_usable(&nodes, Int32(nodes.count))
        return nodes.prefix(Int(count)).map { Int($0) }
    }
}

extension NodeConfiguration {
    /// The NUMA node of the RDMA device that the node is going to use, if it will use one.
    package var deviceNUMANode: Int? {
        // The NUMA node is only a hint. Opening the fabric chooses the device again, and reports the error.
        (try? chooseRDMAPort())?.port.numaNode
    }
}
