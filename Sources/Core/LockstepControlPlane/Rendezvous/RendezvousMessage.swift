import LockstepProtocol

/// One message between a node and the registrar of its host, or a seed.
@Wire
package enum RendezvousMessage: Equatable, Codable {
    /// The first messages in both directions.
    case handshake(HandshakeMessage)
    case hello(RendezvousHello)
    case reject(RejectCode, sentence: String)
    case waiting(present: [String], expected: Int, missing: [String])
    /// Proposes the first view, with its members in rank order. The cluster's address comes with it, as a descriptor of
    /// the listening socket.
    case propose(attempt: UInt64, rank: Int, members: [MeshNode])
    /// The node is connected to all other members.
    case ready(attempt: UInt64)
    case failed(attempt: UInt64, sentence: String)
    case install(attempt: UInt64)
    case abandon(attempt: UInt64, sentence: String)
    /// The members of a running cluster. Its address comes with them, as in ``propose(attempt:rank:members:)``.
    case formed(view: UInt64, members: [MeshNode])
    /// Between hosts, both sides send their hello, their stage whenever it changes, and heartbeats.
    case presence(Presence)
    case heartbeat
}

extension RendezvousMessage: ControlMessage {
    package static let waitingBytesMax = 2 * ControlLimit.messageBytesMax
    private static let viewSizes = 1...ControlLimit.membersMax

    package var handshakeStep: HandshakeMessage? { if case .handshake(let step) = self { step } else { nil } }
    package var isRejection: Bool { if case .reject = self { true } else { false } }

    package var isValid: Bool {
        switch self {
        case .handshake(let step): step.isValid
        case .hello(let hello):
            hello.cluster.fitsName && Self.viewSizes ~= hello.expected && hello.node.isValid
                && hello.votes.allSatisfy(\.isValid) && hello.recordedVoters?.isValid != false
        case .reject(_, let sentence), .failed(_, let sentence), .abandon(_, let sentence): sentence.fitsSentence
        case .waiting(let present, let expected, let missing):
            Self.viewSizes ~= expected && Self.viewSizes ~= present.count && missing.count <= ControlLimit.membersMax
                && (present + missing).allSatisfy(\.fitsName)
        case .propose(_, let rank, let members): members.isValid && members.indices.contains(rank)
        case .formed(_, let members): members.isValid
        case .presence(let presence): presence.stage.isValid
        case .ready, .install, .heartbeat: true
        }
    }
}
