/// A replicated actor whose locks the monitoring port shows.
@_documentation(visibility: internal)
public protocol LockReporting: ReplicatedActor {
    /// Returns the held locks, with their owners named as in a list of members.
    func locks(among members: [ClusterView.Member]) -> [NodeStatus.Lock]
}

extension LockReporting {
    /// Runs the actor's own method in its isolation.
    nonisolated func readLocks(among members: [ClusterView.Member]) -> [NodeStatus.Lock] {
        inIsolation { $0.locks(among: members) }
    }
}
