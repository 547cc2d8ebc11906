/// An update of the catalogue, applied in its total order.
package enum CatalogueUpdate: Codable, Sendable {
    /// The sender hosts a group.
    case host(Registration)
    /// The sender has received the state of a group that it joined late.
    case restored(group: String)
    /// The sender lacks the state of a group, and no other member is known to have it. The sender repeats this in each
    /// view.
    case unrestored(group: String, view: UInt64)
    /// The sender remembers a state of a group in memory from an earlier cluster, and the group has begun without that state.
    case forgotten(group: String)
    /// A former member has ended, so that it reads no message any more.
    case ended(node: UInt64)
    /// The result of the sender's placement function for a group.
    case placed(group: String, question: UInt64, PlacementPoll.Answer)
    /// The sender is about to leave the cluster.
    case leaving
    /// An operator has drained or removed the node with this name.
    case retired(node: String)
    /// The sender cannot take the state that it was given of a group.
    case refused(group: String, reason: String)
    /// The sender cannot decode an update of a group.
    case undecodable(group: String, RefusedUpdate)
    /// A step in the recovery of a durable group, or in a change of its holders.
    case durable(group: String, DurableEntry.Update)
    /// A step in the deletion of groups.
    case deletion(Deletions.Update)
    /// A step in revoking credentials, or in removing or admitting a node.
    case denial(DenialLedger.Update)
    /// The sender hosts all groups of its release.
    case complete
    /// The sender has found that replicas should move, or that moves wait for a view.
    case balance
    /// The sender has waited long enough for the end of a view, after which it gets replicas or becomes a holder.
    case overdue(view: UInt64)
    /// The sender's calls no longer need its replica, which is moving to another member.
    case drained(group: String, move: UInt64)
    /// A step in the decision about replicas that differ.
    case audit(group: String, AuditRecord.Update)

    /// The only group that the update changes; nil if it may change any group.
    var group: String? {
        switch self {
        case .host(let registration): registration.group
        case .restored(let group), .unrestored(let group, _), .placed(let group, _, _), .refused(let group, _),
            .undecodable(let group, _), .durable(let group, _), .drained(let group, _), .audit(let group, _),
            .forgotten(let group):
            group
        case .ended, .leaving, .retired, .deletion, .denial, .complete, .balance, .overdue: nil
        }
    }

    init(_ payload: UnsafeRawBufferPointer) throws { self = try WireReader.value(in: payload) }

    package func encoded() throws -> CallArguments {
        var bytes = CallArguments()
        try bytes.add(self)
        return bytes
    }
}

/// A member's announcement that it hosts a group.
package struct Registration: Codable, Sendable {
    let group: String
    let schema: ActorSchema
    let plan: PlacementPlan
    /// False if a replica that joins later needs no state.
    let hasState: Bool
    /// True if the group's replicas are balanced with those of other groups.
    let isMovable: Bool
    let place: GroupPlace
    /// The poller partition that carries the group's messages and determines its poller.
    let partition: Int
    /// True if the member would run updates behind, or as, the group's canary.
    let usesCanary: Bool
    /// True if the member's replica runs on the thread of its poller.
    let runsInline: Bool
    /// The ``BuildID`` of the member's actor.
    let build: UInt64
    /// True if the member lets the group stop replicas that differ.
    let repairs: Bool
    /// The time at which the member sent this, by its clock.
    let time: Timestamp?
    /// Nil for a group in memory.
    let directory: DataDirectory?
    /// Nil unless an earlier incarnation of the member has hosted the group in memory.
    var copy: CopySummary?

    init(
        group: GroupID, schema: ActorSchema, plan: PlacementPlan = ReplicaPlacement.everyone.plan,
        hasState: Bool = true, isMovable: Bool = true,
        place: GroupPlace, partition: Int = 0, usesCanary: Bool = false, runsInline: Bool = true, build: UInt64 = 0,
        repairs: Bool = true, time: Timestamp? = nil, directory: DataDirectory? = nil
    ) {
        self.directory = directory
        self.partition = partition
        self.usesCanary = usesCanary
        self.runsInline = runsInline
        self.time = time
        self.group = group.name
        self.build = build
        self.repairs = repairs
        self.schema = schema
        self.plan = plan
        self.hasState = hasState
        self.isMovable = isMovable
        self.place = place
    }

    enum Outcome: Sendable {
        /// The group's memory on the member is at this place: the first one, if the member has registered before. The
        /// member's copy from an earlier incarnation is needed unless the group was active already.
        case accepted(at: GroupPlace, needsCopy: Bool)
        /// Another member has registered a schema that is incompatible with this one, for this reason.
        case differs(String)
        /// The other members have this placement.
        case placementDiffers(String)
        /// The other members have given the group this poller.
        case pollerDiffers(Int)
        /// The member's durability or log is incompatible with those of the others, for this reason.
        case logRefused(String)
        /// The member's log has another history than the hosts so far, which may still be outvoted.
        case contested(String)
        /// The memory that the registration names is not in the member's region.
        case misplaced
        /// Every member that had the group's state is gone.
        case stateLost
        /// The members are deleting a group of this name, or the member's log is of a deleted group.
        case deleted
        /// The cluster has ``CatalogueState/groupsMax`` groups, or ``CatalogueState/placedMax`` that are not on all members.
        case tooMany
    }
}
