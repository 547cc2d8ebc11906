import LockstepFabric
import LockstepProtocol

/// One group, as all members know it.
struct CatalogueEntry: Codable, Sendable {
    /// The number that all members know the group by.
    let groupNumber: Int
    /// The poller partition that carries the group's messages.
    let partition: Int
    let plan: PlacementPlan
    /// True if a replica that comes later has to be given a state.
    let keepsState: Bool
    /// True if the replicas are balanced with those of other groups.
    let isMovable: Bool
    /// The replica that is on its way to another member.
    var move: ReplicaMove?
    /// The members that host the group, by incarnation.
    private(set) var hosts: [UInt64: Host] = [:]
    private(set) var stage = Stage.waiting
    /// The level that all members hosting the group support. It never falls, since code of this level may have changed
    /// the state.
    private(set) var level = 1
    /// The history that the group has begun; nil before that, and if a durable group continues the history of its log.
    private(set) var history: HistoryID?
    /// The group's replicas in the last view in which it was active, by incarnation; none if it has not been.
    private(set) var former: Set<UInt64> = []
    /// The reason why calls wait though the group is active, as readable text.
    private(set) var suspension: String?
    /// The reason that will suspend the group in the next view, as readable text.
    private(set) var objection: String?
    /// The replica that runs each update before the others in this view; nil if all run it at once.
    private var canary: UInt64?
    /// The first update that a replica has refused, in the last view in which one did.
    private(set) var refused: RefusedUpdate?
    private(set) var poll = PlacementPoll()
    /// The places of the rings, if members read messages in the memory of their senders.
    private(set) var rings: RingPlaces?
    /// Nil for a group in memory.
    var durable: DurableEntry?
    /// The time at which a durable group has begun within the present view; nil if it has begun earlier, or with the view.
    private(set) var recoveryTime: Timestamp?
    var audit = AuditRecord()
    private(set) var inheritance = Inheritance()

    enum Stage: Codable {
        /// Some member of the view does not host the group yet, or a durable group recovers.
        case waiting
        case active
        /// Every member that was known to have the state is gone, and others were being given it: one of them may have all of it.
        /// The group rests until each has said so, or has gone too.
        case searching
        /// Every member that had the state is gone. The group does not begin anew by itself: that would hide the loss.
        case lost
    }

    struct Host: Codable {
        let place: GroupPlace
        let schema: ActorSchema
        let usesCanary: Bool
        let runsInline: Bool
        let build: UInt64
        let repairs: Bool
        /// True if the member has the labels that the plan asks for.
        let isAdmitted: Bool
        var status = ReplicaStage.spare
        /// True if the member is about to leave the cluster, so that other members take over its replicas.
        var isLeaving = false
        /// True if the member cannot take the state.
        var hasRefused = false
        /// True if a custom placement has not chosen the member, which is then no voter of a durable group.
        var isPassedOver = false
        /// True if the last recovery of a durable group has had the member's log to choose from.
        var hasOffered = false
        /// True from a difference with another build until the member has the state again.
        var isOutvoted = false

        /// True if the member has a replica that works, or may get one.
        var mayServe: Bool { !hasRefused && (isAdmitted || status != .spare) }

        /// True while the member is being given the state.
        var isRestoring: Bool { status == .restoring && !hasRefused }
    }

    /// The stage of a member in a group that it hosts.
    enum ReplicaStage: Codable {
        /// The member has no part in the group in this view.
        case spare
        /// The member receives updates, and has to be given the state.
        case restoring
        case whole
    }

    init(groupNumber: Int, _ registration: Registration) {
        self.groupNumber = groupNumber
        partition = registration.partition
        plan = registration.plan
        keepsState = registration.hasState
        isMovable = registration.isMovable && registration.plan.replicaCount != nil
        rings = registration.hasState ? nil : RingPlaces()
        durable = registration.directory.map { _ in DurableEntry() }
    }

    // MARK: - Events

