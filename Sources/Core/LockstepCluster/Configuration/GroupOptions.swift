import LockstepFabric
import LockstepProtocol

/// The options with which this node takes part in a group. Each member chooses for itself.
public struct GroupOptions: Sendable, Hashable {
    /// The size of the group's ring on this node, in bytes: a power of two from 4 KiB to 1 GiB. A call above a quarter
    /// of it travels in parts, and a raw group refuses such a message. Nil means ``NodeConfiguration/ringBytes``.
    public var ringBytes: Int?
    /// False for a member that only receives: it has no ring, no member waits for its turn in the order, and its own
    /// updates throw ``LockstepError/Code/notSender``.
    public var sends = true
    /// The number of updates between two comparisons of the replicas' states, by hash; 0 for none. While hashing takes
    /// more than a hundredth of the time, some comparisons are skipped. A difference is logged, and is in
    /// ``GroupStatus/divergence``. A property that is a standard collection of more than 1 MiB is not compared.
    public var auditInterval = 1024
    /// The response to replicas that provably differ. A group only reports them while any member that hosts it asks for that.
    public var onDivergence = DivergenceResponse.repair
    /// The number of attempts at an external effect before it fails; nil means no limit. The value applies while this
    /// member runs the effects. A change of the view cancels the running attempts, and begins the count again.
    public var effectAttemptsMax: Int?
    /// The number of external effects of one case that a group or a shard attempts at once, from 1 to 4,096. As many retries may run beside them.
    ///
    /// With a receiver that takes 200 milliseconds, each unit gives five effects a second. The default keeps a burst from flooding a receiver.
    public var effectConcurrency = 16

    /// The thread that runs this node's replica. A raw group's receiver always runs ``Execution/inline``, and a durable actor
    /// with a `StoredMap` always has a dedicated thread.
    public var execution = Execution.inline
    /// The poller that moves the group's messages and runs its replica, from 0 to 7, modulo the number of pollers that
    /// the node has; the same at all members. Nil leaves it to the group's name. See ``NodeConfiguration/pollers``.
    public var poller: Int?
    /// With ``Execution/dedicatedThread``: the most bytes of calls that may wait for the replica, counting 64 extra for
    /// each call. At the limit, this node takes no more of the group's messages, and its senders get no room in their
    /// rings, until the replica has caught up.
    public var backlogBytes = 1 << 20

    /// Runs each update on one replica, the **canary**, before the others. An update that ends its process, by a trap or by using
    /// all its memory, then costs one process and not all of them: the others leave it out, and its caller gets
    /// ``LockstepError/Code/replicaCrashed``.
    ///
    /// A group has a canary if all its replicas ask for one. Between hosts and with ``Execution/dedicatedThread``, each update then takes a round
    /// trip of its own. A canary that is lost for another reason also costs the update that it was running: see
    /// <doc:Failures>.
    public var usesCanary = false

    /// The number of published changes that this node keeps, for readers of ``Group/changes`` that are slow or come
    /// back. It keeps fewer if they exceed 16 MiB.
    public var changesKept = 1024

    /// The updates that this node accepts even at ``NodeConfiguration/memoryLimitBytes``, or while a disk is nearly full,
    /// because they remove state. The timers of other methods wait meanwhile. The names have no argument labels: `["remove", "clear"]`.
    public var allowedAtMemoryLimit: Set<String> = []

    /// The choice of whether the group's state outlives its processes; the same at all members.
    public var durability: Durability {
        get { chosenDurability ?? .inMemory }
        set { chosenDurability = newValue }
    }
    /// The ``durability`` if the program has set it. A library may choose for a program that has not.
    @_spi(Services)
    public private(set) var chosenDurability: Durability?
    /// The state with which a group in memory begins in a new cluster, if the best surviving copy may lack acknowledged updates.
    ///
    /// A node that outlives the majority of the voters gives its copy to the next cluster. That copy is current unless the other
    /// voters could have continued without the node. In every other case the members log an error, and ``GroupStatus/stateLoss``
    /// says why. See <doc:Failures>.
    public var outdatedCopy = OutdatedCopy.keep
    /// True if a durable group of one host continues with fewer replicas than a majority of its voters, down to a single copy. The
    /// group shrinks only if all members that host it set this. A node with ``NodeConfiguration/seeds`` refuses the option.
    ///
    /// By default the group is suspended instead, so that any majority of its data directories can restart it. A group that has
    /// shrunk needs the directories of its last holders for a restart, and loses updates with them. A group whose cluster
    /// relies on a witness shrinks without this option.
    public var shrinksBelowMajority = false
    /// The snapshots that this node takes of a durable group, and the history that it keeps.
    public var snapshots = GroupOptions.SnapshotPolicy()
    /// The keys with which this node signs the history of a durable group; nil for none.
    public var signing: GroupOptions.HistorySigning?
    /// The place where this node keeps the keyed maps, or the actors by key, of durable shards. `LockstepStorage` adds `.disk`.
    public var keyedStorage = KeyedStorage.memory
    /// True for a shard whose actor has got the ``keyedStorage`` `.disk`.
    package var hasKeysOnDisk = false

