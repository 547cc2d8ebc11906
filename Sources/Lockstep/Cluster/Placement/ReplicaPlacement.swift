/// The rule that chooses which of the nodes that host a group have its replicas.
///
/// ```swift
/// let stock = try await node.host("stock", placement: .replicas(3)) { Stock(actorSystem: $0) }
/// ```
///
/// Every member gives the group the same placement, which is evaluated anew for each view: a member keeps its replica,
/// and others take over from members that are gone. A placement is a function of the view's members and the current
/// replicas, so all members reach the same result without communicating.
///
/// Where a view has too few nodes for the placement, the group is **suspended**: its calls wait, until their deadline, and go
/// on when a later view has enough.
public struct ReplicaPlacement: Sendable, CustomStringConvertible {
    let plan: PlacementPlan
    /// The user's function for a custom placement; nil for a built-in one.
    private let function: (@Sendable (PlacementContext) throws -> [[View.Member]])?

    private init(
        _ plan: PlacementPlan, _ function: (@Sendable (PlacementContext) throws -> [[View.Member]])? = nil
    ) {
        self.plan = plan
        self.function = function
    }

    /// A replica on every node that hosts the group.
    public static let everyone = ReplicaPlacement(.everyone(atLeast: 1))

    /// A replica on every node that hosts the group. With fewer than `least` replicas the group is suspended.
    public static func everyone(atLeast least: Int) -> ReplicaPlacement { ReplicaPlacement(.everyone(atLeast: least)) }

    /// Places `count` replicas on nodes that are apart: in different zones, or else racks, or else hosts, as far as
    /// their ``NodeLabels`` tell. The other nodes are **spares**: they take over from replicas that are gone.
    ///
    /// - Parameter least: With fewer replicas the group is suspended; by default more than half of `count`.
    public static func replicas(_ count: Int, atLeast least: Int? = nil) -> ReplicaPlacement {
        .shards(1, replicas: count, atLeast: least)
    }

    /// Divides a group into evenly spread shards, each with `count` replicas on nodes that are apart. A group of more
    /// than one shard can be placed, but cannot be hosted yet.
    ///
    /// - Parameter least: With fewer replicas of any shard the group is suspended; by default more than half of
    ///   `count`.
    public static func shards(_ shardCount: Int, replicas count: Int, atLeast least: Int? = nil) -> ReplicaPlacement {
        ReplicaPlacement(.spread(shards: shardCount, replicas: count, atLeast: least ?? count / 2 + 1))
    }

    /// A placement of your own.
    ///
    /// The function must return the same result on every member for the same context. The members compare results: if
    /// they differ or the function throws, the group is suspended, and its status lists the members' results.
    ///
    /// ```swift
    /// let onSolidState = ReplicaPlacement.custom("on solid state") { request in
    ///     [Array(request.members.filter { $0.labels["disk"] == "ssd" }.prefix(3))]
    /// }
    /// ```
    ///
    /// - Parameters:
    ///   - name: Identifies the placement. All members must give the same name.
    ///   - function: Returns the members that hold each shard's replicas. A result without replicas suspends the group.
    public static func custom(
        _ name: String, _ function: @escaping @Sendable (PlacementContext) throws -> [[View.Member]]
    ) -> ReplicaPlacement {
        ReplicaPlacement(.custom(name), function)
    }

    /// Returns, for each shard, the members that get its replicas.
    ///
    /// - Throws: The error of a custom placement's function.
    public func assign(_ request: PlacementContext) throws -> [[View.Member]] {
        try function?(request) ?? plan.assign(request)
    }

    /// Evaluates the placement, and returns the result in the form that is sent to the other members.
    func answer(_ request: PlacementContext) -> PlacementPoll.Answer {
        do {
            return .replicas(try assign(request).joined().map(\.incarnation).sorted())
        } catch {
            return .failed("\(error)")
        }
    }

    /// A readable summary, such as `3 replicas, at least 2`.
    public var description: String { plan.description }

    func check() throws(LockstepError) {
        if let flaw = plan.flaw { throw LockstepError(.invalidConfiguration, flaw) }
    }
}

/// The input of a placement.
public struct PlacementContext: Sendable, Hashable {
    /// The nodes that may have replicas, in rank order: older members come first.
    public let members: [View.Member]
    /// For each shard, the members that have its replicas already; fewer shards, or none, as long as there are no
    /// replicas.
    public let current: [[View.Member]]

    /// Creates a context from the members in rank order and the current replicas of each shard.
    public init(members: [View.Member], current: [[View.Member]] = []) {
        self.members = members
        self.current = current
    }
}