    /// Records that a member hosts the group, and returns its place. The place of its first registration stays: the
    /// others may have read it.
    mutating func add(
        _ registration: Registration, of member: ClusterView.Member, isLeaving: Bool, in view: ClusterView,
        _ loads: ReplicaLoads
    )
        -> GroupPlace
    {
        let node = member.incarnation
        let known = hosts[node]
        if let directory = registration.directory {
            durable?.add(directory, of: member, in: view, at: registration.time)
        }
        let place = known?.place ?? registration.place
        hosts[node] = Host(
            place: place, schema: registration.schema, usesCanary: registration.usesCanary,
            runsInline: registration.runsInline, build: registration.build, repairs: registration.repairs,
            isAdmitted: plan.admits(member), status: known?.status ?? .spare,
            isLeaving: isLeaving
        )
        if mixesBuilds || registration.directory?.wasUpgraded == true { audit.wasUpgraded = true }
        if stage == .active, plan.isCustom { poll.ask() }
        if !hasBegun { inheritance.time = registration.time }
        activateIfComplete(in: view, loads)
        return place
    }

    /// Records a member's report on this group in an earlier cluster.
    mutating func note(_ copy: CopySummary, of member: ClusterView.Member) {
        guard keepsState, durable == nil else { return }
        guard hasBegun else { return inheritance.reports[member.incarnation] = copy }
        guard copy.updates != nil, copy.origin != inheritance.origin, inheritance.loss == nil else { return }
        inheritance.loss =
            "\"\(member.name)\" had a copy from an earlier cluster, and joined after the group had begun without it"
    }

    mutating func noteForgotten(by member: ClusterView.Member) {
        inheritance.loss =
            "\"\(member.name)\" remembers a state from an earlier cluster, and the group has begun without it"
    }

    /// True if the group has been active in this cluster.
    var hasBegun: Bool { stage == .lost ? history != nil : stage != .waiting }

    mutating func noteRestored(_ node: UInt64) {
        guard hosts[node]?.status == .restoring else { return }
        hosts[node]?.status = .whole
        hosts[node]?.isOutvoted = false
        audit.repeatPoll()
        // The member may have taken its state from the minority.
        audit.finding?.minority?.insert(node)
    }

    mutating func noteOutvoted(_ nodes: Set<UInt64>) { for node in nodes { hosts[node]?.isOutvoted = true } }

    /// Lets a member whose replica was stopped have a replica again.
    mutating func allowRefill(of node: UInt64) {
        audit.stopped[node] = nil
        if stage == .active, plan.isCustom { poll.ask() }
    }

    mutating func noteRefused(_ node: UInt64) {
        hosts[node]?.hasRefused = true
        durable?.noteRefused(node)
    }

    /// Records that a member that might have had the whole state does not have it.
    mutating func noteUnrestored(_ node: UInt64) {
        guard stage == .searching, hosts[node]?.status == .restoring else { return }
        hosts[node]?.status = .spare
        search()
    }

    /// Records that a member is about to leave the cluster, so that other members take over its replicas.
    mutating func noteLeaving(_ node: UInt64) {
        guard hosts[node]?.isLeaving == false else { return }
        hosts[node]?.isLeaving = true
        if stage == .active, plan.isCustom { poll.ask() }
    }

    /// Enters a view: forgets the members that are not in it, and recomputes the placement.
    mutating func enter(_ view: ClusterView, _ members: Set<UInt64>, _ loads: ReplicaLoads) {
        if stage == .active { former = replicas }
        let leftOut = (view.change.map { $0.left + $0.silent + $0.slow } ?? []).map(\.incarnation)
        rings?.enter(leftOut: former.intersection(leftOut))
        hosts = hosts.filter { members.contains($0.key) }
        for node in inheritance.reports.keys where !members.contains(node) { inheritance.reports[node]?.updates = nil }
        applyFinding(in: view)
        for node in audit.stopped.keys { hosts[node]?.status = .spare }
        guard durable == nil else { return enterDurable(view, loads) }
        switch stage {
        case .active where canBegin(with: replicas), .searching where canBegin(with: replicas):
            stage = .active
            placeReplicas(in: view, loads)
        case .active, .searching: search()
        case .waiting: activateIfComplete(in: view, loads)
        case .lost: break
        }
    }

    /// Continues without a member that is known to have the state.
    private mutating func search() {
        stage = replicas.isEmpty ? .lost : .searching
        suspension =
            "the members that had its state are gone, and others have yet to say whether they were given all of it"
    }

