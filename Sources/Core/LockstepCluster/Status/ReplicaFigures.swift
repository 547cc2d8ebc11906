/// The numbers of a replica that can be read without hashing or copying its state.
package struct ReplicaFigures: Sendable {
    /// The number of updates that the state contains.
    package internal(set) var updates: UInt64 = 0
    /// A counter of updates for rates. Unlike ``updates`` it counts each call of a batch, and so it differs between replicas
    /// that began at different times.
    package internal(set) var calls: UInt64 = 0
    /// The number of elements in the collections among the actor's stored properties.
    package internal(set) var entries = 0
    /// The number of queries that the replica has answered.
    package internal(set) var queries = 0
    /// The number of calls that ran for over 5 milliseconds.
    package internal(set) var slowUpdates = 0
    /// The first difference that an audit has found between replicas.
    package internal(set) var divergence: GroupStatus.Divergence?
    package var locks: [NodeStatus.Lock] = []
    /// The numbers of an actor that is ``GaugeReporting``.
    package internal(set) var gauges: [NodeStatus.GaugeTable] = []
    package internal(set) var notes: [StatusNote] = []

    package init(
        updates: UInt64 = 0, calls: UInt64 = 0, entries: Int = 0, queries: Int = 0, slowUpdates: Int = 0,
        divergence: GroupStatus.Divergence? = nil, locks: [NodeStatus.Lock] = [], gauges: [NodeStatus.GaugeTable] = [],
        notes: [StatusNote] = []
    ) {
        self.updates = updates
        self.calls = calls
        self.entries = entries
        self.queries = queries
        self.slowUpdates = slowUpdates
        self.divergence = divergence
        self.locks = locks
        self.gauges = gauges
        self.notes = notes
    }
}

extension NodeStatus {
    /// A lock, a semaphore or an election that is held.
    public struct Lock: Sendable, Equatable, Encodable {
        /// The most locks that a group reports, so that a status page stays small.
        public static let countMax = 100
        /// The most names in each list of a lock.
        public static let namesMax = 20

        /// The name of the lock.
        public let name: String
        /// The number of tasks that may hold the lock at once.
        public let capacity: Int
        /// The names of the nodes and clients that hold the lock, at most 20.
        public let holders: [String]
        /// The names of the first 20 waiters, in their order.
        public let waiters: [String]
        /// The number of all waiters.
        public let waiting: Int

        /// Describes a lock, with at most ``namesMax`` names in each list.
        public init(name: String, capacity: Int, holders: [String], waiters: [String], waiting: Int) {
            self.name = name
            self.capacity = capacity
            self.holders = holders
            self.waiters = waiters
            self.waiting = waiting
        }
    }
}
