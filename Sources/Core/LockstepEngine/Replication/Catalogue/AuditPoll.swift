/// A vote among the replicas of a group about some properties in which the audit has found a difference.
package struct AuditPoll: Codable, Sendable {
    /// The hashes of one replica.
    package struct Ballot: Codable, Sendable {
        let version: UInt64
        /// The hash of each property. A property is missing if its equal values may have different hashes.
        let hashes: [String: UInt64]
    }

    /// A proof that replicas differ.
    struct Finding: Codable, Sendable, Equatable {
        let properties: [String]
        /// The replicas that must be refilled, by incarnation; nil if no majority can agree.
        var minority: Set<UInt64>?
    }

    let number: UInt64
    let properties: [String]
    /// True if an upgrade may have left the difference: the replicas have never been equal in their present build.
    let followsUpgrade: Bool
    /// The ballots, by incarnation.
    var ballots: [UInt64: Ballot] = [:]

    /// Returns the difference that the ballots prove; nil if they prove none, or if further ballots may still form a majority.
    ///
    /// - Parameter builds: The build of each replica that has the state, by incarnation.
    func finding(among builds: [UInt64: UInt64], in view: ClusterView) -> Finding? {
        let majority = builds.count / 2 + 1
        for node in view.members.map(\.incarnation) {
            guard let ballot = ballots[node] else { continue }
            let comparable = ballots.filter { builds[$0.key] == builds[node] && $0.value.version == ballot.version }
            let differing = properties.filter { property in
                let hashes = Set(comparable.values.map { $0.hashes[property] })
                return hashes.count > 1 && !hashes.contains(nil)
            }
            let camps = Dictionary(grouping: comparable.keys) { node in differing.map { ballots[node]?.hashes[$0] } }
            guard camps.count > 1, let largest = camps.values.max(by: { $0.count < $1.count }) else { continue }
            if largest.count >= majority {
                return Finding(properties: differing, minority: Set(comparable.keys).subtracting(largest))
            }
            let unknown = builds.count - comparable.count
            guard largest.count + unknown < majority else { continue }
            // An upgrade must not stop the group. The member of the lowest rank has run the new build for the longest time.
            let others = camps.values.filter { !$0.contains(node) }.joined()
            return Finding(properties: differing, minority: followsUpgrade ? Set(others) : nil)
        }
        return nil
    }
}