    /// Records the result of a member's placement function.
    mutating func note(_ answer: PlacementPoll.Answer, of node: UInt64, to question: UInt64, in view: ClusterView) {
        poll.note(answer, of: node, to: question)
        let members = view.members.filter { hosts[$0.incarnation] != nil }
        guard stage == .waiting || stage == .active, let outcome = poll.outcome(of: plan, among: members) else {
            return
        }
        switch outcome {
        case .suspends(let reason) where stage == .active && suspension == nil:
            // It goes on with the replicas that it has; the next view needs a new placement.
            objection = reason
        case .suspends(let reason):
            suspension = reason
        case .replicas(let replicas) where stage == .waiting:
            activate(replicas, in: view)
        case .replicas(let replicas):
            for (node, host) in hosts where !host.isLeaving { hosts[node]?.isPassedOver = !replicas.contains(node) }
            let next = replicas.union(parting).subtracting(audit.stopped.keys)
            guard next != self.replicas else {
                poll.settle()
                return (suspension, objection) = (nil, nil)
            }
            if !canBegin(with: next) {
                suspension = "the placement \(plan) leaves out every replica that has the state"
            } else if !poll.plan(replicas) {
                suspension = "the placement \(plan) gives other replicas each time, though the members are the same"
            }
        }
    }

    /// Notes that a replica refuses an update of the present view.
    mutating func note(_ update: RefusedUpdate) {
        if let refused, refused.view == update.view, refused.position <= update.position { return }
        refused = update
    }

    mutating func noteEnd(of node: UInt64) { rings?.noteEnd(of: node) }

    // MARK: - Durable groups

    /// Returns the reason why a member with this directory, or without one, cannot host the group.
    func objection(to directory: DataDirectory?) -> String? {
        if let durable, let directory { return durable.objection(to: directory) }
        guard durable != nil || directory != nil else { return nil }
        return
            "the other members keep it \(durable == nil ? "in memory" : "on disk"). Give it the same `durability` on all members, and a data directory to all or none"
    }

    /// Begins a durable group within a view, if it has all offers. A view for each new group would cost an entry in all other logs.
    mutating func beginIfOffered(in view: ClusterView, at time: Timestamp?, _ loads: ReplicaLoads) {
        guard mayRecover(in: view) else { return }
        enterDurable(view, loads)
        recoveryTime = time
    }

    /// Proposes the holders within a view, if the replicas of a suspended durable group have caught up.
    ///
    /// The group has ordered no update and proposed no set in this view. An accepted loss is the exception, and takes a view.
    mutating func proposeHoldersIfCaughtUp(in view: ClusterView) {
        guard stage == .active, durable?.stage == .catchingUp, durable?.needsNewHistory == false else { return }
        guard !isOutbid, audit.finding == nil else { return }
        proposeHolders(in: view)
    }

    private mutating func enterDurable(_ view: ClusterView, _ loads: ReplicaLoads) {
        recoveryTime = nil
        durable?.keep(only: view)
        if stage == .active, !canBegin(with: replicas) || isOutbid || givesWayToEarlierRelease(in: view),
            let term = durable?.latestTerm
        {
            stage = .waiting
            suspension = nil
            poll.cancel()
            for node in hosts.keys { hosts[node]?.status = .spare }
            durable?.recover(after: term, at: view.change?.time)
        }
        if mayRecover(in: view), let (best, former) = durable?.chooseLog() {
            // From here on, the verdict in the directories tells which snapshots are wrong.
            audit.stopped = [:]
            audit.disputed = durable?.disputed
            for node in hosts.keys { hosts[node]?.hasOffered = true }
            activate(best.isEmpty ? assigned(in: view, loads) : best, in: view)
            for node in former.subtracting(replicas) { hosts[node]?.status = .restoring }
            level = max(level, durable?.vote.level ?? level)
        }
        guard stage == .active else { return }
        if durable?.takeNewHistory() == true { history = makeHistory(in: view) }
        placeReplicas(in: view, loads)
        proposeHolders(in: view)
    }

    private mutating func proposeHolders(in view: ClusterView) {
        let next = nextHolders(in: view)
        let replicas = ableReplicas(in: view)
        let isRestoring = isRestoring
        durable?.enter(with: next, among: replicas, isRestoring: isRestoring, at: level)
    }

    /// True if a host has promised a later term than that of the durable group.
    private var isOutbid: Bool { durable.map { $0.latestTerm > $0.vote.term } ?? false }

    /// Returns true if a suspended group should recover again, because the hosts that cannot read its state may have all acknowledged updates.
    private func givesWayToEarlierRelease(in view: ClusterView) -> Bool {
        guard durable?.stage == .catchingUp else { return false }
        let earlier = view.members.filter { hosts[$0.incarnation].map(canReadState) == false }
        return earlier.contains { hosts[$0.incarnation]?.hasOffered == false }
            && holders(among: earlier, in: view) != nil
    }

