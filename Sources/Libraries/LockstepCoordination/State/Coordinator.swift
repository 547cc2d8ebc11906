import Distributed
@_spi(Services) import Lockstep
import LockstepCollections

/// The replicated state of everything that tasks of a cluster hold or wait for, by its key.
///
/// A withdrawal or a release of an unknown ticket does nothing. It may be sent twice, or after the grace of its owner has ended.
@Replicated
distributed actor Coordinator: ViewAware, ClientAware, ChecksBeforeChanging {
    enum Change: Codable, Sendable, Equatable {
        /// These requests are granted, with a fencing token.
        case admitted([Ticket], token: UInt64)
        /// These requests have failed: a party that they waited for has gone.
        case broken([Ticket])
        /// An office has another holder, or none.
        case leads(office: String, Leader?)
    }

    /// The time that each member keeps its holds when it is silent, by incarnation: see ``Coordination/Options/grace``.
    private var graces: [UInt64: Duration] = [:]
    /// The grace of a member that has declared none: the last that any member has declared.
    private var grace = Duration.zero
    /// A token is this base plus a version. Each history raises the base so that its first token is the time in
    /// microseconds, which exceeds the tokens of former histories.
    private var tokenBase: UInt64 = 0
    /// The history that has set ``tokenBase``.
    private var tokenHistory: HistoryID?
    /// The history in which the holds of earlier histories have ended. A history that begins empty, from a backup or after a loss
    /// does not know those holds.
    private var openHistory: HistoryID?
    /// The terms that the last member has declared; nil before the first member has.
    private var terms: ClientTerms?
    private var gates: [String: Gate] = [:]
    private var gatherings: [String: Gathering] = [:]
    private var assemblies: [String: Assembly] = [:]
    // Latches and queues outlive the tasks that use them, so only these can become large.
    private var latches = ReplicatedMap<String, Latch>()
    private var queues = ReplicatedMap<String, ItemQueue>()
    private var endings = Endings()
    /// The key of the queue of each paused item, in the order in which the items are due.
    private var dueItems = ReplicatedSortedMap<DueItem, String>()

    /// The most due items that one update requeues, because all other updates wait meanwhile.
    private static let resumedMax = 64

    // MARK: - Gates

    private var isOpen: Bool { openHistory == context.history }

    /// Admits the caller and returns its token, or queues it behind the waiting claims.
    distributed func enter(
        _ key: String, capacity: Int, weight: Int, label: String?, ticket: Ticket
    ) throws -> UInt64? {
        let claim = Gate.Claim(
            party: Party(ticket: ticket, owner: context.owner), weight: weight, label: label
        )
        let found = gates[key]?.capacity ?? capacity
        guard found == capacity else { throw LockstepError.differs(key, found, capacity) }
        gates[key, default: Gate(capacity: capacity)].add(claim)
        return admit(key, except: ticket) ? token : nil
    }

    /// The token for a grant made by the current update.
    private var token: UInt64 { tokenBase + context.version }

    private func raiseTokenBaseIfNeeded() {
        guard tokenBase == 0 || tokenHistory != context.history else { return }
        tokenBase = max(tokenBase, context.timeBase)
        tokenHistory = context.history
    }

    /// Returns the number of an item or a generation that the current update creates. Like a token, it grows across a restore.
    private func nextNumber() -> UInt64 {
        raiseTokenBaseIfNeeded()
        return token
    }

    /// Withdraws a ticket's claim, whether held or waiting.
    distributed func leave(_ key: String, ticket: Ticket) {
        guard gates[key]?.remove(ticket) == true else { return }
        _ = admit(key)
    }

    /// Admits the next requests and notifies them, except `asking`. Returns true if `asking` was admitted.
    private func admit(_ key: String, except asking: Ticket? = nil) -> Bool {
        raiseTokenBaseIfNeeded()
        let admitted = isOpen ? gates[key]?.admit(token: token).map(\.party) ?? [] : []
        let others = admitted.filter { $0.ticket != asking }
        tell(others, token: token)
        if key.hasPrefix(Election.prefix) { tellLeader(of: key) }
        if gates[key]?.isIdle == true { gates[key] = nil }
        return others.count < admitted.count
    }

    /// Returns the numbers of holders and waiters at a gate.
    @Query
    distributed func occupancy(at key: String) -> Occupancy {
        Occupancy(holders: gates[key]?.holds.count ?? 0, waiting: gates[key]?.waitingCount ?? 0)
    }

    /// Returns the number of parties that wait at a barrier.
    @Query
    distributed func arrivals(at key: String) -> Int { gatherings[key]?.arrived.count ?? 0 }

    /// Returns true if no party holds or waits for anything, and none has left an unused record behind.
    @Query
    distributed func isIdle() -> Bool {
        gates.isEmpty && gatherings.isEmpty && assemblies.isEmpty && queues.values.allSatisfy(\.isIdle)
            && latches.values.allSatisfy { $0.waiting.isEmpty && !$0.isUnused }
    }

    /// Returns the state of a request that had to wait.
    @Query
    distributed func state(of ticket: Ticket, at key: String) -> TicketState {
        let version = context.version
        if let state = gates[key]?.state(of: ticket) { return state }
        if let state = queues[key]?.state(of: ticket, at: version) { return state }
        if let state = assemblies[key]?.state(of: ticket, at: version) { return state }
        let parties = (gatherings[key]?.arrived ?? []) + (latches[key]?.waiting.map(\.party) ?? [])
        if parties.contains(where: { $0.ticket == ticket }) { return .waiting }
        switch endings.kind(of: ticket) {
        case .released(let generation): return .granted(token: generation)
        case .done: return .granted(token: version)
        case .entered, nil: return .gone
        }
    }

    /// Takes over a wait at a barrier, or for a result, that was interrupted. Returns `gone` if the request is to be sent again.
    ///
    /// - Parameter askedAt: A time before the request was first sent.
    distributed func reclaim(_ ticket: Ticket, at key: String, askedAt: Timestamp) throws -> TicketState {
        let party = Party(ticket: ticket, owner: context.owner)
        gatherings[key]?.reassign(party)
        assemblies[key]?.reassign(party)
        let found = state(of: ticket, at: key)
        guard found == .gone else { return found }
        // The other parties of a double barrier have gone on without this party.
        guard endings.kind(of: ticket) != .entered else { throw LockstepError.lost(key) }
        guard endings.isComplete(since: askedAt) else { throw LockstepError.missed(key) }
        return .gone
    }

    // MARK: - Offices

    private func tellLeader(of office: String) {
        // This runs after each change of the gate, including changes that keep the holder.
        let leader = holder(of: office)
        guard leader == nil || leader?.term.value == token else { return }
        publish(.leads(office: office, leader))
    }

    private func holder(of office: String) -> Leader? {
        gates[office]?.holds.first.map { Leader(name: $0.claim.label ?? "", term: FencingToken(value: $0.token)) }
    }

    @Query
    distributed func office(_ office: String) -> Office { Office(leader: holder(of: office), version: context.version) }

    // MARK: - Barriers

    /// Adds a party to a barrier. Returns the generation if it is the last party, otherwise nil.
    distributed func arrive(_ key: String, parties: Int, breaks: Bool, ticket: Ticket) throws -> UInt64? {
        let found = gatherings[key] ?? Gathering(parties: parties, breaks: breaks)
        guard found.parties == parties else { throw LockstepError.differs(key, found.parties, parties) }
        guard found.breaks == breaks else {
            throw LockstepError(
                .differs, "\"\(key)\" is in use with another `departure`. Use one setting for one name on all members.")
        }
        gatherings[key] = found
        gatherings[key]?.add(Party(ticket: ticket, owner: context.owner))
        guard let complete = gatherings[key], complete.isComplete else { return nil }
        gatherings[key] = nil
        let generation = nextNumber()
        endings.add(.released(generation: generation), for: complete.arrived, at: context.now)
        tell(complete.arrived.filter { $0.ticket != ticket }, token: generation)
        return generation
    }

    /// Withdraws a waiting party from a barrier.
    distributed func depart(_ key: String, ticket: Ticket) { departGathering(key) { $0.ticket == ticket } }

    private func departGathering(_ key: String, where isGone: (Party) -> Bool) {
        let left = gatherings[key]?.remove(where: isGone) ?? []
        if !left.isEmpty { publish(.broken(left.map(\.ticket)), to: left.clients) }
        if gatherings[key]?.arrived.isEmpty == true { gatherings[key] = nil }
    }

    private func tell(_ parties: [Party], token: UInt64? = nil) {
        guard !parties.isEmpty else { return }
        publish(.admitted(parties.map(\.ticket), token: token ?? context.version), to: parties.clients)
    }

    // MARK: - Double barriers

    /// Adds a party to a double barrier. Returns the generation if it is the last party, otherwise nil.
    distributed func begin(_ key: String, parties: Int, ticket: Ticket) throws -> UInt64? {
        let found = assemblies[key] ?? Assembly(parties: parties)
        guard found.parties == parties else { throw LockstepError.differs(key, found.parties, parties) }
        guard !found.isOpen else {
            throw LockstepError(
                .full,
                "The double barrier \"\(key)\" is full: \(parties) parties have entered. Try again when they have left."
            )
        }
        assemblies[key] = found
        let all = assemblies[key]?.enter(Party(ticket: ticket, owner: context.owner)) ?? []
        if !all.isEmpty { endings.add(.entered, for: all, at: context.now) }
        tell(all.filter { $0.ticket != ticket })
        return all.isEmpty ? nil : context.version
    }

    /// Marks a party of a double barrier as done. Returns nil if it must wait for others.
    distributed func end(_ key: String, began: Ticket, ticket: Ticket) -> UInt64? {
        // The caller was away while its round ended, and the next round may need it in order to begin.
        if assemblies[key]?.isOpen == false { return context.version }
        let party = Party(ticket: ticket, owner: context.owner)
        let all = assemblies[key]?.leave(began, as: party) ?? [party]
        tell(all.filter { $0.ticket != ticket })
        endIfEmpty(key)
        return all.isEmpty ? nil : context.version
    }

    /// Withdraws a party that stops waiting at a double barrier, or will not finish.
    distributed func quit(_ key: String, ticket: Ticket) { quitAssembly(key) { $0.ticket == ticket } }

    private func quitAssembly(_ key: String, where isGone: (Party) -> Bool) {
        tell(assemblies[key]?.remove(where: isGone) ?? [])
        endIfEmpty(key)
    }

    private func endIfEmpty(_ key: String) {
        if assemblies[key]?.isEmpty == true { assemblies[key] = nil }
    }

    // MARK: - Latches

    distributed func count(_ key: String, by count: Int) -> Int {
        latches[key, default: Latch()].count(by: count)
        open(key)
        return latches[key]?.counted ?? 0
    }

    /// Adds a waiter to a latch. Returns the version if the latch has reached `count`, otherwise nil.
    distributed func attend(_ key: String, count: Int, ticket: Ticket) -> UInt64? {
        latches[key, default: Latch()].wait(for: count, Party(ticket: ticket, owner: context.owner))
        return open(key, except: ticket)
    }

    /// Notifies the waiters whose goal is reached, except `asking`, for which the version is returned.
    @discardableResult
    private func open(_ key: String, except asking: Ticket? = nil) -> UInt64? {
        let passing = latches[key]?.open() ?? []
        tell(passing.filter { $0.ticket != asking })
        return passing.contains { $0.ticket == asking } ? context.version : nil
    }

    /// Withdraws a waiting party from a latch.
    distributed func unattend(_ key: String, ticket: Ticket) { leaveLatch(key) { $0.ticket == ticket } }

    private func leaveLatch(_ key: String, where isGone: (Party) -> Bool) {
        latches[key]?.remove(where: isGone)
        forgetLatchIfUnused(key)
    }

    distributed func forget(_ key: String) {
        latches[key]?.reset()
        forgetLatchIfUnused(key)
    }

    private func forgetLatchIfUnused(_ key: String) {
        if latches[key]?.isUnused == true { latches[key] = nil }
    }

    // MARK: - Queues

    /// Adds an item, and returns its number. With a ticket, the caller waits for the result.
    distributed func offer(
        _ bytes: [UInt8], to key: String, after delay: Duration, _ retries: RetryPolicy, awaitedBy ticket: Ticket?
    ) throws -> UInt64 {
        var item = ItemQueue.Item(number: nextNumber(), bytes: bytes, retries: retries)
        item.caller = ticket.map { Party(ticket: $0, owner: context.owner) }
        if delay > .zero {
            item.due = addDueItem(item.number, of: key, after: delay).time
            queues[key, default: ItemQueue()].pause(item)
        } else {
            queues[key, default: ItemQueue()].offer(item)
            _ = handOut(key)
        }
        return item.number
    }

    private func addDueItem(_ number: UInt64, of key: String, after delay: Duration) -> DueItem {
        let due = DueItem(time: (context.now + delay).nanoseconds, number: number)
        dueItems[due] = key
        if dueItems.first?.key == due { resetDueTimer() }
        return due
    }

    private func removeDueItem(_ due: DueItem) {
        let wasFirst = dueItems.first?.key == due
        dueItems[due] = nil
        if wasFirst { resetDueTimer() }
    }

    /// Requeues the first paused items that are due.
    distributed func resumeDueItems() {
        for _ in 0..<Self.resumedMax {
            guard let (due, key) = dueItems.first, due.time <= context.now.nanoseconds else { break }
            dueItems[due] = nil
            queues[key]?.resume(due.number)
            _ = handOut(key)
        }
        resetDueTimer()
    }

    /// Asks for an item. Returns its number, or nil if the caller must wait.
    distributed func take(from key: String, ticket: Ticket) -> UInt64? {
        queues[key, default: ItemQueue()].wait(Party(ticket: ticket, owner: context.owner))
        return handOut(key, except: ticket)
    }

    @Query
    distributed func item(of key: String, ticket: Ticket) -> ItemQueue.Item? { queues[key]?.item(of: ticket) }

    @Query
    distributed func itemCount(of key: String) -> Int { queues[key]?.items.count ?? 0 }

    @Query
    distributed func items(of key: String, _ state: WorkState, after number: UInt64, max: Int) -> [ItemQueue.Item] {
        queues[key]?.items(state, after: number, max: Swift.max(max, 0)) ?? []
    }

    distributed func finish(_ key: String, ticket: Ticket, with result: [UInt8]?) {
        tellOutcome(to: queues[key]?.finish(ticket, with: result), of: key)
        forgetQueueIfUnused(key)
    }

    private func tellOutcome(to caller: Party?, of key: String) {
        guard let caller else { return }
        tell([caller])
        setAsideOutcomes(of: key)
    }

    /// Moves the outcomes for former incarnations to ``endings``. Their nodes may come back for them, or never.
    private func setAsideOutcomes(of key: String) {
        // A member declares its grace before its first request, and the view without that member removes the entry.
        let declared = graces
        let outcomes = queues[key]?.takeOutcomes { party in
            guard case .member(let incarnation) = party.owner else { return false }
            return declared[incarnation] == nil
        }
        for outcome in outcomes ?? [] { endings.add(.done(outcome), for: [outcome.caller], at: context.now) }
    }

    /// Notes that a consumer has failed.
    distributed func fail(_ key: String, ticket: Ticket, because reason: String) {
        switch queues[key]?.fail(ticket, because: reason) {
        case .paused(let item, let pause):
            let due = addDueItem(item, of: key, after: pause)
            queues[key]?.setDue(due)
        case .dead(let caller): tellOutcome(to: caller, of: key)
        case nil: break
        }
    }

    /// Takes back a request for an item, or the item.
    distributed func handBack(of key: String, ticket: Ticket) {
        handBack(of: key, isFailure: false) { $0.ticket == ticket }
    }

    private func handBack(of key: String, isFailure: Bool, where isGone: (Party) -> Bool) {
        guard let (isFound, told) = queues[key]?.remove(isFailure: isFailure, where: isGone) else { return }
        tell(told)
        if isFailure { setAsideOutcomes(of: key) }
        if isFound { _ = handOut(key) }
        forgetQueueIfUnused(key)
    }

    @Query
    distributed func outcome(of key: String, ticket: Ticket) -> ItemQueue.Outcome? {
        if let outcome = queues[key]?.outcome(of: ticket) { return outcome }
        guard case .done(let outcome) = endings.kind(of: ticket) else { return nil }
        return outcome
    }

    /// Ends the wait for a result.
    distributed func forgetResult(of key: String, ticket: Ticket) {
        queues[key]?.forgetCallers { $0.ticket == ticket }
        forgetQueueIfUnused(key)
    }

    /// Lets a dead item be tried again. Returns false if there is no such item.
    distributed func retry(_ item: UInt64, of key: String) -> Bool {
        guard queues[key]?.isDead(item) == true else { return false }
        queues[key]?.revive(item)
        _ = handOut(key)
        return true
    }

    distributed func discard(_ item: UInt64, of key: String) -> Bool {
        defer { forgetQueueIfUnused(key) }
        tellOutcome(to: queues[key]?.endWait(forRemoved: item), of: key)
        if let time = queues[key]?.paused[item]?.due { removeDueItem(DueItem(time: time, number: item)) }
        return queues[key]?.discard(item) ?? false
    }

    private func forgetQueueIfUnused(_ key: String) {
        if let queue = queues[key], queue.isIdle, queue.dead.isEmpty { queues[key] = nil }
    }

    /// Notifies the consumers that get an item, except `asking`, whose item is returned.
    private func handOut(_ key: String, except asking: Ticket? = nil) -> UInt64? {
        let handed = queues[key]?.handOut() ?? []
        for one in handed where one.party.ticket != asking {
            tell([one.party], token: one.item.number)
        }
        forgetQueueIfUnused(key)
        return handed.first { $0.party.ticket == asking }?.item.number
    }

    // MARK: - Death

    /// Records the grace of the calling member, which declares it before its first request. Returns true if the gates are open.
    ///
    /// - Parameter opening: An incarnation that has seen the end of the holds of earlier clusters. The call may be sent by a later
    ///   incarnation in a later cluster, and then opens nothing.
    distributed func declare(grace: Duration, sessionLimit: Duration?, opening: UInt64?) -> Bool {
        graces[context.caller.incarnation] = grace
        self.grace = grace
        terms = ClientTerms(sessionLimit: sessionLimit)
        guard !isOpen, opening == context.caller.incarnation else { return isOpen }
        openHistory = context.history
        for key in gates.keys.sorted() { _ = admit(key) }
        return true
    }

    /// Returns the terms for clients; nil until a member has declared them.
    @Query
    distributed func clientTerms() -> ClientTerms? { terms }

    func viewChanged(_ view: GroupView) {
        defer { for member in view.gone { graces[member.incarnation] = nil } }
        // A member that left or died has stopped. A silent member may not know yet that it is excluded.
        takeBack(from: (view.change.left + view.change.failed).map { .member($0.incarnation) })
        let silent = view.change.silent.map(\.incarnation)
        guard !silent.isEmpty else { return }
        timer(after: silent.map { graces[$0] ?? grace }.reduce(.zero, max)).release(silent)
    }

    /// A client knows when its session may have ended: see ``Group/timeSinceLeaseExpired``.
    func sessionEnded(_ session: SessionKey) { takeBack(from: [.client(session)]) }

    /// Removes all holds and waiting requests of members that fell silent.
    distributed func release(_ members: [UInt64]) {
        takeBack(from: members.map { .member($0) }, keepsCallers: true)
    }

    /// - Parameter keepsCallers: True if the owners may come back for the results of the items that they have added.
    private func takeBack(from owners: [Owner], keepsCallers: Bool = false) {
        let isGone: (Party) -> Bool = { owners.contains($0.owner) }
        for key in gates.keys.sorted() where gates[key]?.remove(where: isGone) == true { _ = admit(key) }
        for key in gatherings.keys.sorted() { departGathering(key, where: isGone) }
        for key in assemblies.keys.sorted() { quitAssembly(key, where: isGone) }
        for (key, latch) in latches where latch.waiting.contains(where: { isGone($0.party) }) {
            leaveLatch(key, where: isGone)
        }
        for key in queues.keys.sorted() {
            if !keepsCallers { queues[key]?.forgetCallers(where: isGone) }
            handBack(of: key, isFailure: true, where: isGone)
        }
    }
}

