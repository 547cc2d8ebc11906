/// The state of one shard, as a check of all shards has found it.
package struct ShardStatus: Sendable, Codable, Hashable {
    /// The shard's index. Its group has the name of the actor's group, a slash, and this number.
    package let index: Int
    /// The number of slots that the shard owns.
    package let slots: Int
    /// The number of entries in all keyed maps of the shard.
    package let entries: Int
    /// The number of slots whose calls wait, for an update of several shards or for a move.
    package let heldSlots: Int
}

/// The operations on all shards of an actor that need no knowledge of its type.
package struct ShardControl: Sendable {
    /// The most shards that an error names, so that its message stays readable.
    private static let namedShardsMax = 16
    /// The time for which a resize waits for the check of one slot. Encoding and decoding a gigabyte can take minutes.
    private static let slotCheckTimeout = Duration.seconds(600)

    let map: ShardMap.Handle
    private let links: any ShardLinks

    init(_ map: ShardMap.Handle, _ links: any ShardLinks) {
        self.map = map
        self.links = links
    }

    package init(_ client: Client, _ family: GroupID) async throws {
        let map = try await client.group(ShardMap.self, family)
        self.map = map
        links = ShardGroups<DynamicActor>(map: map) { shard in
            var builder = SchemaBuilder(DynamicActor.self)
            Shard.describe(KeyedMapList(), to: &builder)
            let common = builder.schema
            let schema = ActorSchema(type: try await map.shardType(), methods: common.methods, types: common.types)
            return try await client.open(
                family.shard(shard), schema, through: .key(family.shard(shard).name), renews: false)
        }
    }

    private var timeout: Duration {
        map.group.timeout == .max ? map.group.usualTimeout : .nanoseconds(map.group.timeout)
    }

    /// Runs a query, also if the member that a client has asked dies.
    private func ask<Value>(_ query: () async throws -> Value) async throws -> Value {
        try await outlivingMembers(until: timeout.deadline, query)
    }

    /// Returns the map's state as soon as the shards have begun, and are known to agree.
    func summary() async throws -> ShardMap.Summary {
        let deadline = timeout.deadline
        let start = now()
        while true {
            let summary = try await ask { try await map.summary() }
            if let reason = summary.halt { throw LockstepError.inconsistent(map.group.id, reason) }
            if summary.isChecked { return summary }
            guard now() < deadline else {
                throw LockstepError(
                    .groupNotActive,
                    "The shards of \"\(map.group.id)\" have not begun, or have not all answered since a restore. Start all members."
                )
            }
            try await pause(since: start)
        }
    }

    private func check(_ survey: ShardMap.Progress) throws {
        if let reason = survey.halt { throw LockstepError.inconsistent(map.group.id, reason) }
        for report in survey.reports { if let damage = report.damage { throw error(for: damage, in: report.shard) } }
    }

    private func error(for damage: ShardReport.Damage, in shard: Int) -> LockstepError {
        let group = map.group.id.shard(shard)
        return switch damage {
        case .undecodable(let name):
            LockstepError(
                .shardsInconsistent,
                "\"\(group)\" keeps entries of \"\(name)\" that it could not decode. Check that the entries decode all that they encode."
            )
        case .leftBehind(let count):
            LockstepError(
                .shardsInconsistent,
                """
                "\(group)" has \(count) entries of other shards, which it could not encode or which have more than 512 MiB. Calls find \
                them again when a resize gives their slots back. So stop writing their keys, and try the former number of shards.
                """)
        case .conflicting(let name):
            LockstepError(
                .shardsInconsistent,
                """
                Keys of "\(name)" were written while their entries had stayed behind in "\(group)". Calls now find the earlier \
                entries, so repeat those writes.
                """)
        }
    }

    /// See ``Shards/verify()``.
    package func verify() async throws -> [ShardStatus] {
        let survey = try await survey()
        try check(survey)
        return survey.reports.map {
            ShardStatus(
                index: $0.shard, slots: RangeSet($0.slots).slotCount, entries: $0.entries, heldSlots: $0.heldSlots)
        }
    }

    /// Returns a complete survey that has begun after this call.
    private func survey(consequence: String = "Nothing was changed") async throws -> ShardMap.Progress {
        let deadline = timeout.deadline
        let start = now()
        while try await ask({ try await map.groupCount() }) == 0, now() < deadline { try await pause(since: start) }
        let earlier = try await ask { try await map.reports().number }
        var progress: ShardMap.Progress
        repeat {
            try await pause(since: start)
            progress = try await ask { try await map.reports() }
            if progress.number == earlier || progress.isOutdated {
                try await map.beginSurvey(replacing: earlier)
            } else if progress.reports.count == progress.shardCount {
                return progress
            }
        } while now() < deadline
        let silent = Set(0..<progress.shardCount).subtracting(progress.reports.map(\.shard)).sorted()
        throw LockstepError(
            .groupSuspended,
            """
            The shards \(silent.prefix(Self.namedShardsMax).map(String.init).joined(separator: ", ")) of "\(map.group.id)" did not answer within \
            \(timeout). \(consequence). They are suspended, or wait for a shard that is. `lockstep status` shows why.
            """)
    }

    /// See ``Shards/resize(to:progress:)``.
    package func resize(
        to count: Int, byOperator: Bool = true, progress: @Sendable (_ movingSlots: Int) -> Void = { _ in }
    ) async throws {
        guard (1...ShardMap.shardsMax).contains(count) else { throw LockstepError.badShardCount(count) }
        // Entries that were left behind in another shard do not prevent a resize, which may be the way back to them.
        for report in try await survey().reports {
            if let damage = report.damage, case .undecodable = damage {
                throw error(for: damage, in: report.shard)
            }
        }
        let before = try await summary()
        if before.movingSlots == 0, let obstacle = try await firstObstacle(from: before.layout, toShards: count) {
            throw LockstepError(
                .encodingFailed, "The resize of \"\(map.group.id)\" was refused, and has changed nothing. \(obstacle)")
        }
        try await moveSlots(toShards: count, byOperator: byOperator, progress: progress)
    }

    /// Returns the first entry that a resize would have to move, and that cannot travel; nil if there is no such entry.
    private func firstObstacle(from layout: SlotLayout, toShards count: Int) async throws -> MoveCheck.Obstacle? {
        let moves = layout.moves(toShards: count)
        guard !moves.isEmpty else { return nil }
        // The checks take memory themselves, so the members are asked first.
        let spareBytes = try await MemberMemory(map).leastSpareBytes(within: timeout)
        let attempt = randomNumber()
        var largestBySource: [Int: MoveCheck.MemoryNeed] = [:]
        for move in moves {
            for var unchecked in move.slots {
                while !unchecked.isEmpty {
                    let request = MoveCheck.Request(attempt: attempt, slots: unchecked, spareBytes: spareBytes)
                    let check = try await check(request, at: move.from)
                    if let obstacle = check.obstacle { return obstacle }
                    if let entry = check.largest { largestBySource.merge([move.from: entry], uniquingKeysWith: max) }
                    unchecked = check.unchecked
                }
            }
        }
        // All sources move at once.
        let needed = largestBySource.values.reduce(0) { $0 + $1.memoryBytes }
        guard needed > spareBytes, let largest = largestBySource.values.max() else { return nil }
        let refusal = MoveMemory.refusal(needing: needed, spareBytes: spareBytes)
        return MoveCheck.Obstacle(map: largest.map, key: largest.key, reason: refusal.message)
    }

    /// Asks a shard until it has checked at least one slot.
    ///
    /// A user's decoder that traps ends the member that checks its entry. So no second member decodes the same slots.
    private func check(_ request: MoveCheck.Request, at shard: Int) async throws -> MoveCheck {
        let start = now()
        var request = request
        while now() - start < Self.slotCheckTimeout.nanoseconds {
            let check = try await ask {
                defer { request.checkers = request.checkers ?? [] }
                return try await links.checkMove(request, at: shard, within: timeout)
            }
            guard check.isDeclined != true else {
                throw LockstepError(
                    .noAnswer,
                    """
                    A member of "\(map.group.id.shard(shard))" has gone while it checked the entries from slot \(request.slots.lowerBound) on. \
                    Nothing was changed. If that member has crashed in a decoder, fix the decoder. Then run the resize again.
                    """)
            }
            guard check.unchecked == request.slots else { return check }
            request.checkers = check.checker.map { [$0] }
            try await pause(since: start)
        }
        throw LockstepError(
            .timedOut,
            "\"\(map.group.id.shard(shard))\" has not checked slot \(request.slots.lowerBound) within \(Self.slotCheckTimeout). Split its values."
        )
    }

    /// Orders the moves of a resize, and waits for their end.
    func moveSlots(toShards count: Int, byOperator: Bool = true, progress: @Sendable (_ movingSlots: Int) -> Void)
        async throws
    {
        try await map.resize(to: count, among: map.group.members.count, byOperator: byOperator)
        let start = now()
        var surveyedAt = start
        while true {
            let summary = try await map.group.outlivingInterruptions { try await self.summary() }
            guard summary.movingSlots > 0, summary.count == count else { break }
            progress(summary.movingSlots)
            try await pause(since: start)
            // One order may take long, so a survey tells whether the shards are still there.
            guard now() - surveyedAt > timeout.nanoseconds else { continue }
            _ = try await survey(consequence: "The resize goes on when they do")
            surveyedAt = now()
        }
        try check(await survey(consequence: "The slots have moved"))
        let after = try await summary()
        let isSuperseded = after.count != count || after.movingSlots > 0
        guard !isSuperseded, !after.layout.moves(toShards: count).isEmpty else { return }
        // The error below matters more than a failure to find its cause.
        let obstacle = try? await firstObstacle(from: after.layout, toShards: count)
        let cause = obstacle?.description ?? "An entry could not move at that time."
        throw LockstepError(
            .encodingFailed,
            """
            The resize of "\(map.group.id)" has stopped before all slots had moved. Calls still find every key. \(cause) Run the \
            resize again to move the remaining slots.
            """)
    }

    /// See ``Shards/repairAcceptingLoss()``.
    package func repair() async throws -> Int {
        guard try await survey().halt != nil else { return 0 }
        return try await map.repair()
    }
}

/// Returns the time between two polls: a quarter of the time since the first poll, so that an answer is at most that much late.
///
/// The lower bound keeps the first polls from spinning. The upper bound keeps a long wait from ending late.
func pollPause(since start: Int64) -> Duration {
    let shortest = Duration.microseconds(20)
    let longest = Duration.milliseconds(50)
    let quarter = Duration.nanoseconds((now() - start) / 4)
    return min(max(quarter, shortest), longest)
}

/// Waits between two polls.
func pause(since start: Int64) async throws { try await sleep(for: pollPause(since: start)) }

/// Repeats a query of the runtime whose member has died. Unlike a user's query, it cannot have been the cause.
func outlivingMembers<Value>(until deadline: Int64, _ query: () async throws -> Value) async throws -> Value {
    let start = now()
    while true {
        do {
            return try await query()
        } catch let error as LockstepError where error.code == .noAnswer && now() < deadline {
            try await pause(since: start)
        }
    }
}
