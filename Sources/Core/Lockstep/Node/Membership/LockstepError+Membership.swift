import LockstepProtocol

extension LockstepError {
    /// The error for calls in flight when this node loses the majority.
    package static let noMajority = LockstepError(
        .outcomeUnknown,
        """
        The call was sent, and then this node lost the majority of the voters. The call may have run, or may run later. \
        Look at the state on another member, or when the majority is back, before trying again.
        """
    )

    /// Creates the error that says why a member has left a view that has no future.
    init(_ departure: Discovery.Departure, from view: UInt64) {
        switch departure {
        case .excluded(let later):
            self.init(Exclusion.replaced(view: later))
        case .givesWay(let nodes):
            self.init(
                .excluded,
                """
                This node has left view \(view), which has no majority, for a new cluster with \(listed(nodes)). \
                Durable groups are recovered from the disks, and this node offers its copies of the groups in memory. \(Self.howToComeBack)
                """)
        }
    }

    /// The reason why a node has not found its cluster.
    init(_ error: RendezvousError) {
        let code: Code =
            switch error {
            case .nameTaken: .nameTaken
            case .otherKey, .untrusted: .invalidConfiguration
            case .versionMismatch, .mismatch: .incompatible
            case .timedOut, .unresolved: .joinTimedOut
            case .system, .mappingFailed: .unsupportedHost
            case .otherUser, .rejected: .rendezvousFailed
            }
        self.init(code, error.description, cause: error)
    }
}
