import Synchronization

/// The time at which a join fails. It begins anew while the members keep the node out: see ``NodeConfiguration/joinTimeout``.
final class JoinDeadline: Sendable {
    private let configuration: NodeConfiguration
    private let end: Atomic<Int64>

    init(_ configuration: NodeConfiguration) {
        self.configuration = configuration
        end = Atomic(configuration.joinTimeout.deadline)
    }

    /// The deadline on the monotonic clock.
    var time: Int64 { end.load(ordering: .relaxed) }

    /// Notes that the members have just said why they keep the node out.
    func noteKeptOut() {
        if configuration.rejoin == .automatically {
            end.store(configuration.joinTimeout.deadline, ordering: .relaxed)
        }
    }
}