    private func mayRecover(in view: ClusterView) -> Bool {
        guard stage == .waiting, let durable, hasAdmittedHost else { return false }
        return missing(in: view).allSatisfy(durable.isExcused) && hosts.keys.allSatisfy(durable.hasOffered)
            && durable.awaitedLogs.isEmpty && durable.loadProblem == nil
    }

    /// Returns the holder set that a durable group should have; nil if too few replicas have the state.
    private func nextHolders(in view: ClusterView) -> HolderSet? { holders(among: wholeReplicas(in: view), in: view) }

    /// Returns the holder set of some replicas, without readers and members that leave as far as the group can spare them.
    private func holders(among replicas: [ClusterView.Member], in view: ClusterView) -> HolderSet? {
        let voting = replicas.filter(\.role.mayVote)
        // Where every member has a replica, a reader does not stand in for a voter that has failed.
        let needsReaders = if case .everyone(let least) = plan { voting.count < least } else { true }
        return holderSet(of: voting.filter { !isLeaving($0.incarnation) }, in: view) ?? holderSet(of: voting, in: view)
            ?? (needsReaders ? holderSet(of: replicas, in: view) : nil)
    }

    private func holderSet(of members: [ClusterView.Member], in view: ClusterView) -> HolderSet? {
        guard members.count >= plan.least else { return nil }
        let passedOver = Array(hosts.filter { $0.value.isPassedOver || !$0.value.isAdmitted }.keys)
        return durable?.holderSet(of: members, among: ableReplicas(in: view), without: passedOver, for: plan, in: view)
    }

    private func wholeReplicas(in view: ClusterView) -> [ClusterView.Member] {
        view.members.filter { hosts[$0.incarnation]?.status == .whole }
    }

    /// Returns the replicas that have the state or may get it.
    private func ableReplicas(in view: ClusterView) -> [ClusterView.Member] {
        view.members.filter { isReplica($0) && hosts[$0.incarnation]?.hasRefused == false }
    }

    private var isRestoring: Bool { hosts.values.contains(where: \.isRestoring) }

    // MARK: - Placement

    private mutating func activateIfComplete(in view: ClusterView, _ loads: ReplicaLoads) {
        guard !hasBegun, durable == nil, !hosts.isEmpty, stage == .lost || missing(in: view).isEmpty else { return }
        switch Beginning(inheritance.reports, after: view.voters?.previousFounding, isOnEveryMember: plan.isEveryone) {
        case .refused:
            stage = .lost
        case .copy(let source, let copy, let loss):
            inheritance.origin = copy.origin
            inheritance.source = source
            inheritance.loss = loss
            level = max(level, copy.level)
            activate([source], in: view)
            placeReplicas(in: view, loads)
        case .empty(let loss):
            inheritance.loss = loss
            stage = .waiting
            guard !plan.isCustom else { return poll.ask() }
            guard case let replicas = assigned(in: view, loads), !replicas.isEmpty else { return }
            activate(replicas, in: view)
            suspend(unlessEnoughIn: view)
        }
    }

    private mutating func activate(_ replicas: Set<UInt64>, in view: ClusterView) {
        stage = .active
        suspension = nil
        move = nil
        history = durable == nil ? makeHistory(in: view) : nil
        inheritance.reports = [:]
        if keepsState, inheritance.origin == nil { inheritance.origin = history }
        for node in hosts.keys { hosts[node]?.status = replicas.contains(node) ? .whole : .spare }
        poll.settle()
        level = nextLevel(in: view)
        chooseCanary(in: view)
    }

    /// Returns the identity of a history that begins in a view. Incarnations are random, so no clock is needed.
    private func makeHistory(in view: ClusterView) -> HistoryID {
        HistoryID(value: StableHash.mix(StableHash.mix(view.members[0].incarnation, view.number), UInt64(groupNumber)))
    }

    /// Chooses the first replica with the state as the canary, if all replicas want one.
    private mutating func chooseCanary(in view: ClusterView) {
        let members = view.members.filter { isReplica($0) }
        let isPossible =
            keepsState && members.count > 1 && members.allSatisfy { hosts[$0.incarnation]?.usesCanary == true }
        canary = isPossible ? members.first { hosts[$0.incarnation]?.status == .whole }?.incarnation : nil
    }

