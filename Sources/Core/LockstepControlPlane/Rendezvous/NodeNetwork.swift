/// The means by which nodes of several hosts find each other, since no kernel can keep one address for all of them.
///
/// Every node calls the **seeds**, and ``Discovery`` decides from their answers whether it joins a cluster or founds one.
package struct NodeNetwork: Sendable {
    package let endpoint: StreamEndpoint
    package let seeds: [NodeAddress]
    /// True if nodes of one host still share memory, despite the network.
    package let sharesMemory: Bool
    package var rdma = RDMAUse.byName

    package init(endpoint: StreamEndpoint, seeds: [NodeAddress], sharesMemory: Bool, rdma: RDMAUse = RDMAUse.byName) {
        self.endpoint = endpoint
        self.seeds = seeds
        self.sharesMemory = sharesMemory
        self.rdma = rdma
    }

    /// The addresses that this node calls: all seeds but this node itself.
    var others: [NodeAddress] { seeds.filter { $0 != endpoint.address } }
}
