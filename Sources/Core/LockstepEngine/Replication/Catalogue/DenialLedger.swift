import LockstepLog

/// The cluster's denials, and how much of them each member has on its disk.
package struct DenialLedger: Codable, Sendable {
    package enum Update: Codable, Sendable {
        /// An operator's change, or the changes in the sender's data directory.
        case merge(Denials)
        /// The sender's data directory has this version of the denials.
        case recorded(version: Int)
    }

    package private(set) var denials = Denials()
    /// The last version that each member has reported, by incarnation.
    private var recorded: [UInt64: Int] = [:]

    mutating func note(_ update: Update, from node: UInt64, in view: ClusterView) {
        switch update {
        case .merge(let news):
            denials = denials.merging(news)
        case .recorded(let version):
            recorded = recorded.filter { node, _ in view.members.contains { $0.incarnation == node } }
            recorded[node] = version
        }
    }

    /// Returns true if all members that host groups have recorded all denials.
    package func isSettled(in view: ClusterView) -> Bool {
        let version = denials.version
        return view.members.allSatisfy { !$0.role.hosts || recorded[$0.incarnation, default: 0] == version }
    }
}