    /// Returns the canary of the present replicas, nil if they have none.
    func canary(among replicas: [ClusterView.Member]) -> Canary? {
        guard let place = replicas.firstIndex(where: { $0.incarnation == canary }) else { return nil }
        let sharesMemory = replicas.allSatisfy { $0.traits.host.isShared(with: replicas[place].traits.host) }
        return Canary(place: place, announces: !sharesMemory || hosts[replicas[place].incarnation]?.runsInline != true)
    }

    /// Returns the level that all hosts support. A durable group keeps its level while it needs absent members, whose release may be earlier.
    private func nextLevel(in view: ClusterView) -> Int {
        guard let supported = hosts.values.map(\.schema.level).min(), supported > level else { return level }
        let needsAbsentMembers =
            durable?.vote.sets.isEmpty == false && holders(among: ableReplicas(in: view), in: view) == nil
        return needsAbsentMembers ? level : supported
    }

    private mutating func placeReplicas(in view: ClusterView, _ loads: ReplicaLoads) {
        let planned = plan.isCustom ? poll.takePlanned() ?? replicas : assigned(in: view, loads)
        let next = advanceMove(from: planned.union(parting).union(misplaced)).subtracting(
            audit.stopped.keys)
        let replicas = canBegin(with: next) ? next : self.replicas
        for (node, host) in hosts {
            if !replicas.contains(node) {
                hosts[node]?.status = .spare
            } else if host.status == .spare {
                hosts[node]?.status = keepsState ? .restoring : .whole
            }
        }
        level = nextLevel(in: view)
        chooseCanary(in: view)
        suspend(unlessEnoughIn: view)
        guard plan.isCustom else { return }
        poll.ask()
        suspension = "its placement \(plan) for view \(view.number) is not known yet"
    }

    private mutating func suspend(unlessEnoughIn view: ClusterView) {
        let count = replicas.count
        suspension =
            count >= plan.least
            ? nil : "it needs at least \(plan.least) replicas, and view \(view.number) has \(count) for it"
    }

    /// Returns the members that the plan chooses, excluding members that are about to leave.
    private func assigned(in view: ClusterView, _ loads: ReplicaLoads = ReplicaLoads()) -> Set<UInt64> {
        let request = request(in: view, without: Set(audit.stopped.keys))
        return Set(plan.assign(request, isMovable ? loads : ReplicaLoads()).map(\.incarnation))
    }

    private func request(for group: GroupID = "", in view: ClusterView, without stopped: Set<UInt64> = [])
        -> ReplicaPlacement.Context
    {
        let members = view.members.filter { member in
            guard let host = hosts[member.incarnation] else { return false }
            return !host.isLeaving && !stopped.contains(member.incarnation) && canReadState(host)
        }
        return ReplicaPlacement.Context(
            group: group, members: members, current: stage == .active ? members.filter(isReplica) : [])
    }

    /// True if a member that stays may have a replica.
    private var hasAdmittedHost: Bool { hosts.values.contains { $0.isAdmitted && !$0.isLeaving } }

    /// The reason why a group does not begin, if that is the lack of a member with its labels.
    var suspensionByLabels: String? {
        guard stage == .waiting, !hasAdmittedHost, hosts.values.contains(where: { !$0.isAdmitted }) else { return nil }
        return "its placement is \(plan), and no member with those labels hosts it"
    }

    /// The replicas on members that the plan does not admit. They have brought a state from a time with other labels, and stay until a move drops them.
    var misplaced: Set<UInt64> { replicas.filter { hosts[$0]?.isAdmitted == false } }

    /// Replicas that are about to leave, and stay until then.
    private var parting: Set<UInt64> { replicas.filter(isLeaving) }

    var replicas: Set<UInt64> { hosts.reduce(into: []) { if $1.value.status != .spare { $0.insert($1.key) } } }

    /// True if one of `nodes` has the group's state, or if the group keeps no state.
    private func canBegin(with nodes: Set<UInt64>) -> Bool {
        !keepsState || nodes.contains { hosts[$0]?.status == .whole }
    }

    // MARK: - Derived state

