/// A replicated actor whose locks the monitoring port shows.
public protocol LockReporting: ReplicatedActor {
    /// Returns the held locks, with their owners named as in a list of members.
    func locks(among members: [View.Member]) -> [LockStatus]
}

extension LockReporting {
    /// Runs the actor's own method in its isolation.
    nonisolated func readLocks(among members: [View.Member]) -> [LockStatus] {
        inIsolation { $0.locks(among: members) }
    }
}
