import Logging

/// A group as its members and clients call it. ``ReplicatedActor/Handle`` wraps it with the methods of the actor.
public struct Group<Replica: ReplicatedActor>: Sendable {
    private let givenWay: GroupWay
    /// The consistency of this handle's queries: which updates they may miss.
    public internal(set) var consistency: Consistency
    /// The time limit of a call through this handle, in nanoseconds. `Int64.max` means the time that the node or the
    /// client allows: an optional would make each copy of a handle slower.
    package var timeout = Int64.max
    /// The member's channel for its present incarnation. Throws in a client and for a handle of the past.
    var channel: CallChannel { get throws(LockstepError) { try way.channel } }

    /// The way to the group. It is ``GroupWay/named(_:)`` only if the group of a decoded handle cannot be found now.
    var way: GroupWay {
        guard case .named(let binding) = givenWay else { return givenWay }
        // The binding keeps the error for the call that needs the group.
        return (try? binding.connection) ?? givenWay
    }

    init(_ way: GroupWay, _ consistency: Consistency) {
        givenWay = way
        self.consistency = consistency
    }

    package init(_ channel: CallChannel) { self.init(.member(channel), .linearizable) }

    package init(_ channel: any ClientCalling) { self.init(.client(channel), .linearizable) }

    /// Names a group that the node or the client of an actor system finds at the first call.
    package init(named name: GroupID, in system: LockstepSystem?) {
        let binding = LateBinding(name, in: system) { directory throws(LockstepError) -> GroupWay in
            switch try directory.route(ofHandle: name, of: Replica.self, hasShards: false) {
            case let channel as CallChannel where channel.actorType == Replica.self: return .member(channel)
            case let client as any ClientCalling: return .client(client)
            default:
                throw LockstepError(
                    .schemaMismatch,
                    "\"\(name)\" is not hosted as one \(Replica.self). Check the handle's name and type.")
            }
        }
        self.init(.named(binding), .linearizable)
    }

    /// The group's name.
    public var id: GroupID { givenWay.group }

    /// The time for which the others may have gone on without this process: on a member,
    /// ``Node/timeSinceLeaseExpired``; in a client, the time since it sent the last message that the group received.
    /// The group keeps the client's session for ``ClientConfiguration/sessionTimeout`` after that, by the clocks of the
    /// members.
    public var timeSinceLeaseExpired: Duration {
        switch way {
        case .member(let channel): .nanoseconds(channel.current.registry.pollers.lease.age)
        case .client(let client): .nanoseconds(client.silence)
        case .past(let present, _): Group(present, consistency).timeSinceLeaseExpired
        case .named: .nanoseconds(Int64.max)
        }
    }

    /// The time for which the cluster may have been waiting to pass this process's locks on. On a member it counts from the last
    /// heartbeat that a majority of the voters has confirmed, and in a client from the last message that the group has received.
    @_spi(Services)
    public var timeSinceHoldsConfirmed: Duration {
        guard let channel = memberChannel else { return timeSinceLeaseExpired }
        return .nanoseconds(channel.current.registry.pollers.holds.age)
    }

    /// Makes every incarnation of this member end the work of a holder before it leaves, and a client before its next session.
    @_spi(Services)
    public func register(_ holder: some Holder) {
        if case .client(let client) = way {
            client.register(holder)
        } else {
            memberChannel?.registry.pollers.retained.add(holder)
        }
    }

    /// The time limit of the node's or the client's calls: the `callTimeout` of its configuration. It is zero while the handle cannot call.
    public var usualTimeout: Duration {
        switch way {
        case .member(let channel): channel.timeout
        case .client(let client): client.callTimeout
        case .past(let present, _): Group(present, consistency).usualTimeout
        case .named: .zero
        }
    }

    /// The group's channel on this member; nil if the handle has no channel, which is the only error of `channel`.
    package var memberChannel: CallChannel? { try? channel }

