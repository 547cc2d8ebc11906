import LockstepFabric
import LockstepProtocol

/// The settings that a node needs to join its cluster. Three have no default; the rest need no change.
///
/// ```swift
/// let configuration = NodeConfiguration(cluster: "warehouse", name: "a", expecting: 3)
/// ```
public struct NodeConfiguration: Sendable, Hashable {
    /// The name by which the nodes of one host find each other: 1 to 64 of `A-Z a-z 0-9 . _ -`. Clusters of
    /// different users, and of different network namespaces, do not meet. Nodes of several hosts need ``seeds``, too.
    public var cluster: String
    /// This node's name, which no other node of the cluster has: 1 to 64 of `A-Z a-z 0-9 . _ -`.
    public var name: String
    /// The number of nodes that make the first view: 1 to 64. All of them must expect the same number.
    ///
    /// Nodes that have been members before need not all arrive. Between hosts a majority of the voters is enough. On one host more
    /// than half of this number are, and so is a majority of each durable group's voters. They wait a moment for the rest.
    public var expecting: Int
    /// The key that all nodes of the cluster must know: a node without it is refused.
    public var key = ClusterKey.ofThisUser
    /// The transport between this node and the others. All nodes of a cluster must use the same one.
    public var fabric = FabricChoice.auto()
    /// The index of the RDMA port's address (GID) that this node uses: 0 to 255. If nil, the node chooses an address, and
    /// follows that address when its index changes.
    public var rdmaGidIndex: Int?
    /// The key of the InfiniBand partition that this node uses, such as `0x8001`; its highest bit does not matter. If nil, the
    /// node uses the highest key of its port.
    public var rdmaPartitionKey: Int?
    /// The traffic class of this node's RDMA packets: 0 to 255. In RoCE v2, its upper six bits are the DSCP. If nil, the
    /// route decides.
    public var rdmaTrafficClass: Int?
    /// The service level of this node's RDMA packets: 0 to 15 in InfiniBand, and 0 to 7 in RoCE. If nil, the route decides.
    public var rdmaServiceLevel: Int?
    /// The address at which this node listens for nodes of other hosts: an address of this host that they can reach.
    /// Port 0 is one that the system chooses.
    public var listen: NodeAddress?
    /// The ``listen`` addresses of the cluster's voters; the same on all nodes, in any order. Three or five are usual.
    ///
    /// The cluster serves while more than half of its voters run and reach each other. Further nodes hold replicas and have no
    /// vote. After `lockstep drain`, `remove` or `admit` has changed the voters, give the new list to all nodes.
    public var seeds: [NodeAddress] = []
    /// The HTTP port for health checks, metrics and the live page; nil for none. It is open while the node joins, too.
    public var monitoring: Monitoring?
    /// The time for which ``Node/join(_:logger:progress:)`` waits for the other nodes.
    ///
    /// The time does not run while the members keep this node out as slow (``JoinProgress/keptOut``), unless ``rejoin`` is `.never`.
    /// Such a node has to stay in reach, because the quorum may need it at any moment.
    public var joinTimeout: Duration = .seconds(30)
    /// The time for which a call waits for its group to be hosted everywhere, for room in the ring, and for its result.
    public var callTimeout: Duration = .seconds(30)
    /// The time that the node's own thread may spend on one update, or on one piece of a task that prefers
    /// ``Node/executor``. If that takes longer, the log names the method, and the node leaves its cluster, so that the
    /// others do not wait for it for ever. The node stays if the other replicas need as long for the update: up to
    /// three times the longest time of any of them. Updates in a ``GroupOptions/Execution/dedicatedThread`` count only
    /// while a change of views waits for a canary.
    public var stallTimeout: Duration = .seconds(10)
    /// A member that is silent for this long is left out of the next view: at least 20 milliseconds. On one host the
    /// death of a process is noticed at once, so this is for processes that hang or are stopped; one that only gets no
    /// processor, because the host is busy, is given up to twenty times as long. Members may differ in it while a release
    /// changes it: the shortest value then decides when a member is suspected.
    public var failureTimeout: Duration = .milliseconds(100)
    /// The time by which a member may be behind the majority without counting as slow: 1 millisecond to an hour.
    ///
    /// A cluster with durable groups demotes a member that is further behind for a quarter of the time: the member leaves the view
    /// until it is fast again. Raise the limit on all nodes if one of them is meant to be far away, or to have a slower disk.
    public var lagLimit: Duration = .milliseconds(20)
    /// The time for which the members keep a node out after its first demotion: 0 to 10 minutes. The time doubles with each further
    /// demotion, up to 10 minutes. A node that the quorum needs returns at once.
    public var quarantineTime: Duration = .seconds(10)
    /// The node's role in its cluster. ``expecting`` counts nodes of all roles, and at least one must vote.
    public var role = NodeRole.member
    /// The node's location and other attributes for placement: at most ``NodeLabels/countMax`` labels.
    public var labels = NodeLabels()
    /// The node's behavior when the other members have gone on without it.
    public var rejoin: Rejoin = .automatically
    /// The size of each group's ring on this node, in bytes: a power of two from 4 KiB to 1 GiB. A call above a quarter
    /// of it travels outside the ring, or in parts.
    public var ringBytes = 1 << 20
    /// The largest encoded size of a call that this node or its clients make, and of a result that this node sends to another
    /// process, in bytes: 64 KiB to 1 GiB. A larger call throws ``LockstepError/Code/messageTooLarge``.
    ///
    /// The calls that this node has partly sent also stay below this size together. So it bounds the memory in which each
    /// replica collects this node's parts.
    public var valueLimitBytes = ValueLimit.usual.bytes
    /// The most shared memory in which this node spreads large calls of groups in memory, in bytes. A node with a memory limit takes at
    /// most an eighth of that limit.
    ///
    /// The memory is taken when calls need it, and is freed some seconds later. A call that finds no room travels in parts, which is
    /// slower. With 0, all large calls do.
    public var bufferPoolBytes = 512 << 20
    /// The number and location of the node's threads that move messages and run replicas.
    public var pollers = NodeConfiguration.PollerPlan.automatic
    /// The time for which a poller with a core of its own keeps polling after its last work, before it sleeps.
    ///
    /// If nil, a poller with peers over RDMA polls for 100 milliseconds, and any other poller for 100 microseconds. With a time of
    /// years, a poller never sleeps. A poller that shares its core does not poll.
    public var spinTime: Duration?
    /// The most memory that this node shares with its peers, in bytes: room for the rings of all its groups. It is
    /// taken as groups are hosted, not before.
    public var regionBytes = 1 << 30
    /// The directory in which this node keeps its durable groups (``GroupOptions/durability``). It is created if it is missing,
    /// and belongs to this node's name and cluster from then on.
    public var dataDirectory: String?
    /// The time for which this node keeps the history of all durable groups, so that `lockstep restore --until` can undo a mistake; nil
    /// keeps only each group's ``GroupOptions/SnapshotPolicy/retention``. Give all nodes the same window.
    ///
    /// Deleted data does not shorten the window. So the disk needs room for all updates of that time.
    public var recoveryWindow: Duration?
    /// Lets a mirror in another region follow the durable groups, and chooses the fence between the regions; nil for no mirror. Give all
    /// nodes the same policy.
    public var mirror: Mirroring?
    /// A node whose disk has not finished a write for this long, while those of other replicas have, leaves its
    /// cluster.
    public var diskTimeout: Duration = .seconds(5)
    /// The time in which ``Node/run()`` hands over and leaves, as ``Node/leave(within:)`` does. Keep it below the time after
    /// which the supervisor kills the process.
    public var leaveTimeout: Duration = .seconds(25)
    /// The resident memory of the process at which this node refuses new updates with ``LockstepError/Code/overloaded``, until
    /// it is below 95 % of that. Nil means 80 % of the control group's limit, if there is one; `Int.max` means no limit.
    ///
    /// The updates of other members still run, so give all members the same limit. See ``GroupOptions/allowedAtMemoryLimit``.
    public var memoryLimitBytes: Int?
    /// The memory for the cache and the recent changes of all stored maps in this process, at least 8 MiB. Nil means a quarter of
    /// ``memoryLimitBytes``, or 256 MiB if there is no limit. See `LockstepStorage`.
    public var storageMemoryBytes: Int?
    /// The way in which this node answers queries by key, the store's reads, and all other queries with the consistency `leased`.
    public var reads = Reads.leased
    /// Nil unless the node belongs to a test cluster.
    package var testHooks: TestHooks?
    /// The folder in which a test describes its imitated RDMA devices, which lock no memory.
    package var rdmaStandIn: String?
    /// True if a test lets this node behave as if no other node were on its host.
    package var isAloneOnHost = false