    /// The members that have the state, and the members that may have it. Nil if there is no state, or if every voting
    /// member has it: a next view always has a voting member.
    ///
    /// - Parameter isRestored: True if this node has the state, whether the others know it yet or not.
    func holders(in view: ClusterView, isRestored: Bool) -> StateHolders? {
        // The holder of a durable group may come back as another incarnation, which needs a view.
        guard keepsState, durable == nil, stage == .active || stage == .searching else { return nil }
        func members(_ status: ReplicaStage) -> [ClusterView.Member] {
            view.members.filter { hosts[$0.incarnation]?.status == status }
        }
        let known = members(.whole) + (isRestored ? [view.me] : [])
        guard !view.members.allSatisfy({ !view.votes($0) || known.contains($0) }) else { return nil }
        return StateHolders(
            group: groupNumber, known: PeerSet(known.map(\.peer)), possible: PeerSet(members(.restoring).map(\.peer)))
    }

    /// True if the group is new, and does not serve yet.
    var isBeingCreated: Bool { durable?.isBeingCreated ?? (stage == .waiting) }

    /// The members without which the group does not begin.
    func missing(in view: ClusterView) -> [ClusterView.Member] {
        view.members.filter { $0.role.hosts && hosts[$0.incarnation] == nil }
    }

    /// Returns the reason why a member whose release is of a lower level than the group's cannot host the group.
    func tooOld(_ schema: ActorSchema, _ node: String) -> String {
        "they are at level \(level), and \(schema.type) is of level \(schema.level) on \(node)"
    }

    /// True if a member has to say whether it was given all of the state.
    func asks(_ node: UInt64) -> Bool { stage == .searching && hosts[node]?.status == .restoring }

    /// Returns the members that can give the state to a replica of `level`. Members of a newer release, whose state it
    /// cannot read, are left out if there is a choice.
    func sources(among members: [ClusterView.Member], for level: Int) -> [ClusterView.Member] {
        let whole = members.filter { hosts[$0.incarnation]?.status == .whole }
        let readable = whole.filter { hosts[$0.incarnation].map { $0.schema.level <= level } ?? false }
        return readable.isEmpty ? whole : readable
    }

    /// Returns false for a spare that could not read the state, because only members of later releases have the state.
    ///
    /// Such a spare gets no replica during an upgrade. A group that serves on every member, or by the user's function, has no such choice.
    func canReadState(_ host: Host) -> Bool {
        guard host.status == .spare, plan.replicaCount != nil || durable?.stage == .catchingUp else { return true }
        let sources = hosts.values.lazy.filter { $0.status == .whole }
        return sources.isEmpty || sources.contains { $0.schema.level <= host.schema.level }
    }

    /// The reason why a durable group lacks holders although it has spares; nil if that is not the case.
    var suspensionByLevel: String? {
        guard durable?.stage == .catchingUp, !hosts.values.allSatisfy(canReadState) else { return nil }
        return
            "only members of a later release have its state, which the other members cannot read; start the absent members, or upgrade the others"
    }

    /// True if a view has to begin for the group to have other replicas.
    func wantsView(in view: ClusterView) -> Bool {
        if stage == .searching { return canBegin(with: replicas) }
        guard stage == .active else { return mayRecover(in: view) }
        return needsViewForRepair(in: view) || wantsOtherHolders(in: view) || poll.planned != nil
            || !newReplicas.isEmpty
    }

    /// True if an active group needs a view for another reason than its placement or its holders.
    private func needsViewForRepair(in view: ClusterView) -> Bool {
        if isOutbid || rings?.wantsView == true || refused?.view == view.number { return true }
        if nextLevel(in: view) > level || givesWayToEarlierRelease(in: view) { return true }
        return audit.finding != nil || needsStoppedReplicas
    }

    private func wantsOtherHolders(in view: ClusterView) -> Bool {
        !isPromoting && durable?.wants(nextHolders(in: view), isRestoring: isRestoring) == true
    }

    /// The spares of an active group that may get a replica in the next view, because the group has fewer than its plan asks for.
    var newReplicas: Set<UInt64> {
        if plan.isCustom { return poll.planned?.subtracting(replicas) ?? [] }
        let staying = hosts.values.count { $0.status != .spare && !$0.isLeaving && $0.isAdmitted }
        if let count = plan.replicaCount, staying >= count { return [] }
        let spares = hosts.filter { node, host in
            host.status == .spare && host.isAdmitted && !host.isLeaving && audit.stopped[node] == nil
                && canReadState(host)
        }
        return Set(spares.keys)
    }

