@_spi(Services) import Lockstep
import Synchronization

/// The means to reach the shards of an actor, without its type. A generic router would be several times slower.
protocol ShardLinks: Sendable {
    /// The scope in which results are decoded.
    var referenceScope: ReferenceScope { get }

    /// Returns the shard of each slot, as the map knows it.
    func layout(by deadline: Int64) async throws -> SlotLayout

    /// Returns when a shard can be called. On a member the result is the shard's channel, which stays valid. In a client it is nil,
    /// because sessions end.
    @discardableResult
    nonisolated(nonsending) func open(_ shard: Int) async throws -> CallChannel?

    nonisolated(nonsending) func run(_ calls: CallList, at shard: Int, by deadline: Int64) async throws
        -> [ReplyOutcome]

    nonisolated(nonsending) func outcomes(of tickets: [Int64], at shard: Int) async throws -> [TicketOutcome]

    /// Returns when a shard has answered an ordered read, and so can run updates.
    func probe(_ shard: Int, by deadline: Int64) async throws

    func checkMove(_ request: MoveCheck.Request, at shard: Int, within timeout: Duration) async throws -> MoveCheck
}

/// The groups of a sharded actor in this process. A member hosts each shard at its first use, and a client opens a session with it.
final class ShardGroups<Replica: ReplicatedActor>: ShardLinks {
    typealias Open = @Sendable (_ shard: Int) async throws -> Group<Replica>

    private enum Entry {
        case opening(Task<Group<Replica>, any Error>)
        /// `isUsed` is false if the group has had no call since the last ``ShardGroups/closeUnused()``.
        case open(Group<Replica>, isUsed: Bool)
    }

    let referenceScope: ReferenceScope
    private let openShard: Open
    private let map: ShardMap.Handle
    private let entries = Mutex<[Int: Entry]>([:])
    private let hasMetDeletion = Atomic(false)

    init(map: ShardMap.Handle, _ open: @escaping Open) {
        referenceScope = map.group.referenceScope
        self.map = map
        openShard = open
    }

    /// The name under which the actor is hosted.
    var name: GroupID { map.group.id }

    /// True once this member has left its cluster for good.
    var hasLeft: Bool { map.group.hasLeft }

    /// True once a call has found the map or a shard deleted.
    var isDeleted: Bool { hasMetDeletion.load(ordering: .relaxed) }

    /// Notes an error that says that a group was deleted, and returns that error.
    private func noting(_ error: any Error) -> any Error {
        if (error as? LockstepError)?.code == .groupDeleted { hasMetDeletion.store(true, ordering: .relaxed) }
        return error
    }

    /// Runs `body` with a shard's group. If a client's session has ended, and so nothing has run, it runs `body` again in a new session.
    ///
    /// - Parameter deadline: The time until which the call waits for the group to open.
    nonisolated(nonsending) func withGroup<Value>(
        _ shard: Int, by deadline: Int64? = nil, _ body: nonisolated(nonsending) (Group<Replica>) async throws -> Value
    ) async throws -> Value {
        do {
            return try await body(group(shard, by: deadline))
        } catch let error as LockstepError where error.code == .sessionExpired {
            entries.withLock { $0[shard] = nil }
            return try await body(group(shard, by: deadline))
        } catch {
            throw noting(error)
        }
    }

    /// Runs `body` with the map, whose calls have the time limit `timeout`.
    nonisolated(nonsending) func withControl<Value>(
        within timeout: Int64, _ body: nonisolated(nonsending) (ShardControl) async throws -> Value
    ) async throws -> Value {
        var group = map.group
        group.timeout = timeout
        do { return try await body(ShardControl(ShardMap.Handle(group), self)) } catch { throw noting(error) }
    }

