import LockstepFabric
import Synchronization

/// Brings a message to a group in which this node need not have a replica: through this node's ring if the node sends in that group,
/// and otherwise through a member that does.
///
/// The message has calls of another group, or belongs to a ``ForwardingSession``. An attempt may fail at any step, and may be
/// repeated through any member, since the group recognizes a repeat.
enum CallRelay {
    // MARK: - Sending

    /// Makes one attempt at the calls of another group, and returns their encoded outcomes.
    ///
    /// - Parameter failures: The number of earlier attempts. Each further attempt goes through the next sender.
    /// - Throws: ``ForwardedFailure`` if the target will never take the message. After any other error it has to be repeated.
    nonisolated(nonsending) static func send(
        _ message: CallArguments, to target: GroupID, of type: String?, after failures: Int,
        from registry: GroupRegistry
    ) async throws -> [UInt8] {
        do {
            // If this node does not host the target, another member relays the message.
            let local = (try? registry.channel(to: target))?.queue
            if failures > 0, let type { try await checkHasShards(target, of: type, in: registry) }
            let sendsHere =
                failures == 0 && local?.sends == true && local?.isForwarding.load(ordering: .relaxed) == false
                && local?.refusal == nil
            let sender = sendsHere ? registry.view.me : try await sender(in: target, turn: failures, from: registry)
            return try await send(
                message, to: target, of: type, through: sender, by: registry.callTimeout.deadline, from: registry)
        } catch let error as LockstepError
            where [.schemaMismatch, .messageTooLarge, .decodingFailed, .groupDeleted].contains(error.code)
        {
            throw ForwardedFailure(cause: error)
        }
    }

    /// Throws for the first shard of a keyed actor that is hosted as one group. That shard will never exist, so the call would wait for ever.
    private nonisolated(nonsending) static func checkHasShards(
        _ target: GroupID, of type: String, in registry: GroupRegistry
    ) async throws {
        guard target.name.hasSuffix("/0") else { return }
        let name = GroupID(String(target.name.dropLast(2)))
        let isUnsharded = try await registry.on(registry.pollers.first) { loop in
            !loop.catalogue.state.contains(target) && loop.catalogue.state.isKeyedActor(name, of: type)
        }
        guard isUnsharded else { return }
        throw LockstepError(
            .schemaMismatch,
            "\"\(name)\" is hosted without shards. Call it through a `\(type).Handle`.")
    }

    /// Returns a member that has the state of a group and sends in it. Consecutive turns give all such members.
    nonisolated(nonsending) static func sender(in group: GroupID, turn: Int, from registry: GroupRegistry) async throws
        -> ClusterView.Member
    {
        let (senders, isDeleted, rank) = try await registry.on(registry.pollers.first) { loop in
            let state = loop.catalogue.state
            let isDeleted = !state.contains(group) && !state.deletions.requests(for: group).isEmpty
            return (state.senders(of: group, in: loop.view), isDeleted, loop.view.rank)
        }
        guard !isDeleted else { throw LockstepError.deleted(group) }
        guard !senders.isEmpty else {
            throw LockstepError(
                .groupNotActive,
                "No member has a replica of \"\(group)\" and sends in it. Host the group, with `options.sends` set to true."
            )
        }
        return senders[(rank + turn) % senders.count]
    }

    /// Makes one attempt through a member, and returns the encoded answer of its replica.
    nonisolated(nonsending) static func send(
        _ message: CallArguments, to target: GroupID, of type: String?, through sender: ClusterView.Member,
        by deadline: Int64,
        from registry: GroupRegistry
    ) async throws -> [UInt8] {
        // The runtime's own messages name no type. They carry state that the group has accepted, and must arrive.
        try (type == nil ? ValueLimit.largest : registry.parts.limit).check(call: message.byteCount)
        guard sender.incarnation != registry.view.me.incarnation else {
            return try await channel(for: message, to: target, of: type, in: registry).relay(message, by: deadline)
        }
        let call = RelayedCall(
            question: registry.calls.nextQuestion(), target: target, type: type, payload: message.bytes)
        return try await registry.calls.make(.init(call, to: sender, deadline: deadline)).get()
    }

