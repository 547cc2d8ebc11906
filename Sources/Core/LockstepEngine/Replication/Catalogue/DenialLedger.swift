import LockstepLog

/// The cluster's denials, and how much of them each member has on its disk.
package struct DenialLedger: Codable, Sendable {
    package enum Update: Codable, Sendable {
        /// An operator's change, or the changes in the sender's data directory.
        case merge(Denials)
        /// The sender has reported its own denials, and enforces this version. It is durable if the sender has a data directory.
        case recorded(version: Int, isDurable: Bool)
        /// A client or an operator has connected to the sender with the credentials of this name.
        case used(name: String)
    }

    package private(set) var denials = Denials()
    /// The names of the credentials that have connected since the cluster began, up to ``Denials/countMax`` of them.
    package private(set) var usedNames: Set<String> = []
    /// The last version that each member has reported, by incarnation.
    private var recorded: [UInt64: Report] = [:]

    private struct Report: Codable {
        let version: Int
        let isDurable: Bool
    }

    mutating func note(_ update: Update, from node: UInt64, in view: ClusterView) {
        switch update {
        case .merge(let news):
            denials = denials.merging(news)
        case .recorded(let version, let isDurable):
            recorded = recorded.filter { node, _ in view.members.contains { $0.incarnation == node } }
            recorded[node] = Report(version: version, isDurable: isDurable)
        case .used(let name):
            if takes(usedName: name) { usedNames.insert(name) }
        }
    }

    /// Returns true if ``usedNames`` lacks a name, and has room for that name.
    package func takes(usedName name: String) -> Bool {
        usedNames.count < Denials.countMax && !usedNames.contains(name)
    }

    /// Returns true if all members that host groups have recorded all denials.
    package func isSettled(in view: ClusterView) -> Bool {
        let version = denials.version
        return view.members.allSatisfy { !$0.role.hosts || recorded[$0.incarnation]?.version == version }
    }

    /// Returns true if the ledger has the denials from the data directories of all members.
    package func isComplete(in view: ClusterView) -> Bool {
        view.members.allSatisfy { !$0.role.hosts || recorded[$0.incarnation] != nil }
    }

    /// Returns the number of members that keep the denials across a restart.
    package func durableCount(in view: ClusterView) -> Int {
        view.members.count { recorded[$0.incarnation]?.isDurable == true }
    }
}
