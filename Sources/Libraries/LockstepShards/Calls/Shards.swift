/// The shards of an actor, as its members and clients call them. The actor's `Sharded` handle wraps this with its methods.
public struct Shards<Replica: ReplicatedActor>: Sendable {
    /// The name under which the actor is hosted.
    public let id: GroupID
    let groups: ShardGroups<Replica>
    private let router: ShardRouter
    var consistency = Consistency.leased
    /// The time limit of a call, in nanoseconds.
    var timeout: Int64

    init(_ id: GroupID, _ groups: ShardGroups<Replica>, timeout: Duration, injectedBug: ShardBug? = nil) {
        self.id = id
        self.groups = groups
        self.timeout = timeout.nanoseconds
        router = ShardRouter(groups, injectedBug: injectedBug)
    }

    /// The number of shards. During a resize it is the new number.
    public var count: Int {
        get async throws { try await groups.withControl(within: timeout) { try await $0.summary().count } }
    }

    /// Returns the handle of one shard, for its status, its snapshots and its published changes.
    ///
    /// - Throws: `groupNotHosted` if there is no such shard.
    public func shard(_ index: Int) async throws -> Replica.Handle {
        let count = try await groups.withControl(within: timeout) { try await $0.map.groupCount() }
        guard index == 0 || (0..<count).contains(index) else {
            throw LockstepError(.groupNotHosted, "\"\(id)\" has no shard \(index). Ask for one below \(count).")
        }
        return Replica.Handle(try await groups.group(index))
    }

    /// Returns the index of the shard that has a key. During a resize the key may have moved on already.
    public func index(of key: some ShardKey) async throws -> Int {
        try await groups.withControl(within: timeout) { try await $0.summary().layout[key.slot] }
    }

    /// The shard of each slot, as runs of consecutive slots in ascending order. During a resize some slots may have moved on already.
    public var layout: [(slots: Range<Int>, shard: Int)] {
        get async throws { try await summary.layout.runs }
    }

    /// The number of shards that have a group. It includes the shards that a resize has emptied.
    public var groupCount: Int {
        get async throws { try await summary.groupCount }
    }

    /// The state of the map, with this handle's consistency.
    private var summary: ShardMap.Summary {
        get async throws {
            try await groups.withControl(within: timeout) {
                try await ShardControl($0.map.reading(consistency), groups).summary()
            }
        }
    }

    /// Returns when the shards have begun, and this process can call each of them.
    package func openAll() async throws { try await groups.open(first: groupCount) }

    /// Returns the shards with another consistency for their queries. The default is `leased`.
    public func reading(_ consistency: Consistency) -> Shards {
        var shards = self
        shards.consistency = consistency
        return shards
    }

    /// Returns the shards with another time limit for their calls.
    public func within(_ timeout: Duration) -> Shards {
        var shards = self
        shards.timeout = min(max(timeout, .zero).nanoseconds, .max - 1)
        return shards
    }

    // MARK: - Administration

    /// Changes the number of shards while calls go on, and returns when all slots have moved.
    ///
    /// As few slots move as possible. The resize goes on if this task or its process ends; call the method again to wait for it. The
    /// shards that a smaller number leaves empty keep their groups, and serve a later growth.
    ///
    /// - Parameters:
    ///   - count: The new number, from 1 to 1,024.
    ///   - progress: Receives the number of slots that have yet to move, from time to time.
    /// - Throws: `groupSuspended` if a shard does not answer, `notExecuted` during a resize to another number, `encodingFailed`
    ///   if an entry cannot be encoded or a member lacks the memory to move it, or the errors of ``verify()``.
    public func resize(to count: Int, progress: @Sendable (_ movingSlots: Int) -> Void = { _ in }) async throws {
        try await groups.withControl(within: timeout) { try await $0.resize(to: count, progress: progress) }
    }