    /// Returns the channel that takes a message. The runtime's own messages pass even a full disk, because deletions need them.
    private static func channel(
        for message: CallArguments, to group: GroupID, of type: String?, in registry: GroupRegistry
    ) throws -> CallChannel {
        guard let type else { return try registry.channel(to: group) }
        let channel = try registry.channel(to: group, of: type)
        try channel.queue.checkRoom(for: message)
        return channel
    }

    // MARK: - Relaying for other members

    /// Sends another member's message. Calls `reply` once.
    static func take(_ call: RelayedCall, in registry: GroupRegistry, reply: @escaping @Sendable (MemberReply) -> Void)
    {
        // The refusal makes the caller try the next member.
        guard let channel = try? registry.channel(to: call.target), channel.queue.sends else {
            return reply(.refused("The member does not send in \"\(call.target)\"."))
        }
        let message = CallArguments(message: call.payload)
        // In a rolling upgrade, this member's release may be older than that of the caller.
        if call.type == channel.typeName, channel.lacksMethod(of: message) {
            let reason = "A member's release lacks the method, which did not run. Bring all members to one release."
            return reply(.answered(.failure(LockstepError(.methodUnavailable, reason))))
        }
        Task(executorPreference: registry.pollers.executor(of: channel.queue.poller)) {
            do {
                let channel = try Self.channel(for: message, to: call.target, of: call.type, in: registry)
                reply(.answered(.success(try await channel.relay(message, by: channel.deadline))))
            } catch {
                // Without its cause, whose code would replace that of an unknown outcome.
                let error = error as? LockstepError ?? LockstepError(.outcomeUnknown, "\(error)")
                reply(.answered(.failure(LockstepError(error.code, error.message))))
            }
        }
    }
}

extension CallChannel {
    /// Returns true if a message calls a method that this release does not have as an update.
    func lacksMethod(of message: CallArguments) -> Bool {
        message.withBytes { bytes in
            guard let header = CallHeader(bytes) else { return true }
            return header.kind != .session
                && header.firstProblem(in: bytes) { number, _ in method(number)?.kind == .update ? nil : "" } != nil
        }
    }

    /// Sends a message of a ``CallRelay`` through this node's ring, and returns the encoded answer of the replica.
    fileprivate nonisolated(nonsending) func relay(_ message: CallArguments, by deadline: Int64) async throws -> [UInt8]
    {
        guard let header = message.withBytes(CallHeader.init),
            [.forwarded, .clientCall, .session].contains(header.kind),
            !lacksMethod(of: message)
        else {
            throw LockstepError(
                .schemaMismatch,
                "The actor \(typeName) of \"\(group)\" lacks the called method in this release. Bring all members to one release."
            )
        }
        if header.kind == .forwarded, header.method == RuntimeMethod.batch, options.usesCanary {
            throw LockstepError(.messageTooLarge, "A group with a canary takes the calls of other groups one by one.")
        }
        do {
            try checkBeforeLogging(message)
        } catch {
            // While builds differ, the replicas refuse the call themselves, and it is tried again until the builds agree.
            guard try await onPoller({ $0.groupTable.value[$1]?.value.active?.value.part.mixesBuilds == true }) else {
                throw error
            }
        }
        if header.kind == .clientCall { try await queue.throttle.pass(by: deadline, in: group) }
        // The parts of a long message get stamps of their own.
        if header.kind == .forwarded { queue.clock?.note(header.stamp) }
        let reply = try await queue.send(message, for: .pipelining(deadline: deadline))
        if header.kind == .forwarded { return try await queue.outcome(of: reply) }
        return try WireWriter.bytes(of: await queue.outcome(of: reply, as: ClientAnswer.self))
    }
}

/// The reason why a group will never take a message with the calls of another group.
struct ForwardedFailure: Error, CustomStringConvertible {
    let cause: LockstepError

    var description: String { cause.description }
    var isDeleted: Bool { cause.code == .groupDeleted }
}