    /// The behavior of a node that was excluded: the others did not hear it, since it was stopped or cut off.
    public enum Rejoin: Sendable, Hashable {
        /// The node stays outside, and its calls fail with ``LockstepError/Code/excluded``.
        case never
        /// The node comes back by itself, as a new incarnation, and gets the state of its groups from the others.
        /// Handles and references go on working; until it is back, their calls fail with
        /// ``LockstepError/Code/excluded``. The log says so, and ``Node/views`` go on with the view that includes the
        /// node again.
        ///
        /// If no view has a majority any more, the node founds a new cluster with the restarted nodes, and gives that cluster the
        /// state of its groups in memory. The numbers of the views begin at 1 again. See ``GroupOptions/outdatedCopy``.
        case automatically
    }

    /// A configuration with the defaults for everything else.
    public init(cluster: String, name: String, expecting: Int, dataDirectory: String? = nil) {
        self.dataDirectory = dataDirectory
        self.cluster = cluster
        self.name = name
        self.expecting = expecting
    }

    package func check() throws(LockstepError) {
        try check(name: cluster, of: "cluster")
        try check(name: name, of: "node")
        try Self.require(
            (1...64).contains(expecting), "`expecting` is \(expecting); it must be 1 to 64 nodes."
        )
        try checkNetwork()
        try check(rdmaSetting: "rdmaGidIndex", rdmaGidIndex, in: 0...255)
        try check(rdmaSetting: "rdmaPartitionKey", rdmaPartitionKey, in: 1...0xFFFF)
        try check(rdmaSetting: "rdmaTrafficClass", rdmaTrafficClass, in: 0...255)
        try check(rdmaSetting: "rdmaServiceLevel", rdmaServiceLevel, in: 0...15)
        if let address = monitoring?.listen {
            try Self.require(
                address.isValid, "`monitoring` listens at \(address); it needs a host, and a port from 0 to 65535.")
        }
        try NodeConfiguration.check(ringBytes: ringBytes)
        try Self.require(
            ValueLimit.range.contains(valueLimitBytes),
            "`valueLimitBytes` is \(valueLimitBytes); it must be from 65536 to 1073741824.")
        try Self.require(
            (0...1 << 40).contains(bufferPoolBytes),
            "`bufferPoolBytes` is \(bufferPoolBytes); it must be from 0 to 1099511627776.")
        try Self.require(
            regionBytes >= ringBytes + 3 << 20 && regionBytes <= 1 << 40,
            "`regionBytes` is \(regionBytes); it must be from `ringBytes` + 3145728 to 1099511627776."
        )
        if let spinTime { try Self.require(spinTime >= .zero, "`spinTime` is \(spinTime); it must not be negative.") }
        try Self.require(joinTimeout > .zero, "`joinTimeout` is \(joinTimeout); it must be positive.")
        try Self.require(
            failureTimeout >= .milliseconds(20) && failureTimeout <= .seconds(3600),
            "`failureTimeout` is \(failureTimeout); it must be 20 milliseconds to an hour."
        )
        try Self.require(
            diskTimeout >= .milliseconds(20), "`diskTimeout` is \(diskTimeout); it must be 20 milliseconds or more.")
        try Self.require(
            lagLimit >= .milliseconds(1) && lagLimit <= .seconds(3600),
            "`lagLimit` is \(lagLimit); it must be 1 millisecond to an hour.")
        try Self.require(
            quarantineTime >= .zero && quarantineTime <= ClusterView.Quarantine.durationMax,
            "`quarantineTime` is \(quarantineTime); it must be 0 to 10 minutes.")
        try Self.require(dataDirectory != "", "`dataDirectory` is empty; it must be a path, or nil.")
        try Self.require(
            mirror == nil || dataDirectory != nil || !role.hosts,
            "`mirror` is set, and a mirror follows only durable groups. Set `dataDirectory` too.")
        if case .witness(let address) = mirror?.policy {
            try Self.require(
                address.isValid && address.port > 0,
                "`mirror` names the witness \(address); it needs a host, and a port from 1 to 65535.")
        }
        try Self.require(leaveTimeout > .zero, "`leaveTimeout` is \(leaveTimeout); it must be positive.")
        if let bytes = storageMemoryBytes {
            try Self.require(
                bytes >= Self.storageMemoryBytesMin,
                "`storageMemoryBytes` is \(bytes); it must be at least 8 MiB, or nil.")
        }
        if let bytes = memoryLimitBytes {
            try Self.require(bytes > 0, "`memoryLimitBytes` is \(bytes); it must be positive, or nil.")
        }
        if let recoveryWindow {
            try Self.require(
                recoveryWindow > .zero, "`recoveryWindow` is \(recoveryWindow); it must be positive, or nil.")
        }
        try pollers.check()
        try labels.located.check()
        for (label, _) in labels.sorted { try check(name: label, of: "label") }
        try Self.require(callTimeout > .zero, "`callTimeout` is \(callTimeout); it must be positive.")
        try Self.require(stallTimeout > .zero, "`stallTimeout` is \(stallTimeout); it must be positive.")
    }

