/// The rule that chooses which of the nodes that host a group have its replicas.
///
/// ```swift
/// let stock = try await node.host("stock", placement: .replicas(3)) { Stock(actorSystem: $0) }
/// ```
///
/// Every member gives the group the same placement, which is evaluated anew for each view: other members take over from
/// members that are gone. The members agree on the view and on the current replicas, so they all reach the same result.
///
/// Where a view has too few nodes for the placement, the group is **suspended**: its calls wait, until their deadline, and go
/// on when a later view has enough.
public struct ReplicaPlacement: Sendable, CustomStringConvertible {
    package let plan: PlacementPlan
    /// The user's function for a custom placement; nil for a built-in one.
    private let function: (@Sendable (ReplicaPlacement.Context) throws -> [ClusterView.Member])?

    private init(
        _ plan: PlacementPlan, _ function: (@Sendable (ReplicaPlacement.Context) throws -> [ClusterView.Member])? = nil
    ) {
        self.plan = plan
        self.function = function
    }

    /// A replica on every node that hosts the group.
    public static let everyone = ReplicaPlacement(.everyone(atLeast: 1))

    /// A replica on every node that hosts the group. With fewer than `least` replicas the group is suspended.
    public static func everyone(atLeast least: Int) -> ReplicaPlacement { ReplicaPlacement(.everyone(atLeast: least)) }

    /// Places `count` replicas on nodes that are apart: in different zones, or else racks, or else hosts, as far as
    /// their ``NodeLabels`` tell. The other nodes are **spares**: they call the group through a replica, and take over from
    /// replicas that are gone.
    ///
    /// The replicas of all such groups are spread evenly over the members, and move when members join. The replicas of a raw group
    /// and of a ``ViewAware`` actor go to the oldest members, and stay there.
    ///
    /// ```swift
    /// let stock = try await node.host("stock", placement: .replicas(3, where: ["tier": "back"])) { Stock(actorSystem: $0) }
    /// ```
    ///
    /// - Parameters:
    ///   - count: The number of replicas, from 1 to 64.
    ///   - labels: The labels that a node must have to get a replica. The other nodes still host the group, and call it.
    ///   - least: With fewer replicas the group is suspended; by default more than half of `count`.
    public static func replicas(_ count: Int, where labels: NodeLabels = [:], atLeast least: Int? = nil)
        -> ReplicaPlacement
    {
        ReplicaPlacement(.spread(replicas: count, atLeast: least ?? count / 2 + 1, labels: labels))
    }

    /// A placement of your own.
    ///
    /// The function must return the same result on every member for the same context. The members compare results: if
    /// they differ or the function throws, the group is suspended, and its status lists the members' results.
    ///
    /// ```swift
    /// let youngest = ReplicaPlacement.custom("the youngest") { request in Array(request.members.suffix(3)) }
    /// ```
    ///
    /// - Parameters:
    ///   - name: Identifies the placement. All members must give the same name.
    ///   - function: Returns the members that hold the replicas. A result without replicas suspends the group.
    public static func custom(
        _ name: String, _ function: @escaping @Sendable (ReplicaPlacement.Context) throws -> [ClusterView.Member]
    ) -> ReplicaPlacement {
        ReplicaPlacement(.custom(name), function)
    }

    /// Returns the members that would get the replicas if there were no other group.
    ///
    /// - Throws: The error of a custom placement's function.
    public func assign(_ request: ReplicaPlacement.Context) throws -> [ClusterView.Member] {
        try function?(request) ?? plan.assign(request)
    }

    /// Evaluates the placement, and returns the result in the form that is sent to the other members.
    package func answer(_ request: ReplicaPlacement.Context) -> PlacementPoll.Answer {
        do {
            return .replicas(try assign(request).map(\.incarnation).sorted())
        } catch {
            return .failed("\(error)".cutToSentence)
        }
    }

    /// A readable summary, such as `3 replicas, at least 2`.
    public var description: String { plan.description }

    package func check() throws(LockstepError) {
        if let problem = plan.problem { throw LockstepError(.invalidConfiguration, problem) }
    }
}

extension ReplicaPlacement {
    /// The input of a placement.
    public struct Context: Sendable, Hashable {
        /// The group that is placed. A shard's name ends in its index, such as `accounts/3`.
        public let group: GroupID
        /// The nodes that may have replicas, in rank order: older members come first.
        public let members: [ClusterView.Member]
        /// The members that have replicas already; none before the group has begun.
        public let current: [ClusterView.Member]

        /// Creates a context from the members in rank order and the current replicas.
        public init(group: GroupID = "", members: [ClusterView.Member], current: [ClusterView.Member] = []) {
            self.group = group
            self.members = members
            self.current = current
        }
    }
}
