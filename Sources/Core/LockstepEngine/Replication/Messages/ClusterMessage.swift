import LockstepFabric
import LockstepProtocol

/// A message between nodes outside the protocol: for joining nodes, and for replicas that need state.
@Wire
package enum ClusterMessage: Codable, Sendable {
    /// Asks a member for its installed view.
    case whichView
    case view(ViewRecord)
    /// A node outside wants to follow the views at a place in the fabric's tables.
    case follow(NodeRecord)
    /// The answer to `follow`: true if the node may follow the views.
    case following(Bool)
    /// A replica needs the state of a group in a view. All later messages of the transfer carry `request`.
    case giveState(group: String, request: UInt64, view: UInt64, log: LogRequest? = nil, acceptsWindow: Bool = true)
    /// Announces the state at a position, and the way by which its chunks follow.
    case state(request: UInt64, position: UInt64, updates: UInt64, executed: [UInt64], way: StateChunk.Way)
    /// The receiver's end of the window that the announcement of a state has offered.
    case window(request: UInt64, VerbsWindow.Endpoint)
    case chunk(request: UInt64, StateChunk)
    /// The receiver has taken `count` chunks; `.max` means that it wants no more.
    case tookChunks(request: UInt64, count: UInt64)
    /// The state is not available now or, with a reason, not from this node at all.
    case noState(request: UInt64, reason: String?)
    /// An operator removes the receiver from the cluster.
    case leave
    /// An operator wants these voters to follow those of a view.
    case wantedVoters([Voter], view: UInt64)

    /// The mesh's number for these messages.
    package static let kind: UInt16 = 1

    /// A member of a view, or a node that wants to be one.
    package struct NodeRecord: Codable, Sendable {
        let peer: Int
        let incarnation: UInt64
        let mayVote: Bool
        let voter: Voter?
        let info: [UInt8]
    }

    /// A view, as a joining node has to know it.
    package struct ViewRecord: Codable, Sendable {
        let number: UInt64
        let members: [NodeRecord]
        let voters: Voters?
    }

    package init(_ bytes: [UInt8]) throws { self = try WireReader.value(in: bytes) }

    package var bytes: [UInt8] { WireWriter.bytes(ofPlain: self) }
}

extension ClusterMessage.NodeRecord {
    package init(_ record: MemberRecord) {
        self.init(
            peer: record.peer.index, incarnation: record.incarnation, mayVote: record.mayVote, voter: record.voter,
            info: record.info
        )
    }

    /// The member's record; nil if no correct node sends such a record.
    package var record: MemberRecord? {
        guard (0..<Peer.countMax).contains(peer), incarnation != 0, info.count <= MemberRecord.infoMax else {
            return nil
        }
        return MemberRecord(peer: Peer(peer), incarnation: incarnation, mayVote: mayVote, voter: voter, info: info)
    }
}

extension ClusterMessage.ViewRecord {
    package init(_ view: MembershipView) {
        self.init(number: view.number, members: view.members.map { ClusterMessage.NodeRecord($0) }, voters: view.voters)
    }

    /// The view; nil if no correct node sends such a view.
    package var view: MembershipView? {
        let records = members.compactMap(\.record)
        guard records.count == members.count, Set(records.map(\.peer)).count == records.count, number > 0,
            voters?.isValid != false
        else {
            return nil
        }
        return MembershipView(number: number, members: records, voters: voters)
    }
}
