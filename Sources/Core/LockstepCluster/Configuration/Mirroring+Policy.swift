extension NodeConfiguration.Mirroring {
    /// The choice of what keeps a cluster and its promoted mirror from serving at the same time.
    public enum Policy: Sendable, Hashable, Codable, CustomStringConvertible {
        /// The node serves under a lease from the mirror, or from the `lockstep mirror witness` at this address. So the cluster goes on
        /// while either of the two is reachable.
        case witness(NodeAddress)
        /// The node serves only under a lease from the mirror. The cluster stops five seconds after it has lost its mirror.
        case stopWithMirror
        /// The node always serves. Before a forced promotion, an operator must make sure that all nodes have ended for good.
        case noFence

        /// The policy as the setting `LOCKSTEP_MIRROR` spells it.
        public var description: String {
            switch self {
            case .witness(let address): "witness:\(address)"
            case .stopWithMirror: "stop-with-mirror"
            case .noFence: "no-fence"
            }
        }
    }
}