    /// Returns the group's wish for a view. The wish can wait only if the group serves, and the view would just add members to it.
    func viewWish(in view: ClusterView) -> ViewWish {
        guard wantsView(in: view) else { return ViewWish() }
        let serves = stage == .active && suspension == nil && durable?.hasQuorumOfHolders != false
        let losesMember = !parting.isEmpty || poll.planned?.isSuperset(of: replicas) == false
        guard serves, !losesMember, !needsViewForRepair(in: view) else { return .urgent }
        var wish = ViewWish(newReplicas: newReplicas)
        if let durable, wantsOtherHolders(in: view) {
            wish.newHolders = durable.addedHolders(in: nextHolders(in: view))
            if wish.newHolders.isEmpty { return .urgent }
        }
        return wish == ViewWish() ? .urgent : wish
    }

    /// True if the replicas stay where they are.
    func isSettled(in view: ClusterView) -> Bool {
        stage == .active && !wantsView(in: view) && !poll.isOpen && disputed == nil
    }

    func isReplica(_ member: ClusterView.Member) -> Bool {
        hosts[member.incarnation].map { $0.status != .spare } ?? false
    }

    /// True if a member is known to be about to leave.
    func isLeaving(_ node: UInt64) -> Bool { hosts[node]?.isLeaving == true }

    /// Returns the input for a member's placement function, with the question's number; nil if no answer is due.
    func question(for node: UInt64, of group: GroupID, in view: ClusterView) -> (
        number: UInt64, request: ReplicaPlacement.Context
    )? {
        guard plan.isCustom, stage == .waiting || stage == .active, hosts[node] != nil,
            let number = poll.question(for: node)
        else {
            return nil
        }
        return (number, request(for: group, in: view))
    }

    /// Returns the harm that a member's departure would do, with the remedy, as readable text; nil if it does none.
    func harm(without member: ClusterView.Member, in view: ClusterView, handsOver: Bool) -> String? {
        guard stage == .active, isReplica(member) else { return nil }
        var rest = self
        rest.hosts = hosts.filter { $0.key != member.incarnation && !$0.value.isLeaving && !$0.value.hasRefused }
        let count = plan.isCustom ? rest.hosts.count : rest.assigned(in: view).count
        if !rest.canBegin(with: rest.replicas), count == 0 || !handsOver {
            return "would lose its only replica. \(count == 0 ? "Start another node first" : "Use `lockstep drain`")"
        }
        guard count < plan.least else { return rest.harmToVoters(without: member, in: view) }
        return "would be suspended, with \(count) of at least \(plan.least) replicas. Start another node first"
    }

    /// Returns the harm if the hosts of a durable group would be no majority of its voters once a member is retired.
    private mutating func harmToVoters(without member: ClusterView.Member, in view: ClusterView) -> String? {
        durable?.retire(member.name)
        let placed = assigned(in: view)
        let heirs = view.members.filter { placed.contains($0.incarnation) }
        guard durable != nil, holders(among: heirs, in: view) == nil else { return nil }
        return "would be suspended without a majority of its voters. Start the missing voters or remove them first"
    }

    /// True if a member may leave: others have its replica's state, or none is left that could take it. A member that
    /// does not host the group yet may be about to. If the state has to be given to others, the member must be known to
    /// be leaving: of two that leave at once, each would rely on the other.
    func mayLeave(_ node: UInt64, in view: ClusterView) -> Bool {
        if stage == .active, durable?.needsVote(of: node, in: view) == true {
            // Without its vote, the members that stay may be no majority of the former voters. If they are too few for a
            // holder set, the member goes at once, and the group is suspended.
            let heirs = wholeReplicas(in: view).filter {
                $0.incarnation != node && $0.role.mayVote && !isLeaving($0.incarnation)
            }
            if holderSet(of: heirs, in: view) != nil { return false }
        }
        if stage == .searching { return hosts[node].map { $0.status == .spare } ?? true }
        guard keepsState, stage == .active, let host = hosts[node], host.status == .whole else { return true }
        let others = view.members.filter { $0.incarnation != node && $0.role.hosts }.map { hosts[$0.incarnation] }
            .filter { $0?.mayServe != false }
        guard others.contains(where: { $0?.status != .whole }) else { return true }
        guard host.isLeaving else { return false }
        let heirs = others.filter { $0?.isLeaving != true }
        if heirs.isEmpty { return true }
        // A build that computes differently may not be refilled as long as this member outvotes it.
        return !wantsView(in: view) && heirs.contains { $0?.status == .whole }
            && !heirs.contains { $0?.status == .restoring && $0?.isOutvoted == false }
    }
}
