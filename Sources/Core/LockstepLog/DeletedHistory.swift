/// A history of a group that was deleted. A later group of the same name has another origin.
package struct DeletedHistory: Sendable, Hashable, Codable {
    /// The number of deletions that a cluster and a data directory remember.
    package static let countMax = 1000

    package let group: String
    package let origin: UInt64

    package init(group: String, origin: UInt64) {
        self.group = group
        self.origin = origin
    }
}
