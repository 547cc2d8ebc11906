extension GroupStatus {
    /// Two replicas that are not equal any more.
    public struct Divergence: Sendable, Hashable, Codable, CustomStringConvertible {
        /// The member whose replica differs from this node's.
        public let member: String
        /// The updates among which the difference arose: before them the replicas were equal.
        public let versions: ClosedRange<UInt64>
        /// The stored properties that differ, as far as they can be identified.
        public let properties: [String]
        /// One key at which replicas differ, as text, by the name of its property. The replicas search one property that is a collection of
        /// `LockstepCollections`, which takes about a second for each million elements. The key of an array is an index.
        public package(set) var keys: [String: String] = [:]
        /// True if a later audit has found the two replicas equal again, for example after a refill.
        public package(set) var isRepaired = false

        package init(member: String, versions: ClosedRange<UInt64>, properties: [String]) {
            self.member = member
            self.versions = versions
            self.properties = properties
        }

        /// The name under which the check of determinism lists the results of updates among the properties.
        package static let results = "lockstep.results"

        /// Such as `the replica of b differs in "stock" since one of the updates 1 to 1024`.
        public var description: String {
            let places = properties.map { "\"\($0)\"" + (keys[$0].map { " at the key \($0)" } ?? "") }
            let names = places.isEmpty ? "" : " in " + places.joined(separator: ", ")
            return
                "the replica of \(member) \(isRepaired ? "differed" : "differs")\(names) since one of the updates \(versions.lowerBound) to "
                + "\(versions.upperBound)\(isRepaired ? ", and is equal again" : "")"
        }
    }
}
