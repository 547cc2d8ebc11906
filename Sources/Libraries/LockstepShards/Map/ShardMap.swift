@_spi(Services) import Lockstep

/// The owners of all slots of a sharded actor. Its group has the name of the family, and a replica on every member.
///
/// The map orders moves, and hears of each when it is complete. Calls do not pass through it, and an outdated copy only costs hops.
@Lockstep.Replicated  // In this module, the macro for actors by key hides the plain macro.
distributed actor ShardMap: ClientAware, ChecksBeforeChanging, NoteReporting {
    /// The most shards of one actor. Each shard is a group with rings of its own, and still has 16 slots.
    static let shardsMax = 1024
    /// The age at which a survey may be replaced. An older survey may wait for a shard that was deleted.
    private static let surveyTimeout = Duration.seconds(2)

    /// The state that callers need.
    struct Summary: Codable, Sendable {
        /// The number of shards that have slots, or will have them when a resize is complete.
        var count = 0
        /// The number of groups, which includes the shards that a resize has emptied.
        var groupCount = 0
        var layout = SlotLayout(shards: 1)
        /// The number of slots that a resize has yet to move.
        var movingSlots = 0
        /// False from a restore until a survey has found that the shards agree.
        var isChecked = false
        /// The reason why the shards have stopped.
        var halt: String?
        /// Unused if the program names the number of shards.
        var plan = ShardPlan()
    }

    private struct Survey: Codable, Sendable {
        var number = 0
        var began = Timestamp(nanoseconds: 0)
        var epoch = 0
        var history: HistoryID?
        var shardCount = 0
        /// The slots that the shards may report in any state, because they were moving at some time.
        var moving: [Range<Int>] = []
        /// The orders that were unfinished when the survey began.
        var orders: [Int] = []
        var reports = ReplicatedSortedMap<Int, ShardReport>()
    }

    private var state = Summary()
    private var epoch = 0
    private var epochStart = Timestamp(nanoseconds: 0)
    /// The latest epoch that a shard has named. It is above `epoch` if the map comes from an older backup.
    private var latestEpoch = 0
    /// The number of messages to each shard in this epoch.
    private var sent: [Int] = []
    private var orders: [MoveOrder] = []
    /// The number of the last order.
    private var ordersEver = 0
    private var survey = Survey()
    /// The history of this group in which the shards were last known to agree.
    private var checkedHistory: HistoryID?
    /// Nil until a release of the actor is `ClientAware`.
    private var clients: ClientRoster?
    @Local private var typeName: String
    @Local private var isClientAware: Bool

    init(of actor: any ReplicatedActor.Type, actorSystem: LockstepSystem) {
        self.actorSystem = actorSystem
        typeName = actor.schema.type
        isClientAware = actor is any ClientAware.Type
    }

    /// Returns the name of the sharded actor's type, which a client needs for a session with a shard.
    @Query distributed func shardType() -> String { typeName }

    /// Assigns the slots, unless that was done before.
    distributed func begin(shards count: Int) throws {
        guard epoch == 0 else { return }
        state.count = count
        state.groupCount = count
        state.layout = SlotLayout(shards: count)
        try beginEpoch()
    }

    @Query
    distributed func summary() -> Summary {
        var summary = state
        summary.movingSlots = orders.reduce(0) { $0 + RangeSet($1.slots).slotCount }
        summary.isChecked = epoch > 0 && checkedHistory == context.history
        return summary
    }

    @Query distributed func groupCount() -> Int { state.groupCount }

    private func beginEpoch() throws {
        epochStart = context.now
        epoch += 1
        sent = []
        orders = []
        state.halt = nil
        checkedHistory = context.history
        try beginNewShards()
    }

    private func beginNewShards() throws {
        for shard in sent.count..<state.groupCount {
            sent.append(0)
            try send(.begin(state.layout, time: epochStart), to: shard)
            if let clients { try send(.formerClients(clients.ended), to: shard) }
        }
    }

    private func send(_ content: ShardMessage.Content, to shard: Int) throws {
        sent[shard] += 1
        let message = ShardMessage(from: ShardMessage.map, epoch: epoch, sequence: sent[shard], content: content)
        try actorSystem.leave(ShardMethod.receive.call(message), toRuntimeOf: id.group.shard(shard))
    }

    // MARK: - Clients

    /// Returns true if a client must enroll before it calls the shards.
    @Query distributed func listsClients() -> Bool { isClientAware || clients != nil }

    /// Lets the shards refuse unlisted clients from now on. This is an update of its own, so that a release which adds `ClientAware`
    /// replays the earlier log unchanged.
    distributed func beginListingClients() throws {
        guard clients == nil else { return }
        let roster = ClientRoster()
        clients = roster
        for shard in sent.indices { try send(.formerClients(roster.ended), to: shard) }
    }

    /// Returns the calling client's identity in the shards, which ends with its session here.
    distributed func enroll() throws -> SessionKey? {
        guard let session = context.client else { return nil }
        try beginListingClients()
        return clients?.enroll(session)
    }

    func sessionEnded(_ session: SessionKey) {
        guard let client = clients?.remove(session) else { return }
        // The message consists of numbers, which can always be encoded, and the outbox never refuses the runtime.
        for shard in sent.indices { try? send(.clientEnded(client), to: shard) }
    }

    // MARK: - Resizing

    /// Returns the bytes by which the asked member is below its memory limit.
    @Query distributed func spareMemoryBytes() -> Int { actorSystem.spareMemoryBytes }

    /// Begins to move slots until `count` shards have equal shares.
    distributed func resize(to count: Int, among members: Int, byOperator: Bool) throws {
        if let reason = state.halt { throw LockstepError.inconsistent(id.group, reason) }
        guard epoch > 0, (1...Self.shardsMax).contains(count) else { throw LockstepError.badShardCount(count) }
        guard byOperator || !state.plan.isOperatorsChoice else { return }
        // A slot's next move is ordered only after its last move is complete.
        guard orders.isEmpty else {
            guard count != state.count else { return }
            throw LockstepError(
                .notExecuted, "\"\(id)\" is being resized to \(state.count) shards. Wait until that is complete.")
        }
        state.plan.isOperatorsChoice = byOperator
        state.plan.refusal = nil
        state.groupCount = max(count, state.groupCount)
        state.count = count
        try beginNewShards()
        let moves = state.layout.moves(toShards: count)
        let pause = Self.pauseMicroseconds(sources: Set(moves.map(\.from)).count, members: members)
        for (from, to, slots) in moves {
            ordersEver += 1
            let order = MoveOrder(number: ordersEver, from: from, to: to, slots: slots, pause: pause)
            orders.append(order)
            survey.moving += slots
            try send(.move(order), to: from)
        }
    }

    /// Records that the number of shards suits some members.
    distributed func notePlanned(for hosts: ShardPlan.Hosts) {
        state.plan.hosts = hosts
        state.plan.refusal = nil
    }

    /// Records why the number of shards cannot follow the members; nil if it need not do that any more.
    distributed func noteRefusal(because reason: String?) { state.plan.refusal = reason }

    func notes() -> [StatusNote] {
        var notes: [StatusNote] = []
        if let reason = state.plan.refusal {
            notes.append(
                StatusNote(
                    "the number of shards cannot follow the members: \(reason)",
                    advice: "Remove that reason. Lockstep tries the resize again within ten minutes."))
        }
        if state.groupCount > state.count, orders.isEmpty {
            notes.append(
                StatusNote(
                    "a resize has emptied the shards from number \(state.count) on, which stay for a later growth"))
        }
        return notes
    }

    /// Returns the time that each source of a resize waits between two parts.
    ///
    /// All sources move at once, and each part runs on the replicas of its shards. The pause leaves each member about
    /// 2 milliseconds between two parts. It has an upper bound, so that a resize of many shards still ends soon.
    private static func pauseMicroseconds(sources: Int, members: Int) -> Int {
        let gap = 2000
        let usualReplicas = 3
        let pauseMax = 32_000
        return min(gap * usualReplicas * sources / max(members, usualReplicas), pauseMax)
    }

    /// Ends an order whose slots have all moved.
    distributed func noteMoved(_ number: Int, inEpoch epoch: Int) { endOrder(number, keeping: [], inEpoch: epoch) }

    /// Ends an order whose source keeps some of the slots, because it has met an entry that cannot move.
    distributed func noteStopped(_ number: Int, keeping kept: [Range<Int>], inEpoch epoch: Int) {
        endOrder(number, keeping: kept, inEpoch: epoch)
    }

    private func endOrder(_ number: Int, keeping kept: [Range<Int>], inEpoch epoch: Int) {
        guard epoch == self.epoch, let place = orders.firstIndex(where: { $0.number == number }) else { return }
        let order = orders.remove(at: place)
        for slots in RangeSet(order.slots).subtracting(RangeSet(kept)).ranges {
            state.layout.assign(slots, to: order.to)
        }
    }

    // MARK: - Verifying

    /// Asks all shards for a report, unless a survey is under way.
    ///
    /// - Parameter stale: The number of a survey that is given up if it is older than ``surveyTimeout``.
    distributed func beginSurvey(replacing stale: Int?) throws {
        let isStale = stale == survey.number && survey.began + Self.surveyTimeout < context.now
        let isComplete = survey.reports.count >= survey.shardCount
        guard epoch > 0, isComplete || isOutdated || isStale else { return }
        survey = Survey(
            number: survey.number + 1, began: context.now, epoch: epoch, history: context.history,
            shardCount: state.groupCount, moving: orders.flatMap(\.slots), orders: orders.map(\.number))
        for shard in 0..<state.groupCount { try send(.survey(survey.number), to: shard) }
    }

    /// True if the last survey will not be completed, or says nothing about the present shards.
    private var isOutdated: Bool { survey.epoch != epoch || survey.history != context.history }

    /// Takes a shard's answer to a survey, and stops all shards if the answer contradicts the map.
    distributed func note(_ report: ShardReport) throws {
        guard report.survey == survey.number, !isOutdated else { return }
        survey.reports[report.shard] = report
        let claimed = RangeSet(report.slots)
        let assigned = state.layout.slots(of: report.shard)
        let disputed = claimed.symmetricDifference(assigned).subtracting(RangeSet(survey.moving))
        if let slot = disputed.ranges.first?.lowerBound {
            let verb = claimed.contains(slot) ? "has" : "lacks"
            try halt(
                because: "shard \(report.shard) \(verb) slot \(slot), which belongs to shard \(state.layout[slot])",
                inEpoch: epoch)
        }
        // The shard had received the orders before the survey, and has reported their ends before this.
        let hasLostOrder = orders.contains {
            $0.from == report.shard && survey.orders.contains($0.number) && !report.orders.contains($0.number)
        }
        if hasLostOrder {
            try halt(because: "shard \(report.shard) has finished a move that the map still waits for", inEpoch: epoch)
        }
        if survey.reports.count == survey.shardCount, state.halt == nil { checkedHistory = context.history }
    }

    /// Returns the reports on the last survey so far.
    @Query
    distributed func reports() -> Progress {
        Progress(
            number: survey.number, isOutdated: isOutdated, shardCount: survey.shardCount,
            reports: Array(survey.reports.values), halt: state.halt)
    }

    /// The state of a survey.
    struct Progress: Codable, Sendable {
        let number: Int
        let isOutdated: Bool
        let shardCount: Int
        let reports: [ShardReport]
        let halt: String?
    }

    /// Stops all shards.
    distributed func halt(because reason: String, inEpoch epoch: Int) throws {
        latestEpoch = max(latestEpoch, epoch)
        guard epoch >= self.epoch, state.halt == nil else { return }
        state.halt = reason
        for shard in sent.indices { try send(.halt(reason: reason), to: shard) }
    }

    /// Gives each slot to one shard that has it, by the last survey, and lets the shards go on. Returns the number of slots that no
    /// shard had, or that several had.
    distributed func repair() throws -> Int {
        guard state.halt != nil, !isOutdated, survey.reports.count == survey.shardCount else { return 0 }
        let former = state.layout
        var claims = [Int](repeating: 0, count: Slot.count)
        for report in survey.reports.values {
            for slot in report.slots.joined() {
                // Of several shards that have a slot, the former owner keeps the slot, or else the first of them.
                if claims[slot] == 0 || former[slot] == report.shard {
                    state.layout.assign(slot..<slot + 1, to: report.shard)
                }
                claims[slot] += 1
            }
        }
        epoch = max(epoch, latestEpoch)
        try beginEpoch()
        return claims.count { $0 != 1 }
    }
}

extension LockstepError {
    static func badShardCount(_ count: Int) -> LockstepError {
        LockstepError(.invalidConfiguration, "An actor has 1 to \(ShardMap.shardsMax) shards, not \(count).")
    }
}