    private func checkNetwork() throws(LockstepError) {
        switch fabric {
        case .sharedMemory:
            try Self.require(
                listen == nil && seeds.isEmpty,
                "`listen` and `seeds` are for nodes of several hosts: choose the fabric `.auto()`, or leave them out."
            )
        case .auto where listen == nil && seeds.isEmpty:
            break
        case .auto, .tcp, .verbs:
            try Self.require(
                listen != nil && !seeds.isEmpty,
                """
                Nodes of several hosts need `listen`, the address of this node, and `seeds`, the addresses at which it \
                looks for the cluster. Set both.
                """
            )
            try Self.require(
                expecting >= NodeConfiguration.quorum(of: seeds) && Set(seeds).count == seeds.count,
                """
                `expecting` is \(expecting); it must be more than half of the \(seeds.count) seeds, and the seeds must \
                be distinct. Expect more nodes, or name fewer seeds.
                """
            )
            try Self.require(
                role.mayVote || !seeds.contains { $0 == listen },
                "This reader is among its `seeds`, and a reader has no vote. Take it out of the seeds, or give it another role."
            )
            for seed in seeds {
                try Self.require(
                    (1...65_535).contains(seed.port), "A seed needs a port from 1 to 65535, and \(seed) has none.")
            }
            try Self.require(
                !["0.0.0.0", "::"].contains(listen?.host),
                "`listen` must be an address at which others reach this node, and not \(listen?.host ?? "")."
            )
        }
    }