    /// The node's logger; nil in a client.
    public var logger: Logger? { memberChannel?.registry.logger }

    /// The present incarnation of this member; nil in a client.
    public var incarnation: UInt64? { memberChannel?.current.registry.view.me.incarnation }

    /// The name of this node or client; empty while the handle cannot call.
    public var processName: String {
        switch way {
        case .member(let channel): channel.registry.view.me.name
        case .client(let client): client.clientName
        case .past(let present, _): Group(present, consistency).processName
        case .named: ""
        }
    }

    /// The time with which this member would stamp an update now; in a client, the time of its host.
    public var presentTime: Timestamp {
        guard case .member(let channel) = way else { return .present }
        return Timestamp(nanoseconds: channel.current.clock.nanoseconds)
    }

    /// True once this member has left its cluster for good; false in a client. A task that retries should end then.
    ///
    /// The code of an error cannot tell that: a node also leaves with `storageFailed` or `excluded`, and a relayed call can bring the
    /// error of another member.
    public var hasLeft: Bool { memberChannel?.registry.hasLeft() ?? false }

    /// Ends a client's session locally at once, even if no member can be reached. The group ends it when it has not
    /// heard from the client for ``ClientConfiguration/sessionTimeout``. Does nothing on a member.
    @_spi(Services)
    public func abandonSession() {
        if case .client(let client) = way { client.abandon() }
    }

    /// Returns the group's status on this node.
    ///
    /// - Parameter hashingState: True to compute ``GroupStatus/stateHash``, for exactly the updates that the status counts.
    ///   That takes as long as encoding the standard collections of the state, and an update copies them meanwhile.
    /// - Throws: ``LockstepError/Code/notMember`` after the node has left.
    public func status(hashingState: Bool = false) async throws -> GroupStatus {
        try await channel.status(hashingState: hashingState)
    }

    /// Returns the hash of this node's state, which is equal on replicas that have run the same updates. It costs as much as
    /// ``status(hashingState:)`` with `true`.
    public func stateHash() async throws -> UInt64 {
        guard let hash = try await status(hashingState: true).stateHash else {
            preconditionFailure("the hash was requested")
        }
        return hash
    }

    /// Returns the error that kept this node's replica from being rebuilt from a snapshot, if any.
    package func restoringFailure() async throws -> (any Error)? {
        try await channel.onReplica { ($0 as? any ActorReplicaState)?.restoringFailure }
    }

    /// Sets whether this member runs the group's effects.
    package func setRunsEffects(_ runsEffects: Bool) async throws {
        try await channel.onPoller { loop, groupIndex in loop.setRunsEffects(runsEffects, groupIndex: groupIndex) }
    }

    /// Returns the outcome of an update of this group, whichever member or client has made it.
    ///
    /// ```swift
    /// } catch let error as LockstepError {
    ///     guard let call = error.callID else { throw error }
    ///     if try await bank.group.outcome(of: call) == .notExecuted { try await bank.pay(5, into: "ann") }
    /// }
    /// ```
    ///
    /// The question about a client's update takes a position in the order: an update that has not run before it never runs. A group
    /// knows its members' updates for 64 views, and a client's while the session lasts, back to the last 1,024 that did not run.
    ///
    /// - Throws: A ``LockstepError`` if the group cannot be asked. It is safe to ask again.
    public func outcome(of call: CallID) async throws -> CallID.Outcome {
        guard call.route == nil else {
            throw LockstepError(.invalid, "The call \(call) was a call by key. Ask the handle of its key.")
        }
        return switch way {
        case .member(let channel): try await channel.current.outcome(of: call, within: timeout)
        case .client(let client): try await client.outcome(of: call, within: timeout)
        case .past(_, let point): throw point.refusal(in: id)
        case .named(let binding): throw binding.failure
        }
    }

