import LockstepFabric
import LockstepProtocol
import Synchronization

/// Receives the events of a node's mesh, also before the node has a ``Membership``.
///
/// Calls and chunks of state are handled on the mesh's thread: their bytes must not delay heartbeats.
final class MeshInbox: Sendable {
    private let state = Mutex(State())

    private struct State {
        /// The memory of every node that is connected.
        var peerMemories: [UInt64: any PeerMemory] = [:]
        /// The reason for the choice of fabric, for each such node.
        var reasons: [UInt64: String] = [:]
        /// The newest view that a member has reported.
        var told: MembershipView?
        /// The members' answers: true if a member lets this node follow its views.
        var answers: [UInt64: Bool] = [:]
        var member: Membership?
        var probation: Probation?
        var onRemoval: (@Sendable () -> Void)?
    }

    /// Handles an event, on the mesh's thread.
    func note(_ event: MeshEvent) {
        switch event {
        case .connected(let node, let peerMemory, let reason):
            let (member, former) = state.withLock { state in
                state.reasons[node.id] = reason
                return (state.member, state.peerMemories.updateValue(peerMemory, forKey: node.id))
            }
            // When RDMA replaces TCP, the connection stays and loses no post.
            if former == nil { member?.resources.calls.noteConnected(node.id) }
            member?.tell { $0.noteConnected(node.id, peerMemory) }
        case .disconnected(let node, _):
            let member = state.withLock { state in
                state.peerMemories[node] = nil
                state.reasons[node] = nil
                state.answers[node] = nil
                return state.member
            }
            member?.tell { $0.followers = $0.followers.filter { $0.value != node } }
            member?.resources.calls.noteDisconnected(node)
            member?.exchange.noteDisconnected(node)
        case .message(let node, ClusterMessage.kind, let bytes, let descriptor):
            // A message that no correct node sends is ignored.
            if let message = try? ClusterMessage(bytes) { take(message, from: node, descriptor) }
        case .message(let node, BufferMessage.kind, let bytes, let descriptor):
            state.withLock(\.member)?.resources.pollers.bulk?.take(bytes, from: node, descriptor)
        case .message(let node, ProbationMessage.kind, let bytes, _):
            state.withLock(\.probation)?.take(bytes, from: node)
        case .message(let node, let kind, let bytes, _):
            state.withLock(\.member)?.resources.calls.take(kind, bytes, from: node)
        case .failed(let node, _):
            state.withLock(\.member)?.tell { $0.noteUnreachable(node) }
        }
    }

    private func take(_ message: ClusterMessage, from node: UInt64, _ descriptor: Descriptor?) {
        let member = state.withLock(\.member)
        switch message {
        case .whichView:
            member?.tell { $0.tellView(to: node) }
        case .view(let record):
            guard let view = record.view else { return }
            state.withLock { state in
                if state.told.map({ $0.number < view.number }) ?? true { state.told = view }
            }
            member?.tell { $0.noteTold(view) }
        case .follow(let record):
            guard let record = record.record, record.incarnation == node else { return }
            member?.tell { $0.admit(record) }
        case .following(let isAdmitted):
            state.withLock { $0.answers[node] = isAdmitted }
        case .leave:
            guard member?.view.members.contains(where: { $0.incarnation == node }) == true else { return }
            state.withLock { $0.onRemoval }?()
        case .wantedVoters(let voters, let view):
            guard member?.view.members.contains(where: { $0.incarnation == node }) == true else { return }
            member?.tell { $0.machine.noteWanted(voters, in: view) }
        case .giveState, .state, .window, .chunk, .tookChunks, .noState:
            member?.exchange.take(message, from: node, descriptor)
        }
    }

    // MARK: - For the node

    /// Passes all further events on to a membership.
    func serve(_ member: Membership) { state.withLock { $0.member = member } }

    /// Passes the messages about admissions on.
    func serve(_ probation: Probation) { state.withLock { $0.probation = probation } }

    /// Calls `body` when another member tells this node to leave.
    func onRemoval(_ body: @escaping @Sendable () -> Void) { state.withLock { $0.onRemoval = body } }

    /// Stops passing events on, and releases all that the inbox holds.
    func close() {
        let former = state.withLock { state in
            defer { state = State() }
            return state
        }
        // The member's resources are released outside the lock.
        _ = consume former
    }

    func memory(of node: UInt64) -> (any PeerMemory)? { state.withLock { $0.peerMemories[node] } }

    /// Returns the kind of link to another node, and why it was chosen; nil if the node is not connected.
    func link(to node: UInt64) -> (NodeStatus.Link, reason: String)? {
        state.withLock { state in state.peerMemories[node].map { (NodeStatus.Link($0), state.reasons[node] ?? "") } }
    }

    /// True if no node is connected any more.
    var isAlone: Bool { state.withLock(\.peerMemories.isEmpty) }

    /// The newest view that a member has reported.
    var told: MembershipView? { state.withLock(\.told) }

    /// Returns true if a member lets this node follow; nil if the member has not answered.
    func answer(of node: UInt64) -> Bool? { state.withLock { $0.answers[node] } }
}
