/// The shards of an actor, as its members and clients call them. The actor's `Sharded` handle wraps this with its methods.
public struct Shards<Replica: ReplicatedActor>: Sendable {
    /// The name under which the actor is hosted.
    public let id: GroupID
    private let binding: Binding
    var consistency = Consistency.leased
    /// The time limit of a call, in nanoseconds; nil for the `callTimeout` of the node or the client.
    private var timeLimit: Int64?
    /// The time as of which queries are answered; nil for the present.
    private var pastTime: Timestamp?

    private enum Binding {
        case connected(ShardRoute<Replica>)
        /// The handle was decoded, or made from a name.
        case named(LateBinding<ShardRoute<Replica>>)
    }

    init(_ route: ShardRoute<Replica>) {
        id = route.groups.name
        binding = .connected(route)
    }

    /// Names shards that the node or the client of an actor system finds at the first call.
    package init(named name: GroupID, in system: LockstepSystem?) {
        id = name
        binding = .named(
            LateBinding(name, in: system) { directory throws(LockstepError) in
                let found = try directory.route(ofHandle: name, of: Replica.self, hasShards: true)
                guard let route = found as? ShardRoute<Replica> else {
                    throw LockstepError(
                        .schemaMismatch,
                        "\"\(name)\" does not have the shards of \(Replica.self). Check the handle's name and type.")
                }
                return route
            })
    }

    private var route: ShardRoute<Replica> {
        get throws(LockstepError) {
            switch binding {
            case .connected(let route): route
            case .named(let binding): try binding.connection
            }
        }
    }

    var groups: ShardGroups<Replica> { get throws(LockstepError) { try route.groups } }

    private var router: ShardRouter { get throws(LockstepError) { try route.router } }

    /// The time limit of a call, in nanoseconds.
    var timeout: Int64 {
        get throws(LockstepError) {
            if let timeLimit { return timeLimit }
            return try route.usualTimeout
        }
    }

    /// The scope in which results are decoded.
    package var referenceScope: ReferenceScope {
        switch binding {
        case .connected(let route): route.groups.referenceScope
        case .named(let binding): binding.referenceScope
        }
    }

    /// True once this member has left its cluster for good, and while the handle cannot call.
    var hasLeft: Bool {
        // The next call throws the error.
        (try? groups.hasLeft) ?? true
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
        shards.timeLimit = min(max(timeout, .zero).nanoseconds, .max - 1)
        return shards
    }

    /// Returns the shards with keyed queries that are answered as of a time.
    func at(time: Timestamp) -> Shards {
        var shards = self
        shards.pastTime = time
        return shards
    }

    /// Throws if this handle shows the past.
    func checkPresent() throws(LockstepError) {
        if let pastTime { throw PastPoint.time(pastTime).refusal(in: id) }
    }

