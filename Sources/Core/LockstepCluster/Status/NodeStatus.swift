import LockstepFabric

/// The status of a node, as printed by `lockstep status`.
public struct NodeStatus: Sendable, Hashable, Codable {
    /// The name of the cluster.
    public let cluster: String
    /// The time at which the cluster hosted its first group, by the clock of the member that did; nil before.
    ///
    /// If this is later than you expect, a majority of the voters had ended, and this is another cluster of the same name. Its groups
    /// in memory began with the state of the surviving nodes, or empty if there were none.
    public let began: Timestamp?
    /// The number of the view that the node is in.
    public let view: UInt64
    /// The node's own place in ``members``.
    public let rank: Int
    /// The members of that view, in rank order.
    public let members: [Member]
    /// The reports of the last view changes, as the node saw them, the latest last.
    public let changes: [ClusterView.ChangeReport]
    /// The node's own threads, which move the messages of its groups: see ``NodeConfiguration/pollers``.
    public let pollers: [Poller]
    /// The counts of the node's requests to its RDMA device; nil if it has opened none.
    public let rdma: RDMA?
    /// The groups that the node hosts, by name.
    public let groups: [Group]
    /// False if the node hears less than a majority of the voters, and so delivers nothing new.
    public package(set) var hearsMajority = true
    /// The names of the nodes over which every majority is counted, whether or not they are members at present. A voter that has
    /// never been a member appears with its address.
    public package(set) var voters: [String] = []
    /// The number of further failures that the cluster tolerates; nil if the node was too busy to report it.
    public internal(set) var tolerance: GroupStatus.FailureTolerance?
    /// The state of the mirror; nil without ``NodeConfiguration/mirror``.
    public package(set) var mirror: NodeStatus.Mirror?

    package init(
        cluster: String, began: Timestamp?, view: UInt64, rank: Int, members: [Member],
        changes: [ClusterView.ChangeReport],
        pollers: [Poller], rdma: RDMA?, groups: [Group], tolerance: GroupStatus.FailureTolerance?
    ) {
        self.cluster = cluster
        self.began = began
        self.view = view
        self.rank = rank
        self.members = members
        self.changes = changes
        self.pollers = pollers
        self.rdma = rdma
        self.groups = groups
        self.tolerance = tolerance
    }

    /// A member of the view.
    public struct Member: Sendable, Hashable, Codable {
        /// The name it joined with.
        public let name: String
        /// A number that is new each time a node of this name joins.
        public let incarnation: UInt64
        /// The node's process ID on its host.
        public let processID: Int32
        /// The member's role in the cluster.
        public let role: NodeRole
        /// The labels that describe the member and its location.
        public let labels: NodeLabels
        /// The transport to this member; nil for the node itself, and for a member that is not connected.
        public let link: Link?
        /// The reason for the choice of transport, in words; nil if ``link`` is nil.
        public let linkReason: String?
        /// False if the member is dead or silent, and the view has not changed yet.
        public internal(set) var isHeard = true

        package init(
            name: String, incarnation: UInt64, processID: Int32, role: NodeRole, labels: NodeLabels, link: Link?,
            linkReason: String?, isHeard: Bool = true
        ) {
            self.name = name
            self.incarnation = incarnation
            self.processID = processID
            self.role = role
            self.labels = labels
            self.link = link
            self.linkReason = linkReason
            self.isHeard = isHeard
        }
    }

    /// The transport between two nodes.
    public enum Link: String, Sendable, Hashable, Codable, CaseIterable {
        /// The nodes are on one host, and each reads the other's memory.
        case sharedMemory = "shared memory"
        /// ``FabricChoice`` asks for it, or they are on different hosts and no RDMA leads from one to the other.
        case tcp = "TCP"
        /// RDMA: each node's device writes to the other node's memory.
        case verbs = "RDMA"
    }

    /// The counts of a node's requests to its RDMA device since it joined: the cost of its traffic, in units that do
    /// not depend on how fast the machine is.
    public struct RDMA: Sendable, Hashable, Codable {
        /// The device's name.
        public let device: String
        /// The device's port number.
        public let port: Int
        /// Writes (work requests) to all peers.
        public let requests: Int
        /// The bytes of those writes.
        public let bytes: Int
        /// The requested write completions that have arrived.
        public let completions: Int
        /// Writes that woke a sleeping peer.
        public let wakes: Int
        /// Writes that announce the sleep of a thread, or answer such an announcement. Pollers with cores of their own need few.
        public let promises: Int
        /// The buffers of large values that were registered with the device. A buffer is used again for later values.
        public let registrations: Int

        package init(
            device: String, port: Int, requests: Int, bytes: Int, completions: Int, wakes: Int, promises: Int,
            registrations: Int
        ) {
            self.device = device
            self.port = port
            self.requests = requests
            self.bytes = bytes
            self.completions = completions
            self.wakes = wakes
            self.promises = promises
            self.registrations = registrations
        }
    }

    /// A thread of the node's own.
    public struct Poller: Sendable, Hashable, Codable {
        /// The thread's current activity.
        public let mode: Mode
        /// The NUMA node whose cores and memory it keeps to; nil if it runs where the scheduler puts it.
        public let numaNode: Int?

        package init(mode: Mode, numaNode: Int?) {
            self.mode = mode
            self.numaNode = numaNode
        }
    }

    /// The activity of one of the node's own threads.
    public enum Mode: String, Sendable, Hashable, Codable {
        /// The poller waits for news on a core of its own.
        case spinning
        /// The poller shares its core with others, and sleeps when there is nothing to do.
        case sharing
        /// The poller has not answered: it runs one long update, or one long piece of a task.
        case busy
    }

    /// A group that the node hosts.
    public struct Group: Sendable, Hashable, Codable {
        /// The group's name.
        public let id: GroupID
        /// The actor's type and methods as this node has them.
        public let schema: ActorSchema
        /// The group's status on this node, nil if its replica was too busy to report it.
        public let status: GroupStatus?

        package init(id: GroupID, schema: ActorSchema, status: GroupStatus?) {
            self.id = id
            self.schema = schema
            self.status = status
        }
    }
}

extension NodeStatus.Link {
    package init(_ memory: any PeerMemory) {
        self =
            switch memory {
            case is SharedPeerMemory: .sharedMemory
            case is VerbsMemory: .verbs
            default: .tcp
            }
    }
}
