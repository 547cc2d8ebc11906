/// The status of a group on one member.
public struct GroupStatus: Sendable, Hashable, Codable {
    /// The group.
    public let group: GroupID
    /// True if every member hosts the group, so that calls are delivered.
    public let isActive: Bool
    /// The poller of this member that moves the group's messages.
    public let poller: Int
    /// The members that do not host it yet, by name.
    public let missing: [String]
    /// The placement of the group's replicas on the members.
    public let placement: Placement
    /// The transfer of the state to this member's replica; nil if the replica has the state.
    public let transfer: Transfer?
    /// The progress of loading a durable group from this member's disk; nil at other times.
    public let load: Load?
    /// The least level of the replicas' releases (``Replicated(level:)``); nil if the group is not active here.
    public let level: Int?
    /// Updates executed here since the group began. Equal at two members that have executed the same.
    public let updates: UInt64
    /// See ``ReplicaFigures/calls``.
    public let calls: UInt64
    /// The number of elements in the collections among the actor's stored properties.
    public let entries: Int
    /// A hash of the stored properties. Equal at two members that have executed the same.
    ///
    /// It is nil unless the status was requested with `hashingState`.
    public let stateHash: UInt64?
    /// The number of timers that wait to come due.
    public let timers: Int
    /// The number of pending calls of other groups and external effects.
    public let outbox: Int
    /// The members that have received or persisted less than others, the furthest behind first. A member that stays in this list
    /// delays the group: no message is delivered before every member has it.
    public let slow: [SlowMember]
    /// The divergence of the replicas; nil if they have always been equal. It stays after a repair, because its cause does:
    /// look for code in the executed methods that behaves differently in two processes.
    public let divergence: GroupStatus.Divergence?
    /// The reason why a group in memory may lack acknowledged updates; nil if it has lost none. See ``GroupOptions/outdatedCopy``.
    public package(set) var stateLoss: String?
    /// Further facts for an operator, such as the reason why an actor by key cannot get more shards.
    public package(set) var notes: [String] = []
    /// The group's history in this member's data directory; nil for a group in memory.
    public let storage: Storage?

    package init(
        group: GroupID, isActive: Bool, poller: Int, missing: [String], placement: Placement, transfer: Transfer?,
        load: Load?, level: Int?, updates: UInt64, calls: UInt64, entries: Int, stateHash: UInt64?, timers: Int,
        outbox: Int, slow: [SlowMember], divergence: GroupStatus.Divergence?, storage: Storage?
    ) {
        self.group = group
        self.isActive = isActive
        self.poller = poller
        self.missing = missing
        self.placement = placement
        self.transfer = transfer
        self.load = load
        self.level = level
        self.updates = updates
        self.calls = calls
        self.entries = entries
        self.stateHash = stateHash
        self.timers = timers
        self.outbox = outbox
        self.slow = slow
        self.divergence = divergence
        self.storage = storage
    }

    /// The holders of a durable group, and its history on one member's disk.
    public struct Storage: Sendable, Hashable, Codable {
        /// The names of the nodes whose disks an update must reach, as this member has last recorded them.
        public let holders: [String]
        /// The names of the nodes of which a majority can recover the group, as this member has last recorded them. The group
        /// serves as long as its ``holders`` are a majority of them. In a group that shrinks, the voters are the holders.
        public let voters: [String]
        /// The voters that the group waits for, such as `b` or `c (damaged)`.
        public let awaited: [String]
        /// True while the members look for the best log, or catch up with it.
        public let isRecovering: Bool
        /// The version of the last update on this member's disk.
        public let version: UInt64
        /// The time of that update; nil if there is none.
        public let time: Timestamp?
        /// The version of the last snapshot; nil if there is none.
        public let snapshotVersion: UInt64?
        /// The bytes that the kept snapshots and entries take on the disk. Groups that share a file divide its size among them.
        public let bytes: Int

        package init(
            holders: [String], voters: [String], awaited: [String], isRecovering: Bool, version: UInt64,
            time: Timestamp?, snapshotVersion: UInt64?, bytes: Int
        ) {
            self.holders = holders
            self.voters = voters
            self.awaited = awaited
            self.isRecovering = isRecovering
            self.version = version
            self.time = time
            self.snapshotVersion = snapshotVersion
            self.bytes = bytes
        }
    }

    /// The placement of a group in a view; members by name, in rank order.
    public struct Placement: Sendable, Hashable, Codable {
        /// The placement's own name, such as `3 replicas, at least 2`.
        public let name: String
        /// The members that have a replica with the state.
        public let replicas: [String]
        /// The members whose replica is being given the state. They receive every update meanwhile.
        public let restoring: [String]
        /// The members that host the group without a replica, and take over when one is gone.
        public let spares: [String]
        /// The reason why calls wait though the group is active; nil if they do not.
        public let suspension: String?
        /// The risks of this placement, such as replicas on one host.
        public let warnings: [String]

        package init(
            name: String, replicas: [String], restoring: [String], spares: [String], suspension: String?,
            warnings: [String]
        ) {
            self.name = name
            self.replicas = replicas
            self.restoring = restoring
            self.spares = spares
            self.suspension = suspension
            self.warnings = warnings
        }
    }

    /// A state on its way to a member.
    public struct Transfer: Sendable, Hashable, Codable {
        /// The name of the member that sends the state.
        public let source: String
        /// The number of encoded bytes that have arrived.
        public let bytes: Int
        /// The approximate fraction of the state that has arrived: 0 to 1.
        public let fraction: Double
        /// The time for which the state has been on its way in this view.
        public let duration: Duration

        package init(source: String, bytes: Int, fraction: Double, duration: Duration) {
            self.source = source
            self.bytes = bytes
            self.fraction = fraction
            self.duration = duration
        }
    }

    /// A snapshot and the entries after it, while a member loads them.
    public struct Load: Sendable, Hashable, Codable {
        /// The size of the snapshot and the entries, in bytes.
        public let bytes: Int
        /// The approximate fraction that is loaded: 0 to 1.
        public let fraction: Double
        /// The time since loading began.
        public let duration: Duration

        package init(bytes: Int, fraction: Double, duration: Duration) {
            self.bytes = bytes
            self.fraction = fraction
            self.duration = duration
        }
    }

    /// A member behind the others.
    public struct SlowMember: Sendable, Hashable, Codable {
        /// The member's name.
        public let name: String
        /// The number of positions by which the member is behind the first; some of them may be empty.
        public let positions: UInt64
        /// The time for which the member has lacked a message that another member has.
        public let duration: Duration

        package init(name: String, positions: UInt64, duration: Duration) {
            self.name = name
            self.positions = positions
            self.duration = duration
        }
    }
}
