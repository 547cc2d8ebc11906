import LockstepFabric

/// The progress of two nodes that agree on RDMA, as one of them sees it.
enum RDMAStep {
    /// No offer is open. A called node returns to this step when its full packets were lost.
    case notBegun
    /// Another thread registers memory or connects queue pairs.
    case preparing
    /// The caller has sent its offer.
    case awaitingAnswer
    /// This node tests the path to the other node.
    case probing(VerbsProbe)
    /// The other node tests the path to this node.
    case awaitingProbe
    /// Both probes have arrived, or the nodes do not use RDMA.
    case ended

    var isProbing: Bool { if case .probing = self { true } else { false } }
}

/// The result of a step that blocks, and therefore does not run on the mesh's thread.
enum RDMAPreparation: Sendable {
    /// The caller has made its queue pairs.
    case offer(VerbsMemory)
    /// The called node has made its queue pairs, and has connected them.
    case answer(VerbsMemory, VerbsEndpoint)
    /// The caller has connected its queue pairs.
    case connected
}