    /// True if only members with a replica may call the group. A rebalancing then never moves its replicas.
    ///
    /// Set it if the callers depend on their local replica, for example on its published changes.
    public var needsReplica = false
    /// The identity of the actor's code; nil for this program's (``BuildID``).
    package var build: UInt64?
    /// For tests: the replica is made anew from a snapshot after one in this many updates; 0 for never.
    package var restoresOneIn = 0
    /// For tests: how many positions a view has, of which it uses half.
    package var positionMax = OrderedMulticast.positionMax
    /// True if the audit leaves out no version, however long hashing takes, and compares the results of updates too.
    package var auditsAll = false
    /// The first pause before a repeated poll or refill. Simulations run on a shorter scale of time.
    package var repairPause = Duration.seconds(1)
    /// False in simulations, which must write no file of the host.
    package var savesEvidence = true
    /// True if the actor sees a member without a replica as that member, instead of as a client.
    package var namesForwardingMembers = false
    /// True if an effect fails for good on a node that its closure has crashed. Otherwise it waits there for another release.
    package var failsCrashedEffects = false

    /// Creates the default options, which suit most groups.
    public init() {}

    /// Creates the default options with a ``durability``.
    public init(durability: Durability) { chosenDurability = durability }

    /// The choice between a copy of a group's state that may be outdated, and an empty state.
    public enum OutdatedCopy: Sendable, Hashable, Codable {
        /// The group continues from the copy.
        case keep
        /// The group begins again with the state that its initializer makes.
        case discard
        /// The group does not begin, and its calls throw ``LockstepError/Code/stateLost`` until it is deleted.
        case refuse
    }

    /// The response of a group to replicas that differ. See <doc:Determinism>.
    public enum DivergenceResponse: Sendable, Hashable {
        /// A replica in the minority stops serving, saves its state as evidence, and is refilled. If no majority can agree, calls
        /// fail with ``LockstepError/Code/replicasDiffer``.
        case repair
        /// The difference appears in the log and in ``GroupStatus/divergence``. All replicas go on serving, and may answer differently.
        case report
    }

    /// The thread that runs a replica.
    public enum Execution: Sendable, Hashable {
        /// The node's own thread, which also moves the bytes of all groups: the fastest, for updates that take
        /// microseconds.
        case inline
        /// A thread of the replica's own, for updates that take long: the node's other groups go on meanwhile, and this
        /// group goes on receiving. It costs each call a copy, a change of threads and an allocation.
        case dedicatedThread
    }

    package func check() throws(LockstepError) {
        guard (0...1 << 30).contains(auditInterval) else {
            throw LockstepError(
                .invalidConfiguration,
                "`auditInterval` is \(auditInterval); it must be 0 to \(1 << 30) updates."
            )
        }
        guard backlogBytes > 0 else {
            throw LockstepError(
                .invalidConfiguration, "`backlogBytes` is \(backlogBytes); it must be 1 or more."
            )
        }
        guard (1...1 << 24).contains(changesKept) else {
            throw LockstepError(
                .invalidConfiguration, "`changesKept` is \(changesKept); it must be 1 to \(1 << 24)."
            )
        }
        guard (1...4096).contains(effectConcurrency) else {
            throw LockstepError(
                .invalidConfiguration, "`effectConcurrency` is \(effectConcurrency); it must be 1 to 4096.")
        }
        if let effectAttemptsMax, effectAttemptsMax <= 0 {
            throw LockstepError(
                .invalidConfiguration,
                "`effectAttemptsMax` is \(effectAttemptsMax); it must be 1 or more, or nil for no limit."
            )
        }
        guard (0..<PollerPartition.count).contains(poller ?? 0) else {
            throw LockstepError(
                .invalidConfiguration,
                "`poller` is \(poller ?? 0); it must be 0 to \(PollerPartition.count - 1), or nil."
            )
        }
        guard durability == .inMemory || !usesCanary else {
            throw LockstepError(
                .invalidConfiguration,
                "`usesCanary` is true; a durable group has no canary. Leave it out: `lockstep log skip` passes over an update that traps."
            )
        }
        guard durability != .inMemory || signing == nil else {
            throw LockstepError(
                .invalidConfiguration,
                "`signing` is set; a group in memory has no history. Host it with `durability: .everyMember`.")
        }
        try snapshots.check()
        guard let ringBytes else { return }
        try NodeConfiguration.check(ringBytes: ringBytes)
    }
}