/// The conditions under which a client may hold locks.
@Wire
struct ClientTerms: Codable, Sendable {
    /// The longest session that a new cluster would wait out; nil if there is no limit.
    let sessionLimit: Duration?
}

// The macro does not see the timer in an extension. So the limit of timers refuses no update of a queue, which only replaces one timer.
extension Coordinator {
    /// Sets the timer for the first of ``dueItems``.
    private func resetDueTimer() {
        cancelTimer("due")
        if let first = dueItems.first?.key {
            timer("due", after: Timestamp(nanoseconds: first.time) - context.now).resumeDueItems()
        }
    }
}

extension Coordinator: LockReporting {
    /// The most gates that a report looks at, because updates wait meanwhile.
    private static let reportedGatesMax = 10_000

    /// Describes some gates for the monitoring port, first those that have waiters.
    func locks(among members: [ClusterView.Member]) -> [NodeStatus.Lock] {
        func list(awaited: Bool) -> [NodeStatus.Lock] {
            gates.prefix(Self.reportedGatesMax).lazy.filter { ($0.value.waitingCount > 0) == awaited }.prefix(
                NodeStatus.Lock.countMax
            )
            .sorted { $0.key < $1.key }.map { $0.value.status(as: $0.key, among: members) }
        }
        return Array((list(awaited: true) + list(awaited: false)).prefix(NodeStatus.Lock.countMax))
    }
}