    /// Runs an update on every replica, in the total order, and returns the result of this node's replica.
    ///
    /// The handle's methods call this; `method` is its number in ``ActorSchema``.
    ///
    /// A task that is cancelled while it waits for room has sent nothing, and gets `CancellationError`; later, the
    /// outcome is unknown.
    ///
    /// - Throws: The method's error, or a ``LockstepError``.
    @inlinable
    public nonisolated(nonsending) func update<Result: Codable & Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Result {
        if let reply = try await trySend(method, isAwaited: true, arguments)?.reply() { return try await reply.value() }
        return try await updateIndirectly(method, arguments)
    }

    /// Runs an update without a result.
    @inlinable
    public nonisolated(nonsending) func update(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws {
        if let reply = try await trySend(method, isAwaited: true, arguments)?.reply() {
            return try await reply.value(as: Void.self)
        }
        try await updateIndirectly(method, arguments)
    }

    /// Sends an update and returns as soon as it has its place among this node's updates: many may be in flight.
    ///
    /// The methods of the handle's pipeline call this.
    @inlinable
    public nonisolated(nonsending) func begin<Result: Codable & Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Call<Result> {
        if let reply = try await trySend(method, isAwaited: false, arguments)?.reply() {
            if CallerTurn.isOver(lookingOneIn: 32) { await Task.yield() }
            return Call(reply, through: queue)
        }
        return try await beginAsClient(method, arguments)
    }

    /// Sends an update without a result.
    @inlinable
    public nonisolated(nonsending) func begin(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Call<Void> {
        if let reply = try await trySend(method, isAwaited: false, arguments)?.reply() {
            if CallerTurn.isOver(lookingOneIn: 32) { await Task.yield() }
            return Call(reply, through: queue)
        }
        return try await beginAsClient(method, arguments)
    }

    /// The member's send queue. Traps unless this is a member's handle.
    @usableFromInline var queue: SendQueue {
        guard case .member(let channel) = way else { preconditionFailure("a client has no ring") }
        // A superseded channel does no harm: its queue just cannot speed up the result.
        return channel.queue
    }

    /// Sends an update of a member if its ring has room; nil if this is a client, or if the task has an interceptor.
    @usableFromInline
    func trySend(
        _ method: UInt32, isAwaited: Bool, _ arguments: (inout CallArguments) throws -> Void
    ) throws -> SendAttempt? {
        guard CallInterception.current == nil else { return nil }
        switch way {
        case .member(let channel): return try channel.trySend(method, isAwaited: isAwaited, within: timeout, arguments)
        case .named(let binding): throw binding.failure
        case .client, .past: return nil
        }
    }

    @usableFromInline
    nonisolated(nonsending) func updateIndirectly<Result: Codable & Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Result {
        if CallInterception.current != nil { return try await intercept(EncodedCall(method, arguments)) }
        return try referenceScope.value(in: try await way.client.run(method, within: timeout, arguments))
    }

    @usableFromInline
    nonisolated(nonsending) func updateIndirectly(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws {
        if CallInterception.current != nil { return try await interceptWithoutResult(EncodedCall(method, arguments)) }
        _ = try await way.client.run(method, within: timeout, arguments)
    }

    @usableFromInline
    nonisolated(nonsending) func beginAsClient<Result: Codable & Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Call<Result> {
        try CallInterception.checkAbsence()
        return Call(try await way.client.begin(method, within: timeout, arguments)) { [referenceScope] in
            try referenceScope.value(in: $0)
        }
    }

    @usableFromInline
    nonisolated(nonsending) func beginAsClient(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Call<Void> {
        try CallInterception.checkAbsence()
        return Call(try await way.client.begin(method, within: timeout, arguments)) { _ in }
    }

    /// Runs a query on this node's replica, or on a client's member, with the handle's ``consistency``.
    public nonisolated(nonsending) func query<Result: Codable & Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Result {
        if CallInterception.current != nil { return try await intercept(EncodedCall(method, arguments)) }
        switch way {
        case .member(let channel):
            let channel = channel.current
            return try await channel.queue.outcome(of: try channel.ask(method, consistency, within: timeout, arguments))
        case .client(let client):
            return try referenceScope.value(
                in: try await client.ask(nil, method, consistency, within: timeout, arguments))
        case .past(.client(let client), let point):
            return try referenceScope.value(in: try await client.ask(method, at: point, within: timeout, arguments))
        case .past(let present, let point):
            let channel = try present.channel
            return try await channel.ask(try channel.query(method, .local, within: timeout, arguments), at: point)
        case .named(let binding): throw binding.failure
        }
    }

    /// Runs a query that has no result but may throw.
    public nonisolated(nonsending) func query(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws {
        if CallInterception.current != nil { return try await interceptWithoutResult(EncodedCall(method, arguments)) }
        switch way {
        case .member(let channel):
            let channel = channel.current
            let reply = try channel.ask(method, consistency, within: timeout, arguments)
            try await channel.queue.outcome(of: reply, as: Void.self)
        case .client(let client): _ = try await client.ask(nil, method, consistency, within: timeout, arguments)
        case .past(.client(let client), let point):
            _ = try await client.ask(method, at: point, within: timeout, arguments)
        case .past(let present, let point):
            let channel = try present.channel
            return try await channel.ask(try channel.query(method, .local, within: timeout, arguments), at: point)
        case .named(let binding): throw binding.failure
        }
    }
}

extension Group {
    /// Passes an update or a query to the task's interceptor.
    private func intercept<Result: Codable & Sendable>(_ call: EncodedCall) async throws -> Result {
        let (intercepted, interceptor) = try interception(of: call)
        return try await intercepted.result(from: interceptor) { call in
            try await query(call.method) { $0.add(encodedBytes: call.arguments) }
        }
    }

    private func interceptWithoutResult(_ call: EncodedCall) async throws {
        let (intercepted, interceptor) = try interception(of: call)
        try await intercepted.run(by: interceptor) { call in
            try await query(call.method) { $0.add(encodedBytes: call.arguments) }
        }
    }

    private func interception(of call: EncodedCall) throws -> (InterceptedCall, any CallInterceptor) {
        guard let interceptor = CallInterception.current else {
            preconditionFailure("an intercepted call must have an interceptor")
        }
        if case .past = way { throw interceptor.refusal }
        var intercepted = InterceptedCall(of: id, Replica.cachedSchema, type: Replica.self, call, in: referenceScope)
        intercepted.hasTimeLimit = timeout != .max
        return (intercepted, interceptor)
    }
}

/// The channel through which a group is called.
enum GroupWay: Sendable {
    case member(CallChannel)
    // These two are indirect, so that the enum stays one word in size.
    indirect case client(any ClientCalling)
    indirect case past(GroupWay, PastPoint)
    /// The way of a handle that was decoded, or made from a name.
    case named(LateBinding<GroupWay>)

    var group: GroupID {
        switch self {
        case .member(let channel): channel.group
        case .client(let client): client.group
        case .past(let present, _): present.group
        case .named(let binding): binding.name
        }
    }

    /// The member's channel for its present incarnation. Throws in a client and for a handle of the past.
    var channel: CallChannel {
        get throws(LockstepError) {
            switch self {
            case .member(let channel): return channel.current
            case .named(let binding): return try binding.connection.channel
            case .past(_, let point): throw point.refusal(in: group)
            case .client:
                throw LockstepError(
                    .unsupported,
                    "This operation is available on a node, not on a client. Use a group that `node.host` returned.")
            }
        }
    }

    /// The client's channel. Throws for a handle of the past, and traps on a member.
    var client: any ClientCalling {
        get throws(LockstepError) {
            switch self {
            case .client(let client): return client
            case .named(let binding): throw binding.failure
            case .past(_, let point): throw point.refusal(in: group)
            case .member: preconditionFailure("a member calls as a member")
            }
        }
    }
}