    private func check(rdmaSetting name: String, _ value: Int?, in range: ClosedRange<Int>) throws(LockstepError) {
        guard let value else { return }
        try Self.require(
            range.contains(value), "`\(name)` is \(value); it must be \(range.lowerBound) to \(range.upperBound).")
        try Self.require(
            mayUseRDMA,
            "`\(name)` is set, but this node never uses RDMA. Remove the setting, or choose the fabric `.verbs()`.")
    }

    private var mayUseRDMA: Bool { fabric.allowsRDMA && listen != nil }

    /// Chooses the RDMA port of this node; nil if the node never uses RDMA, or if it need not and its host has no device.
    package func chooseRDMAPort() throws(FabricError) -> RDMAChoice? {
        guard mayUseRDMA else { return nil }
        let folder = rdmaStandIn ?? RDMAPort.kernelFolder
        guard case .verbs(let device, let port, _) = fabric else {
            let ports = RDMAPort.usable(in: folder)
            return ports.isEmpty ? nil : try RDMAChoice(among: ports, reachedAt: listen?.host, settings: verbsSettings)
        }
        let ports = device == nil ? RDMAPort.usable(in: folder) : RDMAPort.all(in: folder)
        return try RDMAChoice(
            among: ports, device: device, port: port, reachedAt: listen?.host, settings: verbsSettings)
    }