    /// Returns the outcome of an update by key that has thrown `outcomeUnknown`, whichever member or client has made it.
    ///
    /// The outcome is `unknown` if the shard may have passed the call on, as in a resize or for an update of keys in several shards. A
    /// client must ask within five seconds, because it then closes an idle session with the shard.
    ///
    /// - Throws: `invalid` for the call of a group, or a `LockstepError` if the shard cannot be asked. It is safe to ask again.
    public func outcome(of call: CallID) async throws -> CallID.Outcome {
        try checkPresent()
        guard let route = call.route, (0..<(try await groupCount)).contains(route.shard) else {
            throw LockstepError(
                .invalid, "The call \(call) was no call of \"\(id)\". Ask the handle that has made the call.")
        }
        let deadline = now().deadline(after: try timeout)
        return try await groups.withGroup(route.shard, by: deadline) { group in
            let group = group.ending(by: deadline)
            if case .ticket = call.origin { return try await group.ask(.outcomeOfCall, call) }
            let ofMessage = try await group.outcome(of: CallID(call.origin))
            return ofMessage == .executed ? try await group.ask(.outcomeOfCall, call) : ofMessage
        }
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
    /// - Throws: `shardsInconsistent`, or `groupSuspended` if a shard does not answer.
    public func verify() async throws { _ = try await verifiedStatuses() }

    /// Makes the checks of ``verify()``, and returns the state of each shard, by index.
    package func verifiedStatuses() async throws -> [ShardStatus] {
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
        try checkPresent()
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
        try checkPresent()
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
        try checkPresent()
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
        let deadline = now().deadline(after: try timeout)
        if let pastTime { return try await query(slot: slot, at: pastTime, by: deadline, ask: ask) }
        let router = try router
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
                    return try await reply.portableValue(in: referenceScope)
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
            return try ReplyOutcome(outcome, in: referenceScope).value()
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

    /// Asks the shard that had a slot at a time. The pointers that the shards had then lead to that shard.
    private nonisolated(nonsending) func query<Result: Sendable>(
        slot: Int, at time: Timestamp, by deadline: Int64,
        ask: nonisolated(nonsending) (Group<Replica>) async throws -> Result
    ) async throws -> Result {
        var shard = try await router.owner(of: slot, by: deadline)
        var asked: Set<Int> = []
        var lackOfHistory: LockstepError?
        while asked.insert(shard).inserted {
            do {
                return try await groups.withGroup(shard, by: deadline) {
                    try await ask($0.ending(by: deadline).at(.time(time)))
                }
            } catch let redirection as Redirection {
                // A shard that a later resize has added had no pointers yet. The first shard always had them.
                shard =
                    if case .moved(let owner) = redirection, (0..<ShardMap.shardsMax).contains(owner) { owner } else {
                        0
                    }
            } catch let error as LockstepError where error.code == .historyUnavailable {
                // Another shard may have had the slot then.
                lackOfHistory = error
                shard = 0
            }
        }
        if let lackOfHistory { throw lackOfHistory }
        throw LockstepError(
            .historyUnavailable,
            "At the time \(time), no shard of \"\(id)\" had all keys of the query: they were in several shards, on their way between shards, or not hosted yet. Ask for one key, or for a slightly later time."
        )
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
        let deadline = now().deadline(after: try timeout)
        return try await Self.concurrently(Array(0..<groupCount)) { [list] in
            try await groups.run(list, at: $0, by: deadline)[0].portable(in: referenceScope).value()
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
        let deadline = now().deadline(after: try timeout)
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
                    results.append(try ReplyOutcome(outcome, in: referenceScope).value())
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
        if pastTime != nil, let interceptor = CallInterception.current { throw interceptor.refusal }
        try keys.check()
        var intercepted = InterceptedCall(
            of: id, Replica.cachedSchema, type: Replica.self, call, in: referenceScope)
        intercepted.hasTimeLimit = timeLimit != nil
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

/// All actors by key of one name, such as `carts`: the type `Sharded` that ``Replicated(key:level:)`` adds to the actor.
///
/// Its subscript returns the handle of one key. Like that handle, it can be an argument, a result or a constant of an actor.
public protocol ShardedHandle<Replica>: ActorNaming {
    /// The actor whose shards this calls.
    associatedtype Replica: ReplicatedActor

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
    /// Names actors by key, which need not be hosted yet, for the calls that updates leave.
    ///
    /// ```swift
    /// private let accounts = Account.Sharded(named: "accounts")
    ///
    /// distributed func refund(_ amount: Int, to payer: String) { call(accounts[payer]).deposit(amount) }
    /// ```
    ///
    /// Such a handle belongs to no node or client, so a task that awaits its methods gets `notMember`.
    public init(named name: GroupID) { self.init(Shards(named: name, in: nil)) }

    /// Decodes a handle, which belongs to the node or the client that decodes it.
    public init(from decoder: any Decoder) throws {
        self.init(Shards(named: try decoder.decodeName(), in: decoder.actorSystem))
    }

    /// The type of the actors.
    @_documentation(visibility: internal)
    public static var namedType: Any.Type { Replica.self }

    /// The name under which the actors are hosted, as it is stored.
    @_documentation(visibility: internal)
    public var actorName: any ActorName { ActorID(shards.id) }

    /// Returns a handle whose queries are answered with the given consistency.
    public func reading(_ consistency: Consistency) -> Self { Self(shards.reading(consistency)) }

    /// Returns a handle whose calls have the time limit `timeout`, in place of the node's or the client's `callTimeout`.
    public func within(_ timeout: Duration) -> Self { Self(shards.within(timeout)) }
}
