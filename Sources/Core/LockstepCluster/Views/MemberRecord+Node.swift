import LockstepFabric
import LockstepProtocol

// Beside its place, a member's record holds the details that the node introduced itself with.
extension MemberRecord {
    package init(_ peer: Peer, _ node: MeshNode) {
        self.init(
            peer: peer, incarnation: node.incarnation, mayVote: node.traits.role.mayVote, voter: node.voter,
            info: node.bytes)
    }

    /// The name of the node, for messages.
    /// A malformed record has its incarnation as its name.
    package var name: String { (try? node.name) ?? "#\(incarnation)" }

    /// The node, as it introduced itself.
    package var node: MeshNode {
        get throws(ControlError) {
            let node = try MeshNode(checking: info)
            guard node.incarnation == incarnation else { throw .malformed("it is the introduction of another node") }
            return node
        }
    }
}

extension ClusterView {
    /// The view as its users see it.
    package init(_ view: MembershipView, me: MemberRecord, change: Change? = nil) throws(ControlError) {
        var members: [Member] = []
        for (rank, member) in view.members.enumerated() { members.append(try Member(member, rank: rank)) }
        guard let rank = view.rank(of: me) else { preconditionFailure("a node must be a member of its view") }
        self.init(number: view.number, members: members, rank: rank, change: change, voters: view.voters)
    }
}

extension ClusterView.Member {
    init(_ record: MemberRecord, rank: Int) throws(ControlError) {
        self.init(try record.node, rank: rank, peer: record.peer)
    }
}

extension ClusterView.Change {
    package init(_ installation: Installation) throws {
        func members(_ records: [MemberRecord], of view: MembershipView) throws -> [ClusterView.Member] {
            try records.map { try ClusterView.Member($0, rank: view.rank(of: $0) ?? 0) }
        }
        time = Timestamp(nanoseconds: Int64(clamping: installation.decision.time))
        joined = try members(installation.joined, of: installation.view)
        left = try members(installation.left, of: installation.previous)
        failed = try members(installation.failed, of: installation.previous)
        silent = try members(installation.silent, of: installation.previous)
        slow = try members(installation.slow, of: installation.previous)
    }
}
