extension NodeReport {
    /// One reading of a group on a node, as part of a ``NodeReport``.
    public struct Group: Sendable {
        /// The condition of a group on a node.
        public enum State: String, Sendable {
            /// The replica takes calls.
            case active
            /// The group waits for other members to host it.
            case waiting
            /// The replica fetches the state from another member.
            case restoring
            /// The durable group recovers from its logs.
            case recovering
            /// The group has too few replicas, or has lost its state.
            case suspended
            /// The node has no replica, and is ready to take one.
            case spare
            /// The replica has ended with an error.
            case failed
            /// The group's poller has never answered.
            case busy

            /// True if the group does not keep its node from being ready.
            public var isReady: Bool { self == .active || self == .spare }
        }

        /// The part of a data directory that belongs to one group.
        public struct Log: Sendable, Encodable {
            /// The version of the last update in the log.
            public let version: UInt64
            /// The version of the last snapshot; nil if there is none.
            public let snapshotVersion: UInt64?
            /// The bytes that the kept snapshots and entries take on the disk.
            public let bytes: Int
        }

        /// The shortest delay that counts. Under load some member is always microseconds behind.
        static let shortDelay = Duration.milliseconds(10)

        /// The name of the group.
        public let name: String
        /// The number of the poller that runs the group.
        public let poller: Int
        /// The last known condition of the group.
        public internal(set) var state = State.busy
        /// The reason for the condition, if the group is not active.
        public internal(set) var reason: String?
        /// See ``GroupStatus/stateLoss``.
        public internal(set) var stateLoss: String?
        /// True if the group cannot serve because a member runs a release without it. Only further restarts change that.
        var waitsForRollout = false
        /// The step for which the group waits on all members alike, which is a vote on new holders or the group's creation: the view of
        /// the step, and the time of the first reading that found the step.
        var commonPause: (view: UInt64, since: Int64)?
        /// The time for which the group's thread has left a question unanswered. The other values are that old.
        public internal(set) var busySeconds = 0.0
        /// The members that hold a replica.
        public internal(set) var replicas: [ClusterView.Member] = []
        /// The counters of this node's replica.
        package internal(set) var replica = ReplicaFigures()
        /// The times from the ring to the result, for a sample of this node's updates since its first report.
        package internal(set) var latency: DurationCounts?
        /// The number of tasks that wait for room in the ring.
        public internal(set) var waitingSenders = 0
        /// The members that delay delivery.
        public internal(set) var delayedBy: [GroupStatus.SlowMember] = []
        /// The group's log; nil if the group is in memory.
        public internal(set) var log: Log?

        /// Records the view in which the group waits on all members alike; nil if the group does not.
        mutating func noteCommonPause(in view: UInt64?, at time: Int64) {
            if view != commonPause?.view { commonPause = view.map { (view: $0, since: time) } }
        }

        /// Returns true if the group waits only for a recent vote or for its recent creation.
        func isInCommonPause(at time: Int64) -> Bool {
            guard let commonPause else { return false }
            return time - commonPause.since < NodeReport.commonPauseMax.nanoseconds
        }

        /// The reason why the group keeps its node from being ready.
        var obstacle: String? {
            guard !state.isReady else { return nil }
            return "The group \"\(name)\" is in the state \"\(state.rawValue)\"." + (reason.map { " \($0)" } ?? "")
        }
    }
}
