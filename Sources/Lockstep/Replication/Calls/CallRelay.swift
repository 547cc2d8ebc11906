import Synchronization

/// Brings a call that an update has left to its target group: through this node's ring if the node sends in that group,
/// and otherwise through a member that does.
///
/// An attempt may fail at any step, and may be repeated through any member, since the target recognizes a repeat.
final class CallRelay: Sendable {
    /// The most calls of other members of which only some parts have arrived.
    private static let incompleteMax = 256

    private struct Attempt: Hashable {
        let caller: UInt64
        let number: UInt64
    }

    private struct IncompleteCall {
        var bytes: [UInt8] = []
        /// Drops the call at its deadline, in case its caller has ended.
        let alarm: Task<Void, any Error>
    }

    private let incomplete = Mutex<[Attempt: IncompleteCall]>([:])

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
        let (calls, deadline) = (registry.calls, registry.callTimeout.deadline)
        let attempt = calls.nextQuestion()
        for offset in stride(from: 0, to: message.count, by: RelayedPart.bytesMax) {
            let part = RelayedPart(
                question: calls.nextQuestion(), attempt: attempt, target: target, type: type,
                patience: max(0, deadline - now()), callSize: message.count, offset: offset,
                payload: Array(message[offset...].prefix(RelayedPart.bytesMax)))
            guard case .failure(let error) = try await calls.make(.init(part, to: sender, deadline: deadline)) else {
                continue
            }
            if error.code == .methodThrew { throw ForwardedFailure(description: error.message) }
            throw error
        }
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

    /// Takes a part of another member's call, and sends the call once it is complete. Calls `reply` once.
    func take(
        _ part: RelayedPart, from caller: UInt64, in registry: GroupRegistry,
        reply: @escaping @Sendable (MemberReply) -> Void
    ) {
        guard let channel = try? registry.channel(to: part.target), channel.queue.sends else {
            return reply(.refused("The member does not send in \"\(part.target)\"."))
        }
        let message: [UInt8]
        do {
            try channel.queue.checkSize(part.callSize)
            guard let complete = try add(part, from: caller) else { return reply(.answered(.success([]))) }
            message = complete
        } catch {
            let isFinal = error.code == .messageTooLarge
            return reply(isFinal ? Self.failure(.methodThrew, error) : .refused(error.message))
        }
        // In a rolling upgrade, this member's release may be older than that of the caller.
        if channel.typeName == part.type, let method = message.withUnsafeBytes({ CallHeader($0)?.method }),
            channel.method(method) == nil
        {
            return reply(.refused("The member's release lacks the method. Bring all members to one release."))
        }
        Task(executorPreference: registry.pollers.executor(of: channel.queue.poller)) {
            do {
                try await Self.run(message, in: channel, of: part.type)
                reply(.answered(.success([])))
            } catch {
                reply(Self.failure(error is ForwardedFailure ? .methodThrew : .noAnswer, error))
            }
        }
    }

    private static func failure(_ code: LockstepError.Code, _ error: any Error) -> MemberReply {
        .answered(.failure(LockstepError(code, "\(error)")))
    }

    /// Adds a part to its call. Returns the call if it is complete.
    private func add(_ part: RelayedPart, from caller: UInt64) throws(LockstepError) -> [UInt8]? {
        guard part.payload.count < part.callSize else { return part.payload }
        let attempt = Attempt(caller: caller, number: part.attempt)
        return try incomplete.withLock { calls throws(LockstepError) in
            if part.offset == 0, calls[attempt] == nil, calls.count < Self.incompleteMax {
                let alarm = Task { [weak self] in
                    try await sleep(for: .nanoseconds(part.patience))
                    self?.incomplete.withLock { $0[attempt] = nil }
                }
                calls[attempt] = IncompleteCall(alarm: alarm)
            }
            guard calls[attempt]?.bytes.count == part.offset else {
                throw LockstepError(
                    .overloaded, "The member has not kept the earlier parts of the call. The call will be sent again.")
            }
            calls[attempt]?.bytes += part.payload
            guard part.offset + part.payload.count == part.callSize else { return nil }
            let call = calls.removeValue(forKey: attempt)
            call?.alarm.cancel()
            return call?.bytes
        }
    }
}

/// The reason why a call between two groups has failed for good: its method has thrown, or its target is
/// deleted or lacks the method.
struct ForwardedFailure: Error, CustomStringConvertible {
    let description: String
}
