/// The means by which nodes of several hosts find each other, since no kernel can keep one address for all of them.
///
/// Every node calls the **seeds**, and ``Discovery`` decides from their answers whether it joins a cluster or founds one.
struct NodeNetwork: Sendable {
    let endpoint: StreamEndpoint
    let seeds: [NodeAddress]
    /// True if nodes of one host still share memory, despite the network.
    let sharesMemory: Bool
    var rdma = RDMAUse.byName

    /// The addresses that this node calls: all seeds but this node itself.
    var others: [NodeAddress] { seeds.filter { $0 != endpoint.address } }
}
