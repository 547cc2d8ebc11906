import LockstepFabric
import LockstepProtocol
import Synchronization

/// The channel through which any task calls a group that this node hosts.
package final class CallChannel: Sendable {
    package let group: GroupID
    /// Nil for raw groups.
    package let actorType: Any.Type?
    package let queue: SendQueue
    package let forwarding: ForwardingSession
    package let schema: ActorSchema
    package let referenceMethods = ReferenceMethods()
    private let methods: [UInt32: ActorSchema.Method]
    private let timeoutNanoseconds: Int64
    package let loggedArguments: LoggedArguments
    let valueLimit: ValueLimit
    /// Longer calls are encoded in memory of their own.
    private static let scratchSize = 1024
    /// The group's index on this node, in the table of its poller.
    package let groupIndex: Int
    private let partition: Int
    let placement: ReplicaPlacement
    private let ringSize: Int
    package let options: GroupOptions
    package let registry: GroupRegistry
    /// The clock that stamps this node's updates.
    package let clock: ClusterClock
    /// Answers the queries of the past; nil unless the group is durable.
    package let past = Mutex<PastReplicas?>(nil)
    private let isSuperseded = Atomic<Bool>(false)
    private let successor = Mutex<CallChannel?>(nil)

    init(
        group: GroupID, groupIndex: Int, partition: Int, ringSize: Int, options: GroupOptions, schema: ActorSchema,
        actorType: Any.Type?, placement: ReplicaPlacement, isClientAware: Bool, registry: GroupRegistry
    ) {
        self.group = group
        self.groupIndex = groupIndex
        self.partition = partition
        self.ringSize = ringSize
        self.options = options
        self.schema = schema
        self.actorType = actorType
        self.placement = placement
        self.registry = registry
        clock = registry.pollers.clock
        valueLimit = registry.parts.limit
        timeoutNanoseconds = registry.callTimeout.nanoseconds
        loggedArguments = options.durability == .inMemory ? LoggedArguments() : LoggedArguments(schema)
        methods = schema.methodsByNumber
        let poller = registry.pollers.place(group, groupIndex: groupIndex, on: partition)
        queue = registry.makeQueue(
            group, groupIndex: groupIndex, on: poller, ringSize: ringSize, options: options)
        forwarding = ForwardingSession(
            queue, of: actorType.map { _ in schema.type }, options, keepsSession: isClientAware, in: registry)
    }

    /// The replicas of the present view, in rank order; before the group is active, all members of the view.
    var members: [ClusterView.Member] {
        let replicas = queue.replicas
        return replicas.isEmpty ? registry.view.members : replicas
    }

    /// True until the node has rejoined.
    var isCurrent: Bool { !isSuperseded.load(ordering: .acquiring) }

    /// The group's channel for the node's present incarnation.
    package var current: CallChannel { isCurrent ? self : successor.withLock { $0 } ?? self }

    /// True if the group was deleted.
    package var isDeleted: Bool { current.queue.state.withLock { $0.failure?.code == .groupDeleted } }

    /// Redirects all later calls to `channel`.
    package func supersede(by channel: CallChannel) {
        successor.withLock { $0 = channel }
        isSuperseded.store(true, ordering: .releasing)
    }

    /// Refuses the updates that are not in ``GroupOptions/allowedAtMemoryLimit``; nil accepts them again.
    func refuseGrowth(because refusal: GrowthRefusal?) {
        let allowed = Set(
            schema.methods.filter { options.allowedAtMemoryLimit.contains($0.baseName) }.flatMap(\.numbers))
        // A shard's own methods run the timers of its keys, which have a limit for each key and often free memory.
        let ofShard = schema.methods.filter { $0.name.hasPrefix("lockstep.") }.map(\.number)
        queue.changeAdmission { admission in
            admission.growth = refusal.map { ($0.error, $0.allowsRemovals ? allowed : []) }
            admission.methodsOfTimers = admission.growth.map {
                $0.allowed.union($0.refusal.isDiskNearlyFull ? [] : ofShard)
            }
        }
    }

    /// The actor's type name, for messages.
    package var typeName: String { schema.type }

    /// The calls of this node to single members.
    var memberCalls: MemberCalls { registry.calls }

    /// The time limit of a call.
    var timeout: Duration { registry.callTimeout }

    /// The deadline of a call that begins now.
    var deadline: Int64 { coarseDeadline(after: timeoutNanoseconds) }

    /// Returns the deadline of a client's call. A client sends a short call again when this node gives up. A long call would begin with
    /// its first part again, so it gets all the time that the client has.
    package func deadline(forClientWith timeout: Int64, bytes: Int) -> Int64 {
        min(bytes > ControlLimit.payloadBytesMax ? .max : deadline, now().deadline(after: timeout))
    }

    /// Returns the deadline of a call that begins now. `timeout` is in nanoseconds; `Int64.max` means the node's limit.
    func deadline(within timeout: Int64) -> Int64 {
        timeout == .max ? deadline : now().deadline(after: timeout)
    }

    /// The method with a number, nil if the actor has none.
    package func method(_ number: UInt32) -> ActorSchema.Method? { methods[number] }

    /// Encodes an update, and sends it if the ring has room for it now.
    ///
    /// - Parameter isAwaited: True if the task waits for the outcome next.
    func trySend(
        _ method: UInt32, isAwaited: Bool, within timeout: Int64 = .max,
        _ arguments: (inout CallArguments) throws -> Void
    ) throws -> SendAttempt {
        guard isCurrent else {
            return try current.trySend(method, isAwaited: isAwaited, within: timeout, arguments)
        }
        try Task.checkCancellation()
        return try withUnsafeTemporaryAllocation(byteCount: Self.scratchSize, alignment: 8) { scratch in
            var call = CallArguments(lent: scratch)
            try encode(method, arguments, into: &call)
            if loggedArguments.isNeeded { try checkBeforeLogging(call) }
            let deadline = deadline(within: timeout)
            let caller: SendQueue.Caller =
                isAwaited ? .awaiting(deadline: deadline) : .pipelining(deadline: deadline)
            if !forwarding.isInUse, !queue.throttle.isClosed {
                do {
                    if let reply = try queue.trySend(call, for: caller) { return .sent(reply) }
                } catch let error as LockstepError where isForwarded(after: error) {}
            }
            return .unsent { [call = call.kept] in try await self.send(call, for: caller) }
        }
    }

    /// Puts a call by key into this node's ring, and returns its reply. Returns nil if the call needs parts, or if the group is
    /// throttled. The call waits for room for at most `roomWait`.
    ///
    /// - Throws: The reason why the update was not sent. The interceptor then sees nothing.
    package nonisolated(nonsending) func begin(
        _ method: UInt32, in generation: UInt16, by deadline: Int64, interceptor: any ReplyInterceptor, isAwaited: Bool,
        roomWait: Duration, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> PendingReply? {
        let queue = current.queue
        var caller: SendQueue.Caller = isAwaited ? .awaiting(deadline: deadline) : .pipelining(deadline: deadline)
        caller.interceptor = interceptor
        var unsent: CallArguments?
        let reply = try withUnsafeTemporaryAllocation(byteCount: Self.scratchSize, alignment: 8) {
            scratch -> PendingReply? in
            var call = CallArguments(lent: scratch)
            call.begin(CallHeader(method: method, generation: generation, stamp: clock.nanoseconds))
            try call.addAll(arguments, within: valueLimit)
            if loggedArguments.isNeeded { try checkBeforeLogging(call) }
            guard call.byteCount <= queue.payloadMax, !queue.throttle.isClosed else { return nil }
            if let reply = try queue.trySend(call, for: caller) { return reply }
            unsent = call.kept
            return nil
        }
        guard let unsent else { return reply }
        return try await queue.send(unsent, for: caller, withRoomBy: min(deadline, roomWait.deadline))
    }

    /// Sends an update as soon as that is possible, through this node's ring or through another member.
    private nonisolated(nonsending) func send(_ call: CallArguments, for caller: SendQueue.Caller) async throws
        -> PendingReply
    {
        try await queue.throttle.pass(by: caller.deadline, in: group)
        while true {
            if forwarding.isInUse {
                if let failure = queue.state.withLock({ $0.failure ?? $0.unavailableMethods.admission.leaving }) {
                    throw failure
                }
                if let reply = try await forwarding.send(call, by: caller.deadline) { return reply }
            }
            do {
                return try await queue.send(call, for: caller)
            } catch let error as LockstepError where isForwarded(after: error) {}
        }
    }

    private func isForwarded(after error: LockstepError) -> Bool { error.code == .notReplica && forwarding.isInUse }

    /// Throws if an update of a durable group has arguments that this build cannot decode.
    func checkBeforeLogging(_ call: CallArguments) throws {
        try call.withBytes { bytes in
            guard loggedArguments.isNeeded, let header = CallHeader(bytes) else { return }
            try header.forEachCall(in: bytes) { try loggedArguments.check($1, of: $0) }
        }
    }

    /// Encodes a query and hands it to the poller.
    func ask(
        _ method: UInt32, _ consistency: Consistency, within timeout: Int64 = .max,
        _ arguments: (inout CallArguments) throws -> Void
    ) throws -> PendingReply {
        let query = try query(method, consistency, within: timeout, arguments)
        queue.ask(query)
        return query.reply
    }

    /// Encodes a query.
    @inline(__always)
    func query(
        _ method: UInt32, _ consistency: Consistency, within timeout: Int64,
        _ arguments: (inout CallArguments) throws -> Void
    ) throws -> OutgoingQuery {
        guard methods[method]?.isQuery == true else {
            throw LockstepError(
                .unsupported, "The method \(ActorSchema.text(ofNumber: method)) is not a query: call it as an update."
            )
        }
        var call = CallArguments()
        try encode(method, arguments, into: &call)
        let reply = PendingReply(onCancel: .ends)
        let deadline = deadline(within: timeout)
        return OutgoingQuery(content: .call(call.bytes), way: consistency.way, deadline: deadline, reply: reply)
    }

    /// Lets a waiter check the state, and returns after its first check.
    func look(_ waiter: StateWaiter, _ consistency: Consistency, deadline: Int64) async throws {
        try CallInterception.checkAbsence()
        let reply = PendingReply(onCancel: .ends)
        queue.ask(OutgoingQuery(content: .wait(waiter), way: consistency.way, deadline: deadline, reply: reply))
        try await queue.outcome(of: reply, as: Void.self)
    }

    func encode(
        _ method: UInt32, as kind: CallHeader.Kind = .call, question: UInt64? = nil,
        _ arguments: (inout CallArguments) throws -> Void, into call: inout CallArguments
    ) throws {
        try CallInterception.checkAbsence()
        call.begin(method, as: kind, question: question, baggage: CallBaggage.current(), stamp: clock.nanoseconds)
        try call.addAll(arguments, within: valueLimit)
    }

    /// Runs `body` between two updates, on the poller.
    package func onPoller<Value: Sendable>(_ body: @escaping @Sendable (PollerLoop, Int) -> Value?) async throws
        -> Value
    {
        let groupIndex = groupIndex
        return try await registry.on(queue.poller) { loop in body(loop, groupIndex) }
    }

    /// Runs `body` between two updates, on the thread of the replica.
    package func onReplica<Value: Sendable>(_ body: @escaping @Sendable (any ReplicaState) -> Value) async throws
        -> Value
    {
        let groupIndex = groupIndex
        return try await registry.on(queue.poller) { loop, answer in
            guard let replica = loop.replica(groupIndex: groupIndex) else { return answer(nil) }
            replica.inspect { answer($0.map(body)) }
        }
    }

    /// Runs `body` between two updates, on the thread of the replica. Returns nil if the group has no actor.
    package func onActor<Value: Sendable>(_ body: @escaping @Sendable (any ActorReplicaState) -> Value) async throws
        -> Value?
    {
        try await onReplica { ($0 as? any ActorReplicaState).map(body) }
    }

    package func status(hashingState: Bool) async throws -> GroupStatus {
        let replica = try await onReplica { ReplicaStatus($0, hashingState: hashingState) }
        var hash: UInt64?
        if let hashState = replica.hashState {
            hash = await BlockingThread.value(named: "lockstep-hash") { hashState().finalize() }
        }
        let log = registry.pollers.log?[group]
        return try await onPoller { [hash] loop, groupIndex in
            loop.status(groupIndex: groupIndex, replica, stateHash: hash, log: log)
        }
    }

    /// Returns the outcome of an update of any member or client.
    package func outcome(of call: CallID, within timeout: Int64 = .max) async throws -> CallID.Outcome {
        switch call.origin {
        case .ticket: return .unknown
        case .member(let message):
            // In this order: an update that runs in between is found.
            let (isOver, lacksState) = try await onPoller { loop, groupIndex in
                (loop.hasFailed(groupIndex: groupIndex), loop.lacksState(groupIndex: groupIndex))
            }
            guard !lacksState else { return .unknown }
            return try await onActor { $0.outcome(of: message, isOver: isOver) } ?? .unknown
        case .client(let session, let sequence):
            do {
                let record = SessionRecord.withdraw(session, sequence: sequence)
                let deadline = deadline(within: timeout)
                let answer: ClientAnswer =
                    forwarding.isInUse
                    ? try await forwarding.order(record, by: deadline)
                    : try await queue.call(.ofSession(record, stamp: clock.nanoseconds), deadline: deadline)
                return try WireReader.value(in: try answer.outcome.value)
            } catch {
                try Task.checkCancellation()
                throw error
            }
        }
    }

    /// Asks the poller to turn the group.
    package func mark() { queue.poller.mark(groupIndex) }

    /// Makes the group known to the poller, and then to the other members.
    package func open(
        delivery: OrderedMulticast.DeliveryOrder = .total, _ makeReplica: @escaping @Sendable () -> ReplicaFeatures
    ) async throws {
        try await clock.waitUntilCompared(deadline: deadline)
        let group = group
        let groupIndex = groupIndex
        let queue = queue
        let placement = placement
        let positionMax = options.positionMax
        let screen = ArgumentScreen(group, schema, on: queue.poller)
        queue.poller.run { [repairPause = options.repairPause] loop in
            let engine = GroupEngine(
                group: group, queue: queue, placement: placement, delivery: delivery, positionMax: positionMax,
                screen: screen, repairPause: repairPause, features: makeReplica()
            )
            loop.add(engine, at: groupIndex)
        }
        let home = queue.poller.home
        let place = try registry.takePlace(ringSize: ringSize, isReadInPlace: actorType == nil, near: home)
        do {
            let known = try await register(place)
            if known != place { registry.giveBack(place, near: home) }
        } catch let error as LockstepError where error.code != .outcomeUnknown {
            registry.giveBack(place, near: home)
            throw error
        }
    }

    /// Registers this node's memory for the group with all members, and returns the location that they have recorded.
    private func register(_ place: GroupPlace) async throws -> GroupPlace {
        var registration = Registration(
            group: group, schema: schema, plan: placement.plan, hasState: actorType != nil,
            isMovable: actorType != nil && !schema.isViewAware && !options.needsReplica, place: place,
            partition: partition, usesCanary: options.usesCanary, runsInline: options.execution == .inline,
            build: options.build ?? actorType.map(BuildID.of) ?? 0, repairs: options.onDivergence == .repair,
            time: Timestamp(nanoseconds: clock.nanoseconds),
            directory: registry.pollers.log?[group].map { DataDirectory($0, shrinks: options.shrinksBelowMajority) }
        )
        let retained = registry.pollers.retained
        registration.copy = retained[group]?.summary
        registration.copy?.policy = options.outdatedCopy
        // A separate task: a cancelled caller must not leave a registration without a replica.
        let outcome = try await Task(executorPreference: registry.pollers.executor(of: queue.poller)) {
            [registry, registration] in
            try await registry.register(registration)
        }.value
        switch outcome {
        case .accepted(let known, let needsCopy):
            // The node would otherwise hold the state twice during its transfer.
            if !needsCopy { retained[group]?.dropState() }
            return known
        case .differs(let difference):
            throw LockstepError(
                .schemaMismatch,
                """
                The members host "\(group)" with incompatible actors: \(difference). Run releases that agree, or give \
                the group another name.
                """
            )
        case .placementDiffers(let other):
            throw LockstepError(
                .placementMismatch,
                """
                The members place "\(group)" differently: this node as \(placement), the others as \(other). Give the \
                group the same placement on all of them.
                """
            )
        case .pollerDiffers(let other):
            throw LockstepError(
                .placementMismatch,
                """
                The members give "\(group)" different pollers: number \(partition) on this node, number \(other) on \
                the others. Host it with the same `options.poller` on all members.
                """
            )
        case .logRefused(let reason), .contested(let reason):
            throw LockstepError(.incompatible, "This node cannot host \"\(group)\": \(reason).")
        case .stateLost:
            throw LockstepError.stateLost(group)
        case .deleted:
            throw LockstepError.isBeingDeleted(group)
        case .tooMany:
            throw LockstepError(
                .unsupported,
                """
                The cluster has \(CatalogueState.groupsMax) groups already, or \(CatalogueState.placedMax) that are not on all \
                members, which is the limit. Keep the state of "\(group)" in an existing group.
                """)
        case .misplaced:
            throw LockstepError(
                .corruptMemory,
                """
                The members refuse this node's memory for "\(group)": it is not a valid part of the node's region. \
                Restart this node.
                """)
        }
    }

    /// Removes the group from its poller.
    package func close(because error: LockstepError) {
        let groupIndex = groupIndex
        queue.poller.run { $0.remove(groupIndex: groupIndex, because: error) }
    }
}

/// The result of trying to send an update at once. Most find room, and so need no asynchronous function but their own.
@usableFromInline
enum SendAttempt {
    case sent(PendingReply)
    /// The ring was full. The closure sends the update as soon as there is room.
    case unsent(Send)

    @usableFromInline typealias Send = nonisolated(nonsending) @Sendable () async throws -> PendingReply

    /// Returns the update's reply once the update is in the ring.
    @inlinable @inline(__always)
    nonisolated(nonsending) func reply() async throws -> PendingReply {
        switch self {
        case .sent(let reply): reply
        case .unsent(let send): try await send()
        }
    }
}
