import LockstepFabric
import LockstepLog
import LockstepProtocol

/// The groups of a cluster: which members host each, with which methods, where its counter row and ring lie, and which
/// members have the state. It changes by ordered updates and at each view, so it is equal at all members.
package struct CatalogueState: Codable, Sendable {
    /// The most groups that fit in a member's report at a view change.
    package static let groupsMax = 10_000
    /// The most groups that are not on all members. Each of these has members of its own in that report.
    static let placedMax = 2048

    private var groups = CatalogueEntries()
    /// The catalogue's own group number is 0.
    private var lastGroupNumber = CatalogueGroup.number
    /// The time at which the first group was hosted.
    package private(set) var began: Timestamp?
    package private(set) var deletions = Deletions()
    package private(set) var denialLedger = DenialLedger()
    package private(set) var quarantines = QuarantineTable()
    /// The numbers of deleted groups, which are used again.
    private var freeGroupNumbers: [Int] = []
    /// The members that host all groups of their release, by incarnation. A member says so only if it lacks a group.
    package private(set) var complete: Set<UInt64> = []
    /// The members that are about to leave, by incarnation. A resize may still make them host groups.
    private(set) var leaving: Set<UInt64> = []
    private var placedCount = 0
    /// The replicas of the groups that have a number of replicas.
    private var loads = ReplicaLoads()
    private var movesEver: UInt64 = 0
    /// The last view that was to end because replicas were to move, or because a member had waited long enough.
    private var endingView: UInt64?

    // MARK: - Updates

    /// Records that a member hosts a group. The group begins when all members of the view host it; if it is active
    /// already, the member may get a replica from the next view on.
    mutating func host(_ registration: Registration, on node: ClusterView.Member, in view: ClusterView)
        -> Registration.Outcome
    {
        guard !deletions.delays(registration) else { return .deleted }
        let isNew = groups[registration.group] == nil
        let isPlaced = !registration.plan.isEveryone
        if isNew, groups.count >= Self.groupsMax || isPlaced && placedCount >= Self.placedMax { return .tooMany }
        defer { if isNew, isPlaced, groups[registration.group] != nil { placedCount += 1 } }
        var entry = groups[registration.group] ?? makeEntry(registration)
        var registration = registration
        // A group of this cluster that is not active has been deleted since the copy was made.
        if registration.copy?.cluster == began, entry.history == nil { registration.copy = nil }
        guard entry.stage != .lost || entry.history == nil && registration.copy != nil else { return .stateLost }
        if registration.schema.level < entry.level { return .differs(entry.tooOld(registration.schema, node.name)) }
        for other in view.members where other.incarnation != node.incarnation {
            guard let schema = entry.hosts[other.incarnation]?.schema else { continue }
            // That member was compared with all others.
            if schema == registration.schema { break }
            let difference = registration.schema.difference(from: schema, here: node.name, there: other.name)
            if let difference { return .differs(difference) }
            let loss = StateUpgrade.loss(running: registration.schema, on: node.name, beside: schema, on: other.name)
            if let loss { return .differs(loss) }
        }
        guard entry.plan == registration.plan || entry.hosts.isEmpty else { return .placementDiffers("\(entry.plan)") }
        guard entry.partition == registration.partition else { return .pollerDiffers(entry.partition) }
        guard registration.place.isValid(in: node.regionSize) else { return .misplaced }
        if let objection = entry.objection(to: registration.directory) {
            entry.durable?.excuse([node.incarnation])
            guard entry.stage == .waiting, entry.durable?.stage == .recovering, let directory = registration.directory
            else {
                groups[registration.group] = entry
                return .logRefused(objection)
            }
            guard let next = entry.durable?.noteRival(directory) else {
                groups[registration.group] = entry
                return .contested(objection)
            }
            entry = CatalogueEntry(groupNumber: entry.groupNumber, registration)
            entry.durable = next
        }
        entry.durable?.excuse(complete)
        let wasWaiting = entry.stage == .waiting || entry.stage == .lost
        if let copy = registration.copy, copy.cluster != began { entry.note(copy, of: node) }
        let place = entry.add(registration, of: node, isLeaving: leaving.contains(node.incarnation), in: view, loads)
        if wasWaiting, entry.plan.replicaCount != nil { loads.add(entry.replicas) }
        groups[registration.group] = entry
        began = began ?? registration.time
        return .accepted(at: place, needsCopy: wasWaiting)
    }

    /// Records that a member has the state of a group.
    mutating func noteRestored(_ group: String, on node: ClusterView.Member, in view: ClusterView) {
        groups[group]?.noteRestored(node.incarnation)
        groups[group]?.proposeHoldersIfCaughtUp(in: view)
    }

    /// Records that a member that might have had a group's whole state does not have it.
    mutating func noteUnrestored(_ group: String, on node: ClusterView.Member) {
        groups[group]?.noteUnrestored(node.incarnation)
    }

    /// Notes that a replica refuses an update of the present view.
    mutating func note(_ update: RefusedUpdate, in group: String) { groups[group]?.note(update) }

    /// Notes a step of a durable group.
    mutating func note(
        _ update: DurableEntry.Update, in group: String, on node: ClusterView.Member, in view: ClusterView
    ) {
        groups[group]?.durable?.note(update, of: node.incarnation)
        guard case .offer(let offer, _) = update, var entry = groups[group], entry.stage == .waiting else { return }
        entry.beginIfOffered(in: view, at: offer.time, loads)
        if entry.plan.replicaCount != nil { loads.add(entry.replicas) }
        groups[group] = entry
    }

    /// Notes a step in the decision about replicas that differ. Returns the reason if an operator's choice is refused.
    mutating func noteAudit(
        _ update: AuditRecord.Update, in group: String, on node: ClusterView.Member, in view: ClusterView
    )
        -> String?
    {
        guard groups[group] != nil else { return "no member hosts that group. `lockstep status` lists the groups" }
        return groups[group]?.note(update, of: node.incarnation, in: view)
    }

    /// Records that a member cannot take the state of a group.
    mutating func noteRefused(_ group: String, on node: ClusterView.Member) {
        groups[group]?.noteRefused(node.incarnation)
    }

    /// Records that a former member has ended.
    mutating func noteEnd(of node: UInt64) { for group in groups.keys { groups[group]?.noteEnd(of: node) } }

    /// The former members whose end some group waits for.
    var waitsForEnds: Set<UInt64> { groups.values.reduce([]) { $0.union($1.rings?.waitsFor ?? []) } }

    /// Records that a member is about to leave the cluster.
    mutating func noteLeaving(_ node: ClusterView.Member) {
        leaving.insert(node.incarnation)
        for group in groups.keys { groups[group]?.noteLeaving(node.incarnation) }
    }

    /// Records that an operator has drained or removed a node, so that it is no voter of any durable group.
    mutating func retire(_ name: String) {
        for group in groups.keys { groups[group]?.durable?.retire(name) }
        quarantines.noteRemoved(name)
    }

    /// Returns true if a durable group has a voter of this name.
    package func hasVoter(_ name: String) -> Bool { groups.values.contains { $0.durable?.hasVoter(name) == true } }

    /// Records the result of a member's placement function for a group.
    mutating func note(
        _ answer: PlacementPoll.Answer, for group: String, to question: UInt64, on node: ClusterView.Member,
        in view: ClusterView
    ) {
        groups[group]?.note(answer, of: node.incarnation, to: question, in: view)
    }

    /// Enters a view: forgets the members that are not in it, and recomputes every group's placement.
    mutating func enter(_ view: ClusterView) {
        let members = Set(view.members.map(\.incarnation))
        loads = groups.values.reduce(into: ReplicaLoads()) { if $1.plan.replicaCount != nil { $0.add($1.replicas) } }
        // In one order on all members, because each choice changes the loads for the next.
        for group in groups.map({ ($0.value.groupNumber, $0.key) }).sorted(by: { $0.0 < $1.0 }).map(\.1) {
            guard var entry = groups.removeValue(forKey: group) else { continue }
            let isCounted = entry.plan.replicaCount != nil
            if isCounted { loads.add(entry.replicas, count: -1) }
            entry.enter(view, members, loads)
            if isCounted { loads.add(entry.replicas) }
            groups[group] = entry
        }
        complete.formIntersection(members)
        leaving.formIntersection(members)
        removeDeleted()
        deletions.enter(view)
        if let change = view.change { quarantines.note(change, countsSilence: hasDurableGroups) }
    }

    /// Records that a member will host no further group of its release.
    mutating func noteComplete(_ node: ClusterView.Member) {
        complete.insert(node.incarnation)
        for group in groups.keys { groups[group]?.durable?.excuse(complete) }
    }

    /// Records that a member has waited long enough for the end of a view.
    mutating func noteOverdue(_ view: ClusterView) { endingView = view.number }

    /// Records a change of the denials, or a member's report of them.
    mutating func note(_ update: DenialLedger.Update, on node: ClusterView.Member, in view: ClusterView) {
        denialLedger.note(update, from: node.incarnation, in: view)
    }

    /// Records a step in the deletion of groups. A deleted group runs until the view ends.
    mutating func note(_ update: Deletions.Update, on node: ClusterView.Member, in view: ClusterView) {
        switch update {
        case .request(let group):
            deletions.noteRequest(DeletedHistory(group: group, origin: node.incarnation &+ deletions.round))
        case .recorded(let histories):
            deletions.add(histories)
            for history in histories where groups[history.group]?.origins.contains(history.origin) == true {
                deletions.close(history.group)
            }
        case .done(let round):
            deletions.noteDone(round, by: node.incarnation, in: view)
        }
    }

    private mutating func removeDeleted() {
        for (group, closing) in deletions.closing.sorted(by: { $0.key < $1.key }) {
            guard let entry = groups.removeValue(forKey: group) else { continue }
            freeGroupNumbers.append(entry.groupNumber)
            if !entry.plan.isEveryone { placedCount -= 1 }
            if entry.plan.replicaCount != nil { loads.add(entry.replicas, count: -1) }
            if closing.erasesAnyLog, !entry.origins.isEmpty {
                deletions.add(entry.origins.map { DeletedHistory(group: group, origin: $0) })
            }
            // A former member that still runs may read the rings of a raw group in place.
            if entry.rings?.waitsFor.isEmpty != false { deletions.release(entry.hosts.mapValues(\.place), of: group) }
        }
    }

    private mutating func makeEntry(_ registration: Registration) -> CatalogueEntry {
        if let free = freeGroupNumbers.popLast() { return CatalogueEntry(groupNumber: free, registration) }
        lastGroupNumber += 1
        return CatalogueEntry(groupNumber: lastGroupNumber, registration)
    }

    // MARK: - Rebalancing

    /// Begins the moves that balance the replicas, and asks for a view if any move waits for one.
    mutating func balance(in view: ClusterView) {
        for move in plannedMoves(in: view) {
            movesEver += 1
            groups[move.group]?.move = ReplicaMove(
                number: movesEver, from: view.members[move.from].incarnation,
                to: move.to.map { view.members[$0].incarnation })
        }
        if groups.values.contains(where: \.moveAwaitsView) { endingView = view.number }
    }

    /// Returns true if ``balance(in:)`` would change anything, and its view would interrupt no move.
    package func needsBalance(in view: ClusterView) -> Bool {
        placedCount > 0 && endingView != view.number && !groups.values.contains(where: \.isMovingState)
            && (groups.values.contains(where: \.moveAwaitsView) || !plannedMoves(in: view).isEmpty)
    }

    private func plannedMoves(in view: ClusterView) -> [Rebalancing.Move] {
        var planned: [Substring: ReplicaLoads] = [:]
        var incoming = ReplicaLoads()
        for (name, entry) in groups where entry.plan.replicaCount != nil && entry.stage != .waiting {
            var replicas = entry.replicas
            if let move = entry.move { replicas.remove(move.from) }
            if let to = entry.move?.to {
                replicas.insert(to)
                incoming.add([to])
            }
            planned[Rebalancing.family(of: name), default: ReplicaLoads()].add(replicas)
        }
        let candidates = groups.compactMap { $1.candidate(named: $0, in: view) }.sorted { $0.name < $1.name }
        return Rebalancing.moves(of: candidates, among: view.members, loads: planned, incoming: incoming)
    }

    /// Records that a member's calls no longer need the replica that is moving away from it.
    mutating func noteDrained(_ group: String, move: UInt64) {
        if groups[group]?.move?.number == move { groups[group]?.move?.isDrained = true }
    }

    /// Returns the way that this node's calls of a group take.
    func way(to group: GroupID, in view: ClusterView) -> CallWay {
        groups[group.name]?.way(of: view.me.incarnation) ?? .ownReplica
    }

    // MARK: - Slow members

    /// True if a group is durable. Only then can a cluster that has lost its majority begin again with a demoted node.
    package var hasDurableGroups: Bool { groups.values.contains { $0.durable != nil } }

    /// Returns true if the cluster and all its groups go on without a member that lags: the guard.
    ///
    /// - Parameter expected: The number of configured nodes.
    func mayDemote(_ member: ClusterView.Member, isStuck: Bool, in view: ClusterView, expected: Int) -> Bool {
        let isSlownessEnough = hasDurableGroups && member.role.hosts && !needsMembers(in: view, expected: expected)
        guard isStuck || isSlownessEnough else { return false }
        let rest = view.members.count { $0 != member && !leaving.contains($0.incarnation) }
        guard 2 * rest > expected else { return false }
        return groups.values.allSatisfy { entry in
            // A group that a rollout adds begins only with the last upgrade, whether or not the member stays until then.
            let isBeingAdded = entry.isBeingCreated && entry.isInRollout(in: view, complete: complete)
            return isBeingAdded || entry.canSpare(member, isStuck: isStuck, in: view)
        }
    }

    /// Returns true if a group has an actor of a type with keyed methods.
    func isKeyedActor(_ group: GroupID, of type: String) -> Bool {
        guard let hosts = groups[group.name]?.hosts.values else { return false }
        return hosts.contains { $0.schema.type == type && $0.schema.methods.contains { $0.keys != nil } }
    }

    /// Returns true if a member is being given the state of some group.
    func isRestoring(_ node: UInt64) -> Bool { groups.values.contains { $0.hosts[node]?.isRestoring == true } }

    /// Returns the members that have a replica of a group of which this node has none.
    func membersWithOtherGroups(in view: ClusterView) -> PeerSet {
        var members = PeerSet()
        for entry in groups.values where !entry.isReplica(view.me) {
            for member in view.members where entry.isReplica(member) { members.insert(member.peer) }
        }
        return members
    }

    /// Returns true if any node is admitted at once, however slow it is: the pardon.
    package func needsMembers(in view: ClusterView, expected: Int) -> Bool {
        let staying = view.members.filter { !leaving.contains($0.incarnation) }
        // With a witness, a single copy may be a majority.
        if 2 * staying.count <= expected || staying.count(where: \.role.hosts) < 2 { return true }
        return groups.values.contains { $0.lacksMembers(in: view) }
    }

    // MARK: - Derived state

    /// Returns the reasons for another view, as when some group is to have other replicas or to drop an update.
    ///
    /// - Parameter names: The only groups to ask; nil for all groups.
    func viewWish(in view: ClusterView, of names: Set<GroupID>? = nil) -> ViewWish {
        var wish = ViewWish(isUrgent: runsDeletedGroup || endingView == view.number)
        for name in names?.map(\.name) ?? groups.keys where !wish.isUrgent {
            if let entry = groups[name] { wish.add(entry.viewWish(in: view)) }
        }
        return wish
    }

    /// Returns true if other members run a group that a member may be about to host.
    func expectsMoreGroups(on node: UInt64) -> Bool {
        guard !complete.contains(node) else { return false }
        return groups.values.contains { $0.stage == .active && !$0.hosts.isEmpty && $0.hosts[node] == nil }
    }

    /// Returns true if a member is being given the log of a durable group.
    func isCatchingUp(_ node: UInt64) -> Bool {
        groups.values.contains { entry in
            guard entry.durable != nil, let host = entry.hosts[node] else { return false }
            return host.isRestoring
        }
    }

    /// True if a deleted group waits for the end of the view.
    package var runsDeletedGroup: Bool { deletions.closing.keys.contains { groups[$0] != nil } }

    /// Returns true if a member has hosted a group, and the group was not deleted since.
    package func contains(_ group: GroupID) -> Bool { groups[group.name] != nil }

    /// Returns the groups that other members host and this node does not, with those of `stored` that it does not host.
    package func unhosted(in view: ClusterView, stored: some Sequence<String>) -> [String] {
        let me = view.me.incarnation
        let others = groups.compactMap { !$1.hosts.isEmpty && $1.hosts[me] == nil ? $0 : nil }
        return Set(others).union(stored.filter { groups[$0]?.hosts[me] == nil }).sorted()
    }

    /// The durable groups that some member hosts, each with its origin.
    package var durableOrigins: [String: UInt64] {
        groups.reduce(into: [:]) { if !$1.value.hosts.isEmpty { $0[$1.key] = $1.value.durable?.vote.origin } }
    }

    /// Returns true if a member of the view runs a release without a group.
    package func isInRollout(_ group: GroupID, in view: ClusterView) -> Bool {
        !complete.isEmpty && groups[group.name]?.isInRollout(in: view, complete: complete) == true
    }

    /// Returns true if a group does not count on this node's replica yet.
    package func isAdmitting(_ group: GroupID, in view: ClusterView) -> Bool {
        groups[group.name]?.isAdmitting(view.me.incarnation, in: view) == true
    }

    /// True if every member that had the state of a group is gone.
    package func isLost(_ group: GroupID) -> Bool { groups[group.name]?.stage == .lost }

    /// True if this node has to say whether it was given all of the state of a group.
    func asksForState(of group: GroupID, in view: ClusterView) -> Bool {
        groups[group.name]?.asks(view.me.incarnation) == true
    }

    /// Returns the update of a group that its sender has to drop at the end of a view.
    func refusedUpdate(of group: GroupID, in view: ClusterView) -> RefusedUpdate? {
        groups[group.name]?.refused.flatMap { $0.view == view.number ? $0 : nil }
    }

    /// True if a group has been active.
    package func hasBegun(_ group: GroupID) -> Bool { groups[group.name]?.hasBegun ?? false }

    /// Returns the reason why a group in memory may lack acknowledged updates; nil if it has lost none.
    package func stateLoss(of group: GroupID) -> String? { groups[group.name]?.inheritance.loss }

    /// Records a loss that a member has noticed; false if a loss is known already, or the group is gone.
    mutating func noteForgotten(_ group: GroupID, by member: ClusterView.Member) -> Bool {
        guard hasBegun(group), stateLoss(of: group) == nil else { return false }
        groups[group.name]?.noteForgotten(by: member)
        return true
    }

    /// Returns the reports on all groups in memory that have begun.
    func summaries(in view: ClusterView) -> [GroupID: CopySummary] {
        groups.keys.reduce(into: [:]) { $0[GroupID($1)] = summary(of: GroupID($1), in: view) }
    }

    /// The groups that have not begun, and had a state in an earlier cluster.
    var inheritingGroups: [GroupID] { groups.compactMap { $1.inheritance.reports.isEmpty ? nil : GroupID($0) } }

    /// Returns true if a group has begun from the copy of this member.
    func resumes(_ group: GroupID, on node: UInt64) -> Bool { groups[group.name]?.inheritance.source == node }

    /// Returns this node's report on a group in memory that has begun, for a later cluster; nil for any other group.
    func summary(of group: GroupID, in view: ClusterView) -> CopySummary? {
        guard let entry = groups[group.name], let origin = entry.inheritance.origin, let began,
            entry.stage != .lost
        else { return nil }
        return CopySummary(origin: origin, cluster: began, view: view.number, level: entry.level)
    }

    /// Returns the change that a copy hears of when it continues in this cluster: all its replicas have fallen silent.
    func change(of part: GroupPart, in view: ClusterView, resuming copy: RetainedCopy, of group: GroupID) -> GroupView?
    {
        guard part.isViewAware else { return nil }
        let time = max(groups[group.name]?.inheritance.time ?? copy.summary.cluster, copy.summary.cluster)
        let change = ClusterView.Change(time: time, joined: part.members, left: [], failed: [], silent: copy.replicas)
        return GroupView(number: view.number, replicas: part.members, change: change)
    }

    /// Returns true if a group is new to the cluster, and does not serve yet.
    package func isBeingCreated(_ group: GroupID) -> Bool { groups[group.name]?.isBeingCreated ?? true }

    /// Returns the number of members that have the state of an active group.
    func replicaCount(of group: GroupID) -> Int {
        guard let entry = groups[group.name], entry.stage == .active else { return 0 }
        return entry.hosts.values.count { $0.status == .whole }
    }

    /// Returns the members that have the state of an active group and send in it, in rank order.
    func senders(of group: GroupID, in view: ClusterView) -> [ClusterView.Member] {
        guard let entry = groups[group.name], entry.stage == .active else { return [] }
        return view.members.filter { member in
            entry.hosts[member.incarnation].map { $0.status == .whole && $0.place.ringSize > 0 } ?? false
        }
    }

    /// The members that have the state of each group, where not every voting member has it.
    ///
    /// - Parameter restored: The groups whose state this node was given.
    func holders(in view: ClusterView, restored: Set<GroupID>) -> [StateHolders] {
        groups.compactMap { name, entry in entry.holders(in: view, isRestored: restored.contains(GroupID(name))) }
            .sorted { $0.group < $1.group }
    }

    /// The members without which a group does not begin, by name.
    package func missing(in group: GroupID, of view: ClusterView) -> [String] {
        guard group != CatalogueGroup.group, let entry = groups[group.name], entry.stage == .waiting else { return [] }
        return entry.missing(in: view).map(\.name)
    }

    /// Returns the reason why the calls of an active group wait, as readable text; nil if they do not.
    package func suspension(of group: GroupID) -> String? {
        guard let entry = groups[group.name] else { return nil }
        if let properties = entry.disputed { return LockstepError.describeDispute(in: group, about: properties) }
        return entry.suspension ?? entry.suspensionByLabels ?? entry.suspensionByLevel ?? entry.durable?.suspension
    }

    /// Returns true if a durable group waits only for a vote on new holders, and this node is a spare or was a holder before the vote.
    ///
    /// - Parameter isLive: True if this node's replica has loaded its state.
    package func isInterruptedByVote(_ group: GroupID, in view: ClusterView, isLive: Bool) -> Bool {
        guard let entry = groups[group.name], entry.disputed == nil, entry.suspension == nil else { return false }
        guard let durable = entry.durable, durable.stage == .voting, durable.vote.sets.count > 1 else { return false }
        if entry.hosts[view.me.incarnation]?.status == .spare { return true }
        guard isLive, let directory = durable.directory(of: view.me.incarnation) else { return false }
        return durable.vote.sets[0].holders[directory] != nil
    }

    /// Returns the record of a group's audit; nil if no member hosts the group.
    func audit(of group: GroupID) -> AuditRecord? { groups[group.name]?.audit }

    /// Returns the error for the calls of a group whose replicas differ without a majority; nil for any other group.
    package func dispute(in group: GroupID) -> LockstepError? {
        groups[group.name]?.disputed.map { LockstepError.replicasDiffer(group, in: $0) }
    }

    /// Returns the record of a durable group; nil for any other.
    package func durable(_ group: GroupID) -> DurableEntry? { groups[group.name]?.durable }

    /// Returns the input for this node's placement function of a group, with the question's number.
    func placementQuestion(of group: GroupID, in view: ClusterView) -> (
        number: UInt64, request: ReplicaPlacement.Context
    )? {
        groups[group.name]?.question(for: view.me.incarnation, of: group, in: view)
    }

    /// True if this node may leave the cluster without a loss that others could prevent.
    func mayLeave(_ view: ClusterView) -> Bool { groupsToHandOver(in: view).isEmpty }

    /// Returns the groups for which this node has to stay in the cluster.
    package func groupsToHandOver(in view: ClusterView) -> [String] {
        groups.filter { _, entry in
            !entry.mayLeave(view.me.incarnation, in: view) && !entry.ends(with: view.me, in: view, complete: complete)
        }.map(\.key).sorted()
    }

    /// Returns the harm that a member's departure would do to each group, with the remedy, as readable text.
    package func harms(without member: ClusterView.Member, in view: ClusterView, handsOver: Bool) -> [String] {
        groups.filter { !$1.ends(with: member, in: view, complete: complete) }.compactMap { name, entry in
            entry.harm(without: member, in: view, handsOver: handsOver).map { "\"\(name)\" \($0)" }
        }.sorted()
    }

    /// Returns the least number of further failures that the majority of the voters and each group tolerate.
    ///
    /// - Parameter silent: The incarnations of the members that this node does not hear.
    package func tolerance(in view: ClusterView, without silent: Set<UInt64>) -> GroupStatus.FailureTolerance {
        let heard = view.members.filter { !silent.contains($0.incarnation) }
        let ofView = max(0, view.surplus(of: heard))
        // A group that a release has dropped serves no call, and so limits nothing.
        let ofGroups = groups.lazy.filter { !$0.value.hosts.isEmpty }.compactMap { name, entry in
            entry.toleratedFailures(among: heard, in: view).map { (failures: max(0, $0), name: name) }
        }
        guard let least = ofGroups.min(by: <), least.failures < ofView else {
            return GroupStatus.FailureTolerance(failures: ofView, limitingGroup: nil)
        }
        return GroupStatus.FailureTolerance(failures: least.failures, limitingGroup: GroupID(least.name))
    }

    /// True if all members know that this node is about to leave.
    func isLeaving(_ view: ClusterView) -> Bool { groups.values.contains { $0.isLeaving(view.me.incarnation) } }

    /// Returns the placement of a group; nil if no member hosts it.
    func placement(of group: GroupID, in view: ClusterView) -> GroupStatus.Placement? {
        guard let entry = groups[group.name] else { return nil }
        func names(_ status: CatalogueEntry.ReplicaStage) -> [String] {
            view.members.filter { entry.hosts[$0.incarnation]?.status == status }.map(\.name)
        }
        let isActive = entry.stage == .active
        return GroupStatus.Placement(
            name: "\(entry.plan)", replicas: isActive ? names(.whole) : [],
            restoring: isActive ? names(.restoring) : [],
            spares: isActive ? names(.spare) : [], suspension: suspension(of: group),
            warnings: isActive
                ? view.members.filter(entry.isReplica).sharedHosts + [entry.objection].compactMap(\.self) : []
        )
    }

    /// True if some group rests in this view, because its members search for its state.
    var isSearching: Bool { groups.values.contains { $0.stage == .searching } }

    /// The part that this node has in a group in a view, nil if it has none.
    ///
    /// - Parameter changes: How the views have changed since the group was active; nil if it was in the view before.
    func part(in group: GroupID, of view: ClusterView, after changes: [ClusterView.Change]? = nil) -> GroupPart? {
        guard let entry = groups[group.name], entry.stage == .active else { return nil }
        // The groups that are on all members share the view's array.
        let members = view.members.allSatisfy(entry.isReplica) ? view.members : view.members.filter(entry.isReplica)
        guard let me = members.firstIndex(where: { $0.rank == view.rank }) else { return nil }
        let hosts = members.compactMap { entry.hosts[$0.incarnation] }
        let ring = entry.rings?.present
        let layout = GroupLayout(
            view: view.number,
            members: zip(members, hosts).map { member, host in
                .init(
                    peer: member.peer, row: host.place.row(in: view.number),
                    ring: ring.map { host.place.ring(at: $0) } ?? host.place.ring(in: view.number)
                )
            },
            me: me
        )
        // A call across shards may run on any member that hosts the actor.
        let isSharded = hosts[me].schema.methods.contains { $0.keys != nil }
        let releases = (isSharded ? view.members : members).compactMap { member in
            entry.hosts[member.incarnation].map { (member: member.name, schema: $0.schema) }
        }
        return GroupPart(
            groupNumber: entry.groupNumber, partition: entry.partition, layout: layout,
            copiesMessages: entry.rings?.isCopied ?? true,
            members: members,
            unavailableMethods: UnavailableMethods(releases),
            level: entry.level, isWhole: hosts[me].status == .whole,
            wholePlaces: Set(hosts.indices.filter { hosts[$0].status == .whole }),
            sources: entry.sources(among: members, for: hosts[me].schema.level),
            change: hosts.allSatisfy(\.schema.isViewAware)
                ? GroupView(view, members, former: entry.former, changes: changes) : nil,
            canary: entry.canary(among: members), builds: Set(hosts.map(\.build)),
            history: entry.history,
            term: entry.durable?.vote.term ?? 0, isViewAware: hosts.allSatisfy(\.schema.isViewAware),
            skipped: entry.durable?.skipped ?? [], schemas: releases.map(\.schema), recoveryTime: entry.recoveryTime
        )
    }

    /// True if this node hosts a group that has begun, and has no replica of it.
    func isSpare(in group: GroupID, of view: ClusterView) -> Bool {
        hasBegun(group) && groups[group.name]?.hosts[view.me.incarnation]?.status == .spare
    }

    /// Returns true if this node's replica was outvoted, and has not been refilled yet.
    func awaitsRefill(in group: GroupID, of view: ClusterView) -> Bool {
        groups[group.name]?.hosts[view.me.incarnation]?.isOutvoted == true
    }

    /// The replicas of a group, if this node hosts it and has none; nil if this node has one, or if that may
    /// change soon.
    func replicasElsewhere(of group: GroupID, in view: ClusterView) -> [ClusterView.Member]? {
        guard let entry = groups[group.name], entry.hosts[view.me.incarnation]?.status == .spare,
            entry.isSettled(in: view)
        else { return nil }
        return view.members.filter(entry.isReplica)
    }
}

