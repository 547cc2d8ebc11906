import LockstepFabric

/// The progress of two nodes that agree on RDMA, as one of them sees it.
enum RDMAStep {
    /// No offer is open.
    case notBegun
    /// Another thread registers memory or connects queue pairs.
    case preparing
    /// The caller has sent its offer.
    case awaitingAnswer
    /// This node tests the path to the other node.
    case probing(VerbsProbe)
    /// The other node tests the path to this node.
    case awaitingProbe
    /// Both probes have arrived, and this node waits for the other node's last message over TCP.
    case awaitingWhole
    /// The nodes use RDMA, or their connection has ended.
    case ended

    /// Returns true if the other node has the turn, and so may report that RDMA has failed.
    func mayFail(isCaller: Bool) -> Bool {
        switch self {
        case .notBegun: !isCaller
        case .awaitingAnswer, .awaitingProbe: true
        case .preparing, .probing, .awaitingWhole, .ended: false
        }
    }

    var isProbing: Bool { if case .probing = self { true } else { false } }
}

/// The times at which two nodes that have fallen back to TCP try RDMA again.
struct RDMARetry {
    private static let firstPause: Int64 = 2_000_000_000
    private static let pauseMax: Int64 = 30_000_000_000

    private let pause: Int64
    /// The time of the next attempt, by the monotonic clock; `.max` while the attempt runs.
    var due: Int64

    /// - Parameter previous: The attempt that has just failed; nil if that was the first attempt.
    init(after previous: RDMARetry?, at now: Int64) {
        pause = previous.map { min(2 * $0.pause, Self.pauseMax) } ?? Self.firstPause
        due = now + pause
    }
}

/// The result of a step that blocks, and therefore does not run on the mesh's thread.
enum RDMAPreparation: Sendable {
    /// The caller has made its queue pairs.
    case offer(VerbsMemory)
    /// The called node has made its queue pairs, and has connected them.
    case answer(VerbsMemory, VerbsEndpoint)
    /// The caller has connected its queue pairs.
    case connected
}
