extension GroupOptions {
    /// The choice of whether a group's state outlives its processes.
    public enum Durability: Sendable, Hashable {
        /// The state ends with the group's last replica.
        case inMemory
        /// An update runs when it is on the disk of every voting replica, so no crash takes back a result. The node needs a
        /// ``NodeConfiguration/dataDirectory``. The group needs replicas on a majority of its voters, unless it has
        /// ``GroupOptions/shrinksBelowMajority``.
        case everyMember
    }

    /// The snapshots that a node takes of a durable group. A restart loads the last one, and runs the later updates again.
    public struct SnapshotPolicy: Sendable, Hashable {
        /// A snapshot is due when the node's log has grown by this many bytes. Large snapshots wait longer, so that the snapshots of all
        /// groups together write at most twice as much as the log.
        public var logBytes = 64 << 20
        /// A snapshot is also due after this time, if the group has changed.
        public var interval: Duration = .seconds(3600)
        /// The history that is kept. It serves members that come back, and queries of the past. A member with an empty
        /// directory receives this much history from another member.
        public var retention = Retention.snapshots(2)
        /// The time for which a former replica keeps its history. A member that has restarted may get its replica back, and then only
        /// catches up. Simulations run on a shorter scale of time.
        package var formerHistoryLifetime = Duration.seconds(30)

        /// Creates the default policy.
        public init() {}

        /// The part of a group's history that stays after each snapshot. The last snapshot and the log after it always
        /// stay.
        public enum Retention: Sendable, Hashable, Codable {
            /// This many snapshots, and the log from the oldest of them on.
            case snapshots(Int)
            /// As many snapshots, with their log, as fit into this many bytes. The present rows of stored maps do not count.
            case bytes(Int)
            /// At least this much time before the last snapshot.
            case age(Duration)
            /// All snapshots and all updates.
            case everything
        }

        func check() throws(LockstepError) {
            let keepsAny =
                switch retention {
                case .snapshots(let limit), .bytes(let limit): limit > 0
                case .age(let age): age > .zero
                case .everything: true
                }
            guard logBytes > 0, interval > .zero, keepsAny else {
                throw LockstepError(
                    .invalidConfiguration,
                    "`snapshots` has \(logBytes) as `logBytes`, \(interval) as `interval` and \(retention) as `retention`; all must be positive."
                )
            }
        }
    }
}
