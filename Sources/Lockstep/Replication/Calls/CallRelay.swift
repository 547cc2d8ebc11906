/// Brings a call that an update has left to its target group: through this node's ring if the node sends in that group,
/// and otherwise through a member that does.
///
/// An attempt may fail at any step, and may be repeated through any member, since the target recognizes a repeat.
enum CallRelay {
    // MARK: - Sending

    /// Makes one attempt at a call, and returns when the call has run in the target.
    ///
    /// - Parameter failures: The number of earlier attempts. Each further attempt goes through the next sender.
    /// - Throws: ``ForwardedFailure`` if the call has failed for good. After any other error it has to be repeated.
    nonisolated(nonsending) static func send(
        _ message: [UInt8], to target: GroupID, of type: String, after failures: Int, from registry: GroupRegistry
    ) async throws {
        let local = try? registry.channel(to: target)
        if failures == 0, let local, local.queue.sends, local.queue.refusal == nil {
            return try await run(message, in: local, of: type)
        }
        let (senders, isDeleted) = try await registry.on(registry.pollers.first) { loop in
            let state = loop.catalogue.state
            let isDeleted = !state.contains(target) && !state.deletions.requests(for: target).isEmpty
            return (state.senders(of: target, in: loop.view), isDeleted)
        }
        guard !isDeleted else { throw ForwardedFailure(description: "\(LockstepError.deleted(target))") }
        guard !senders.isEmpty else {
            throw LockstepError(
                .groupNotActive,
                "No member has a replica of \"\(target)\" and sends in it. Host the group, with `options.sends` set to true."
            )
        }
        let sender = senders[max(0, failures - 1) % senders.count]
        if let local, sender.incarnation == registry.view.me.incarnation {
            return try await run(message, in: local, of: type)
        }
        let call = RelayedCall(question: registry.calls.nextQuestion(), target: target, type: type, payload: message)
        do { try registry.parts.limit.check(call: message.count) } catch {
            throw ForwardedFailure(description: "\(error)")
        }
        let answer = try await registry.calls.make(.init(call, to: sender, deadline: registry.callTimeout.deadline))
        guard case .failure(let error) = answer else { return }
        if error.code == .methodThrew { throw ForwardedFailure(description: error.message) }
        throw error
    }

    /// Sends a call through this node's ring, and tells the failures of the call itself from those of the runtime.
    private nonisolated(nonsending) static func run(_ message: [UInt8], in channel: CallChannel, of type: String)
        async throws
    {
        do {
            try await channel.registry.channel(to: channel.group, of: type).forward(message)
        } catch let error as LockstepError where [.schemaMismatch, .messageTooLarge].contains(error.code) {
            throw ForwardedFailure(description: "\(error)")
        }
    }

    // MARK: - Relaying for other members

    /// Sends another member's call. Calls `reply` once.
    static func take(_ call: RelayedCall, in registry: GroupRegistry, reply: @escaping @Sendable (MemberReply) -> Void)
    {
        guard let channel = try? registry.channel(to: call.target), channel.queue.sends else {
            return reply(.refused("The member does not send in \"\(call.target)\"."))
        }
        // In a rolling upgrade, this member's release may be older than that of the caller.
        if channel.typeName == call.type, let method = call.payload.withUnsafeBytes({ CallHeader($0)?.method }),
            channel.method(method) == nil
        {
            return reply(.refused("The member's release lacks the method. Bring all members to one release."))
        }
        Task(executorPreference: registry.pollers.executor(of: channel.queue.poller)) {
            do {
                try await Self.run(call.payload, in: channel, of: call.type)
                reply(.answered(.success([])))
            } catch {
                reply(Self.failure(error is ForwardedFailure ? .methodThrew : .noAnswer, error))
            }
        }
    }

    private static func failure(_ code: LockstepError.Code, _ error: any Error) -> MemberReply {
        .answered(.failure(LockstepError(code, "\(error)")))
    }
}

/// The reason why a call between two groups has failed for good: its method has thrown, or its target is
/// deleted or lacks the method.
struct ForwardedFailure: Error, CustomStringConvertible {
    let description: String
}
