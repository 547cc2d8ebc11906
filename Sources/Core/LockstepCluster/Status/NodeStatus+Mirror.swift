extension NodeStatus {
    /// A node's view of the mirror that follows its cluster.
    public struct Mirror: Sendable, Hashable, Codable {
        /// The fence between the regions, as this node is configured.
        public let policy: NodeConfiguration.Mirroring.Policy
        /// True if the mirror has a connection with this node.
        public package(set) var isConnected = false
        /// The age of the state that a promotion would give: all updates that were answered before are in that state. It counts from the
        /// node's start as long as the mirror has reported no such state.
        public package(set) var lagSeconds = 0.0
        /// The approximate bytes of the updates that a promotion would lack.
        public package(set) var lagBytes = 0
        /// The reason why the mirror does not advance, as a sentence; nil if none is known.
        public package(set) var obstacle: String?
        /// True if the policy names a witness, and that witness has granted this node a lease that still lasts.
        public package(set) var hearsWitness = false
        /// The reason why the node refuses the calls of durable groups; nil if it serves them.
        public package(set) var refusal: String?

        package init(policy: NodeConfiguration.Mirroring.Policy) { self.policy = policy }

        /// True if the policy names a witness that does not answer. The cluster then stops if it loses its mirror too.
        public var lacksWitness: Bool { if case .witness = policy { !hearsWitness } else { false } }
    }
}
