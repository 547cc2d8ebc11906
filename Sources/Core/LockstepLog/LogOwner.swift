/// The node to which a data directory belongs.
package struct LogOwner: Sendable, Hashable, Codable {
    package let cluster: String
    package let node: String

    package init(cluster: String, node: String) {
        self.cluster = cluster
        self.node = node
    }
}