    package var verbsSettings: VerbsSettings {
        var settings = VerbsSettings(givingUpAfter: failureTimeout)
        settings.gidIndex = rdmaGidIndex
        settings.partitionKey = rdmaPartitionKey.map { UInt16(clamping: $0) }
        settings.trafficClass = rdmaTrafficClass.map { UInt8(clamping: $0) }
        settings.serviceLevel = rdmaServiceLevel.map { UInt8(clamping: $0) }
        return settings
    }

    /// Returns the traits of a node that runs on a host with this configuration.
    package func traits(on host: HostIdentity) -> NodeTraits {
        NodeTraits(role, labels.located, on: fabric.sharesMemory && !isAloneOnHost ? host : .unshared)
    }

    package var membershipSettings: MembershipSettings {
        let timeout = failureTimeout.nanoseconds
        // Heartbeats are almost all that an idle node does, so it sends just enough for a few to be late.
        var settings = MembershipSettings(
            timeout: timeout, heartbeatInterval: timeout / 5, backoff: timeout / 20, grace: 10 * timeout)
        settings.blockedTimeout = max(Duration.seconds(5).nanoseconds, 10 * timeout)
        return settings
    }

    static func check(ringBytes: Int) throws(LockstepError) {
        try require(
            ringBytes.nonzeroBitCount == 1 && (1 << 12...1 << 30).contains(ringBytes),
            "`ringBytes` is \(ringBytes); it must be a power of two from 4096 to 1073741824."
        )
    }

    /// Returns true if clusters and nodes may have this name.
    package static func isName(_ text: String) -> Bool {
        let isAllowed = text.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"):
                true
            default: false
            }
        }
        return (1...64).contains(text.utf8.count) && isAllowed
    }

    private func check(name: String, of what: String) throws(LockstepError) {
        try Self.require(
            Self.isName(name),
            "A \(what)'s name must be 1 to 64 of the characters A-Z a-z 0-9 . _ - and is \"\(name)\"."
        )
    }

    private static func require(_ condition: Bool, _ sentence: @autoclosure () -> String) throws(LockstepError) {
        guard condition else { throw LockstepError(.invalidConfiguration, sentence()) }
    }
}

extension NodeConfiguration {
    /// Returns the least number of seeds in the first view.
    package static func quorum(of seeds: [NodeAddress]) -> Int { seeds.count / 2 + 1 }
}

extension NodeConfiguration {
    /// A way to keep reads linearizable.
    public enum Reads: Sendable, Hashable {
        /// A read sends no message while the node holds its lease. The hosts' monotonic clocks must not stop, and their rates must
        /// differ by less than a tenth. Setting the time of day does no harm.
        case leased
        /// Each read takes a round with all replicas, and assumes nothing of clocks. Choose this for virtual machines that may be
        /// suspended together with their clocks.
        case ordered
    }
}

extension NodeConfiguration {
    /// The memory below which a database would write tiny files.
    private static let storageMemoryBytesMin = 8 << 20
    package static let usualStorageMemoryBytes = 256 << 20

    /// The ``storageMemoryBytes``, or their default.
    package var effectiveStorageMemoryBytes: Int {
        if let storageMemoryBytes { return storageMemoryBytes }
        return ResidentMemory.nodeLimitBytes(configured: memoryLimitBytes).map {
            max($0 / 4, Self.storageMemoryBytesMin)
        } ?? Self.usualStorageMemoryBytes
    }
}