/// A node's part in a group, from one view to the next.
package struct GroupPart: Sendable {
    /// The number that all members know the group by.
    let groupNumber: Int
    /// The poller partition that carries the group's messages.
    let partition: Int
    package let layout: GroupLayout
    /// True if this node copies each message before it is delivered, and checks the copy.
    let copiesMessages: Bool
    /// The replicas, in the order of the layout.
    let members: [ClusterView.Member]
    let unavailableMethods: UnavailableMethods
    /// The level that every replica supports: equal on all of them from the view's first update to its last.
    let level: Int
    /// False if this node has to be given the state.
    let isWhole: Bool
    /// The places of the replicas that have the state.
    var wholePlaces: Set<Int> = []
    /// The members that have the state.
    let sources: [ClusterView.Member]
    /// The change reported to the replicas that have the state when the view begins; nil if the group begins with this
    /// view, or if not all of them could handle it.
    var change: GroupView?
    /// The replica that runs each update before the others, nil if there is none.
    let canary: Canary?
    /// The builds that the replicas run.
    let builds: Set<UInt64>
    /// The group's history; nil if a durable group continues the history of its log.
    var history: HistoryID?
    /// The term of a durable group.
    var term: UInt64 = 0
    /// True if the actor of every replica is notified of views.
    var isViewAware = false
    /// The entries that a durable group passes over.
    var skipped: Set<LogEntryID> = []
    /// The schemas of the members on which the group's calls may run.
    var schemas: [ActorSchema] = []
    /// The time at which a durable group has begun within this view; nil if it has begun earlier, or with the view.
    var recoveryTime: Timestamp?

    /// Returns the place of the replica that runs a group's timers and effects; nil if no replica sends. The shards of an actor, whose
    /// names end in their index, take the senders in turn, so that the members share that work.
    func performer(of group: GroupID) -> Int? {
        let senders = Array(layout.senders)
        guard !senders.isEmpty, let index = group.name.split(separator: "/").dropFirst().last.flatMap({ UInt16($0) })
        else {
            return senders.first
        }
        return senders[Int(index) % senders.count]
    }

    /// True if the replicas run different builds of the actor.
    var mixesBuilds: Bool { builds.count > 1 }

    /// The place of a member among the replicas.
    func place(ofRank rank: Int) -> Int? { members.firstIndex { $0.rank == rank } }
}
