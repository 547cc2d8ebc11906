/// A message between two nodes.
@Wire
enum MeshMessage: Equatable, Codable {
    /// The first messages in both directions.
    case handshake(HandshakeMessage)
    /// A node's introduction. On one host, the descriptor of its region comes with it.
    case hello(cluster: String, MeshNode)
    case reject(RejectCode, sentence: String)
    case goodbye
    /// A payload that the node's user sends.
    case post(kind: UInt16, [UInt8])
    /// The calling node, on a connection for a channel of the fabric; and the answer.
    case branch(of: UInt64)
    case attached
    /// The caller has all connections, or the sender's further posts travel by RDMA.
    case whole
    /// The addresses of the sender's queue pairs for RDMA.
    case rdma([UInt8])
    /// The sender's RDMA probe has arrived.
    case probeArrived
    /// The full packets of the called node's RDMA probe were lost.
    case fullPacketsLost
    /// RDMA does not connect the two nodes after all.
    case noRDMA(sentence: String)
    /// A payload whose arrival the receiver confirms, for the sender's ``Pacer``; and the confirmation.
    case paced(kind: UInt16, [UInt8])
    case arrived
}

extension MeshMessage: ControlMessage {
    static let waitingBytesMax = ControlLimit.waitingBytesMax

    var handshakeStep: HandshakeMessage? { if case .handshake(let step) = self { step } else { nil } }
    /// True for the messages that RDMA may carry.
    var isPost: Bool {
        switch self {
        case .post, .paced, .arrived: true
        default: false
        }
    }

    var isRejection: Bool { if case .reject = self { true } else { false } }

    var isValid: Bool {
        switch self {
        case .handshake(let step): step.isValid
        case .hello(let cluster, let node): cluster.fitsName && node.isValid
        case .reject(_, let sentence), .noRDMA(let sentence): sentence.fitsSentence
        case .rdma(let offer): (1...ControlLimit.offerBytesMax).contains(offer.count)
        case .goodbye, .post, .paced, .arrived, .branch, .attached, .whole, .probeArrived, .fullPacketsLost: true
        }
    }
}
