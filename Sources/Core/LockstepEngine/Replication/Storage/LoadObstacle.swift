import LockstepLog

/// A reason why a member cannot load its replica from its own log.
enum LoadObstacle: Codable, Equatable {
    /// Only another build has run some updates after the last snapshot.
    case otherRelease
    /// The replica's updates had not been compared with those of another build.
    case uncompared
    /// The member has crashed in an entry after the last snapshot.
    case crash(LogEntryID)
}