    /// Checks that each slot has exactly one owner, and that no message between two shards was lost. Calls go on meanwhile.
    ///
    /// - Returns: The state of each shard, by index.
    /// - Throws: `shardsInconsistent`, or `groupSuspended` if a shard does not answer.
    @discardableResult
    public func verify() async throws -> [ShardStatus] {
        try await groups.withControl(within: timeout) { try await $0.verify() }
    }

    /// Lets shards go on that have stopped with `shardsInconsistent`. It does nothing to shards that agree.
    ///
    /// A slot that two shards have keeps the entries of one of them, and a slot that no shard has begins empty. An update of several
    /// keys that was under way may have changed only some of them.
    ///
    /// - Returns: The number of slots that no shard had, or that several had.
    @discardableResult
    public func repairAcceptingLoss() async throws -> Int {
        try await groups.withControl(within: timeout) { try await $0.repair() }
    }

    // MARK: - For the code that `@Replicated` generates

    /// Runs an update in the shard of its keys, and returns its result.
    ///
    /// - Throws: The method's error, or a `LockstepError`.
    public nonisolated(nonsending) func update<Result: Codable & Sendable>(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Result {
        if let interceptor = CallInterception.current {
            return try await intercept(keys, EncodedCall(method, arguments), by: interceptor)
        }
        return try await router.begin(keys, method, by: coarseDeadline(after: timeout), isAwaited: true, arguments)
            .value()
    }

    /// Runs an update that has no result.
    public nonisolated(nonsending) func update(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws {
        if let interceptor = CallInterception.current {
            return try await interceptWithoutResult(keys, EncodedCall(method, arguments), by: interceptor)
        }
        try await router.begin(keys, method, by: coarseDeadline(after: timeout), isAwaited: true, arguments).value(
            as: Void.self)
    }

    /// Sends an update, and returns as soon as it has its place among this process's calls for its keys.
    @inlinable
    public nonisolated(nonsending) func begin<Result: Sendable>(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Call<Result> {
        Call(routed: try await submit(keys, method, arguments))
    }

    @usableFromInline
    nonisolated(nonsending) func submit(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> PendingReply {
        try CallInterception.checkAbsence()
        // A task that only begins calls never suspends, and would keep its thread from other tasks.
        if CallerTurn.isOver(lookingOneIn: 32) { await Task.yield() }
        return try await router.begin(keys, method, by: coarseDeadline(after: timeout), arguments)
    }

    /// Runs a query in the shard of its keys. If these are in several shards, the query gets copies of the other entries. Only after
    /// repeated conflicts with updates does it run like an update.
    public nonisolated(nonsending) func query<Result: Codable & Sendable>(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Result {
        if let interceptor = CallInterception.current {
            return try await intercept(keys, EncodedCall(method, arguments), by: interceptor)
        }
        return try await query(keys, method, arguments) { try await $0.query(method, arguments) }
    }

    /// Runs a query that has no result but may throw.
    public nonisolated(nonsending) func query(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws {
        if let interceptor = CallInterception.current {
            return try await interceptWithoutResult(keys, EncodedCall(method, arguments), by: interceptor)
        }
        try await query(keys, method, arguments) { try await $0.query(method, arguments) as Void }
    }

    /// Runs a query of the shard that has some keys, and returns its encoded answer.
    nonisolated(nonsending) func ask(_ call: EncodedCall, about keys: NamedKeys, mode: QueryMode?) async throws
        -> [UInt8]
    {
        guard let mode else { return try await query(keys, call.method) { $0.add(encodedBytes: call.arguments) } }
        return try await query(keys, call.method, { $0.add(encodedBytes: call.arguments) }, mode: mode) {
            try WireReader.value(in: await $0.query(call, mode))
        }
    }

    private nonisolated(nonsending) func query<Result: Sendable>(
        _ keys: NamedKeys, _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void, mode: QueryMode? = nil,
        ask: nonisolated(nonsending) (Group<Replica>) async throws -> Result
    ) async throws -> Result {
        try keys.check()
        let slot = keys.firstSlot
        let deadline = now().deadline(after: timeout)
        var shard = try await router.owner(of: slot, by: deadline)
        // After a few redirections the slot is probably moving.
        let attempts = 4
        for _ in 0..<attempts {
            do {
                return try await groups.withGroup(shard, by: deadline) { group in
                    let group = limited(group, by: deadline)
                    guard mode == nil, let reply = try await group.reply(toQuery: method, arguments) else {
                        return try await ask(group)
                    }
                    return try await reply.portableValue(in: groups.referenceScope)
                }
            } catch let redirection as Redirection {
                guard case .moved(let owner) = redirection, (0..<ShardMap.shardsMax).contains(owner) else { break }
                router.note(slot, movedTo: owner)
                shard = owner
            }
        }
        let call = try EncodedCall(method, arguments)
        // Replicas that lag by different amounts show no common moment.
        let current = consistency == .local ? reading(.leased) : self
        let optimistic = OptimisticRead(call: call, keys: keys.sorted, router: router, deadline: deadline) {
            shard, step in
            try await groups.withGroup(shard, by: deadline) {
                try await current.limited($0, by: deadline).ask(.readStep, step)
            }
        }
        if ShardMethod(number: method) == nil, let outcome = try await optimistic.run() {
            return try ReplyOutcome(outcome, in: groups.referenceScope).value()
        }
        let read = try ShardMethod.read.call(OrderedQuery(call: call, keys: optimistic.keys))
        do {
            return try await router.submit(read, keys, by: deadline, isAwaited: true).value()
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            try Task.checkCancellation()
            throw LockstepError(
                .notExecuted, "The query was not answered, and changes nothing: ask again. Cause: \(error.message)")
        }
    }

    private func limited(_ group: Group<Replica>, by deadline: Int64) -> Group<Replica> {
        Replica.Handle(group).reading(consistency).group.ending(by: deadline)
    }

    /// Runs an update without keys in every shard, and returns the results by index. The shards run it independently of each other.
    ///
    /// - Throws: The error of the first shard that has one. The other shards may have run the update.
    public nonisolated(nonsending) func updateAll<Result: Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [Result] {
        try CallInterception.checkAbsence()
        var list = CallList()
        list.append(try EncodedCall(method, arguments))
        let deadline = now().deadline(after: timeout)
        return try await Self.concurrently(Array(0..<groupCount)) { [groups, list] in
            try await groups.run(list, at: $0, by: deadline)[0].portable(in: groups.referenceScope).value()
        }
    }

    /// Runs a query without keys over all slots, and returns one result for each shard.
    ///
    /// Each entry is seen exactly once. During a resize a shard may therefore give several results, each for some of its slots.
    public nonisolated(nonsending) func queryAll<Result: Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [Result] {
        try await queryAll(EncodedCall(method, arguments), in: Slot.all)
    }

    /// Runs a query without keys over some slots.
    nonisolated(nonsending) func queryAll<Result: Sendable>(_ call: EncodedCall, in slots: Range<Int>) async throws
        -> [Result]
    {
        try CallInterception.checkAbsence()
        let start = now()
        let deadline = now().deadline(after: timeout)
        let summary = try await groups.withControl(within: timeout) { try await $0.summary() }
        var wanted = summary.layout.slotsByShard.mapValues { $0.intersection(RangeSet(slots)) }.filter {
            !$0.value.isEmpty
        }
        var results = [Result]()
        while true {
            let questions = wanted.sorted { $0.key < $1.key }
            let answers: [SlotQuery.Answer] = try await Self.concurrently(questions) { shard, slots in
                try await groups.withGroup(shard, by: deadline) {
                    try await limited($0, by: deadline).ask(.ask, SlotQuery(call: call, slots: Array(slots.ranges)))
                }
            }
            wanted = [:]
            for ((shard, slots), answer) in zip(questions, answers) {
                if let outcome = answer.outcome {
                    results.append(try ReplyOutcome(outcome, in: groups.referenceScope).value())
                }
                let missing = slots.subtracting(RangeSet(answer.covered))
                for (owner, owned) in answer.pointers?.slotsByShard ?? [shard: missing] {
                    let next = owned.intersection(missing)
                    if !next.isEmpty { wanted[owner, default: RangeSet()].formUnion(next) }
                }
            }
            if wanted.isEmpty { return results }
            guard now() < deadline else {
                throw LockstepError(
                    .notExecuted, "Some slots of \"\(id)\" were moving until the query's deadline. Ask again.")
            }
            try await pause(since: start)
        }
    }

    private func intercept<Result: Codable & Sendable>(
        _ keys: NamedKeys, _ call: EncodedCall, by interceptor: any CallInterceptor
    ) async throws -> Result {
        try await intercepted(keys, call).result(from: interceptor) { call in
            try await query(keys, call.method) { $0.add(encodedBytes: call.arguments) }
        }
    }

    private func interceptWithoutResult(_ keys: NamedKeys, _ call: EncodedCall, by interceptor: any CallInterceptor)
        async throws
    {
        try await intercepted(keys, call).run(by: interceptor) { call in
            try await query(keys, call.method) { $0.add(encodedBytes: call.arguments) }
        }
    }

    private func intercepted(_ keys: NamedKeys, _ call: EncodedCall) throws -> InterceptedCall {
        try keys.check()
        var intercepted = InterceptedCall(
            of: id, Replica.cachedSchema, type: Replica.self, call, in: groups.referenceScope)
        intercepted.keys = keys.inOrder
        intercepted.receiver = {
            id.shard(try await router.owner(of: keys.firstSlot, by: now().deadline(after: timeout)))
        }
        return intercepted
    }

    /// Returns the results of `body` for all inputs, in their order. It throws only when all have ended.
    static func concurrently<Input: Sendable, Output: Sendable>(
        _ inputs: [Input], _ body: @escaping @Sendable (Input) async throws -> Output
    ) async throws -> [Output] {
        try await withTaskGroup(of: (Int, Swift.Result<Output, any Error>).self) { tasks in
            for (place, input) in inputs.enumerated() {
                tasks.addTask {
                    do { return (place, .success(try await body(input))) } catch { return (place, .failure(error)) }
                }
            }
            return await tasks.reduce(into: []) { $0.append($1) }
        }.sorted { $0.0 < $1.0 }.map { try $0.1.get() }
    }
}

/// The typed way to call a sharded actor: the type `Sharded` that `@Replicated` adds to an actor by key.
public protocol ShardedHandle<Replica>: Sendable {
    /// The actor whose shards this calls.
    associatedtype Replica: ReplicatedActor
    /// The interface through which an update of another group leaves keyed updates for later.
    associatedtype Deferred: DeferredKeyedCalls

    /// The shards that are called.
    var shards: Shards<Replica> { get }

    /// Makes a handle for some shards.
    init(_ shards: Shards<Replica>)

    /// Returns the part of a replica that knows its slots.
    @_documentation(visibility: internal)
    static var shardOf: (isolated Replica) -> Shard { get }

    /// Passes each keyed map of a replica to some work.
    @_documentation(visibility: internal)
    static var visitMaps: (isolated Replica, inout KeyedMapVisit) -> Void { get }

    /// Runs a handler of a replica, and rolls it back if it fails.
    @_documentation(visibility: internal)
    static var runHandler: (isolated Replica, () -> Void) throws -> Void { get }

    /// The keyed maps of the actor, with their migrations.
    @_documentation(visibility: internal)
    static var keyedMaps: KeyedMapList { get }
}

extension ShardedHandle {
    /// Returns a handle whose queries are answered with the given consistency.
    public func reading(_ consistency: Consistency) -> Self { Self(shards.reading(consistency)) }

    /// Returns a handle whose calls have the time limit `timeout`, in place of the node's or the client's `callTimeout`.
    public func within(_ timeout: Duration) -> Self { Self(shards.within(timeout)) }
}
