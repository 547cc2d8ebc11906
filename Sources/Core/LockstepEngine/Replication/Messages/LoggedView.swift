import LockstepFabric

/// The beginning of a view, as the log of a group has it: all that an update can learn of its members.
package struct LoggedView: Sendable, Codable {
    package let term: UInt64
    package let number: UInt64
    package let level: Int
    /// The history of the entries that follow; nil if the history of the earlier entries goes on.
    let history: HistoryID?
    package let members: [Member]
    /// True if the replicas run different builds.
    let mixesBuilds: Bool
    /// The incarnations that have left or died. Any other that is gone counts as silent.
    let left: [UInt64]
    let failed: [UInt64]

    @Wire
    package struct Member: Sendable, Codable {
        package let name: String
        package let incarnation: UInt64
        package let isReplica: Bool
        let processID: Int32
        let role: NodeRole
        let labels: NodeLabels

        init(_ member: ClusterView.Member, isReplica: Bool) {
            name = member.name
            incarnation = member.incarnation
            self.isReplica = isReplica
            processID = member.processID
            role = member.role
            labels = member.labels
        }

        func member(at rank: Int) -> ClusterView.Member {
            ClusterView.Member(
                name: name, rank: rank, incarnation: incarnation, processID: processID,
                traits: NodeTraits(role, labels, on: .unshared), regionSize: 0, peer: Peer(rank))
        }
    }

    init(
        _ view: ClusterView, _ replicas: [ClusterView.Member], level: Int, term: UInt64, history: HistoryID?,
        mixesBuilds: Bool
    ) {
        self.mixesBuilds = mixesBuilds
        self.term = term
        number = view.number
        self.level = level
        self.history = history
        members = view.members.map { Member($0, isReplica: replicas.contains($0)) }
        left = view.change?.left.map(\.incarnation) ?? []
        failed = view.change?.failed.map(\.incarnation) ?? []
    }

    private var allMembers: [ClusterView.Member] {
        members.enumerated().map { rank, member in member.member(at: rank) }
    }

    /// The replicas, in the order in which entries count their senders.
    package var replicas: [ClusterView.Member] { allMembers.filter { members[$0.rank].isReplica } }

    /// Returns the view as an incarnation sees it; as its first member does if that incarnation was not in it.
    func view(of incarnation: UInt64, change: ClusterView.Change? = nil) -> ClusterView {
        ClusterView(
            number: number, members: allMembers, rank: members.firstIndex { $0.incarnation == incarnation } ?? 0,
            change: change)
    }

    /// Returns the change from the group's view before, which may have been one of an earlier cluster.
    func change(from former: LoggedView, at time: Timestamp) -> GroupView? {
        let gone = former.replicas.filter { replica in !members.contains { $0.incarnation == replica.incarnation } }
        let change = ClusterView.Change(
            time: time, joined: [], left: gone.filter { left.contains($0.incarnation) },
            failed: gone.filter { failed.contains($0.incarnation) },
            silent: gone.filter { !(left + failed).contains($0.incarnation) })
        return GroupView(view(of: 0, change: change), replicas, former: Set(former.replicas.map(\.incarnation)))
    }
}