    nonisolated(nonsending) func group(_ shard: Int, by deadline: Int64? = nil) async throws -> Group<Replica> {
        let entry = entries.withLock { entries in
            let entry = entries[shard] ?? .opening(Task.detached { try await self.openEntry(shard) })
            entries[shard] = if case .open(let group, _) = entry { .open(group, isUsed: true) } else { entry }
            return entry
        }
        switch entry {
        case .open(let group, _): return group
        case .opening(let task):
            guard let deadline else { return try await task.value }
            if let group = try await within(.nanoseconds(max(0, deadline - now())), { try await task.value }) {
                return group
            }
            throw LockstepError(
                .notExecuted,
                "The call was not sent, because shard \(shard) of \"\(map.group.id)\" was not reached before its deadline. Try again."
            )
        }
    }

    private func openEntry(_ shard: Int) async throws -> Group<Replica> {
        do {
            let group = try await openShard(shard)
            entries.withLock { $0[shard] = .open(group, isUsed: true) }
            return group
        } catch {
            entries.withLock { $0[shard] = nil }
            throw noting(error)
        }
    }

    /// Opens the first `count` shards, all at once. A shard that has lost its state fails only its own calls.
    func open(first count: Int) async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for shard in 0..<count {
                tasks.addTask {
                    do { try await self.open(shard) } catch let error as LockstepError where error.code == .stateLost {}
                }
            }
            try await tasks.waitForAll()
        }
    }

    /// Releases the groups that were not used since the last call. That ends a client's sessions, each of which costs updates.
    func closeUnused() {
        entries.withLock { entries in
            for case (let shard, .open(let group, let isUsed)) in entries.sorted(by: { $0.key < $1.key }) {
                entries[shard] = isUsed ? .open(group, isUsed: false) : nil
            }
        }
    }

    func checkMove(_ request: MoveCheck.Request, at shard: Int, within timeout: Duration) async throws -> MoveCheck {
        try await withGroup(shard) { group in
            var group = group
            group.timeout = timeout.nanoseconds
            return try await group.ask(.checkMove, request)
        }
    }

    // MARK: - For the router

    func probe(_ shard: Int, by deadline: Int64) async throws {
        do {
            let _: [TicketOutcome] = try await outlivingMembers(until: deadline) {
                try await withGroup(shard, by: deadline) { try await $0.ending(by: deadline).ask(.outcomes, [Int64]()) }
            }
        } catch let error as LockstepError where error.code == .noAnswer || error.code == .outcomeUnknown {
            throw LockstepError(
                .notExecuted,
                "The call was not sent, because shard \(shard) has one of its keys and does not answer. `lockstep status` shows why.",
                cause: error)
        }
    }

    func layout(by deadline: Int64) async throws -> SlotLayout {
        do {
            return try await withControl(within: max(0, deadline - now())) { try await $0.summary().layout }
        } catch let error as LockstepError where error.code == .noAnswer {
            throw LockstepError(
                .notExecuted,
                "The call was not sent, because no member has said in time which shard has its key. Try again.",
                cause: error)
        }
    }

    @discardableResult
    nonisolated(nonsending) func open(_ shard: Int) async throws -> CallChannel? {
        try await group(shard).memberChannel
    }

    nonisolated(nonsending) func run(_ calls: CallList, at shard: Int, by deadline: Int64) async throws
        -> [ReplyOutcome]
    {
        try await withGroup(shard, by: deadline) { try await $0.ending(by: deadline).run(calls) }
    }

    nonisolated(nonsending) func outcomes(of tickets: [Int64], at shard: Int) async throws -> [TicketOutcome] {
        try await withGroup(shard) { group in
            // Any replica that has an outcome has the right one.
            try await Replica.Handle(group).reading(.local).group.ask(.outcomes, tickets)
        }
    }
}

extension Group {
    /// Returns the group with the time limit that is left until a deadline.
    func ending(by deadline: Int64) -> Group {
        var group = self
        group.timeout = max(0, deadline - now())
        return group
    }

    /// Runs a query of the shard itself.
    nonisolated(nonsending) func ask<Answer: Decodable>(_ method: ShardMethod, _ argument: some Encodable) async throws
        -> Answer
    {
        let call = try method.call(argument)
        return try WireReader.value(in: await query(call.method) { $0.add(encodedBytes: call.arguments) } as [UInt8])
    }
}
