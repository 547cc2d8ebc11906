extension ClusterView {
    /// A node that the members keep out of the cluster, because it has delayed them.
    public struct Quarantine: Hashable, Sendable {
        /// The cause of a quarantine.
        public enum Reason: String, Hashable, Sendable, Codable {
            /// The node was demoted, because it lagged behind the majority.
            case slow
            /// The node was left out as silent twice within a minute, without a restart in between.
            case silent
        }

        /// The length beyond which a quarantine does not grow.
        package static let durationMax = Duration.seconds(600)

        /// The name of the node.
        public let node: String
        /// The cause of the node's last quarantine.
        public let reason: Reason
        /// The time until the node may return; zero if the node only has to pass its probation.
        public let remaining: Duration

        package init(node: String, reason: Reason, remaining: Duration) {
            self.node = node
            self.reason = reason
            self.remaining = remaining
        }
    }
}
