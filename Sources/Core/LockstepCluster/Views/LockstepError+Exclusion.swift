import LockstepProtocol

extension LockstepError {
    /// Creates the error that says why a node is out of its cluster.
    package init(_ exclusion: Exclusion) {
        switch exclusion {
        case .left:
            self = LockstepError.hasLeft
        case .replaced(let view):
            self.init(
                .excluded,
                """
                The other members did not hear from this node, and have gone on to view \(view) without it. Its \
                replicas have stopped. \(Self.howToComeBack)
                """
            )
        case .demoted(let view):
            self.init(
                .excluded,
                """
                This node was demoted, because it delayed the other members or its disk was nearly full. The members have gone on to view \(view) without it. Check \
                its disk, its network and its processor limit. \(Self.howToComeBack)
                """
            )
        case .abandoned(let view):
            self.init(
                .excluded,
                """
                This node has left view \(view), because no next view could be formed: the only replicas of a group were silent, or \
                the members that reach each other were no majority. Repair the network. \(Self.howToComeBack)
                """
            )
        case .forgotten:
            self.init(
                .excluded,
                """
                This node was away for so long that the other members have forgotten it. Its replicas have stopped. \
                \(Self.howToComeBack)
                """
            )
        }
    }

    package static let howToComeBack = "The node joins again by itself, unless `NodeConfiguration.rejoin` is `.never`."
}
