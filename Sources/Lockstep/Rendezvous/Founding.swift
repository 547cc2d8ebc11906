/// A node's part in a first view, should it find no running cluster.
struct Founding: Sendable {
    /// The votes in the node's data directory.
    var votes: [VoteSummary] = []
    /// False for a node that rejoins with groups in memory: in a first view they would silently begin empty.
    var isAllowed = true
    /// Called when the nodes that this one waits for change.
    var report: @Sendable (JoinProgress) -> Void = { _ in }

    /// The reason given to a node that may not be in a first view.
    static let refusal = """
        This node cannot rejoin: no member of its cluster answers. If all members have ended, the state of the groups \
        in memory is gone: end this process, and restart all nodes.
        """
}
