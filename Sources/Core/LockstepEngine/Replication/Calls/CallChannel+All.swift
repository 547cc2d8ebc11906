extension CallChannel {
    /// Runs a method on every replica, and returns their answers, by rank.
    ///
    /// - Throws: An error if the call was not sent. Once it is sent, each member has an answer or an error in the
    ///   result.
    nonisolated(nonsending) func askAll(
        _ number: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [MemberAnswer] {
        try Task.checkCancellation()
        let deadline = deadline(within: timeout)
        return try await answers(
            to: beginAsking(number, baggage: CallBaggage.current(), deadline: deadline, arguments))
    }

    /// Sends a client's call to every replica.
    ///
    /// - Throws: An error if the call was not sent.
    package nonisolated(nonsending) func beginAsking(_ bytes: MemberCallBytes) async throws -> AskedMembers {
        let payload = bytes.payload
        guard let header = payload.withUnsafeBytes({ CallHeader($0) }), let method = method(header.method),
            method.kind != .update
        else {
            throw LockstepError(
                .schemaMismatch,
                """
                The actor \(typeName) of "\(group)" has no such query in this release. Use a client of the members' \
                release.
                """)
        }
        return try await beginAsking(
            method.number, baggage: payload.withUnsafeBytes { Array(header.baggage(in: $0)) },
            deadline: deadline(forClientWith: bytes.patience, bytes: payload.count)
        ) { call in
            call.add(encodedBytes: payload.withUnsafeBytes { Array(header.arguments(in: $0)) })
        }
    }

    /// Asks every replica; returns when the call has its place in this member's send order.
    private nonisolated(nonsending) func beginAsking(
        _ number: UInt32, baggage: [UInt8]?, deadline: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> AskedMembers {
        let (question, reply) = queue.questions.open()
        let changesNothing = method(number).map { $0.kind != .update } ?? false
        do {
            var call = CallArguments()
            call.begin(
                number, as: changesNothing ? .askedQuery : .askedUpdate, question: question, baggage: baggage,
                stamp: clock.nanoseconds)
            try call.addAll(arguments, within: valueLimit)
            try checkBeforeLogging(call)
            try await queue.send(call, for: .posting(deadline: deadline))
        } catch {
            queue.questions.finish(question, because: CallChannel.noAnswer("The member was not asked"))
            throw error
        }
        return AskedMembers(question: question, reply: reply, deadline: deadline)
    }

    /// Returns the members' answers in rank order, with an error for each member that does not answer in time.
    package nonisolated(nonsending) func answers(to asked: AskedMembers) async throws -> [MemberAnswer] {
        let questions = queue.questions
        let alarm = Task {
            try await sleep(for: .nanoseconds(max(0, asked.deadline - now())))
            questions.finish(
                asked.question, because: CallChannel.noAnswer("The member did not answer before the deadline"))
        }
        defer {
            alarm.cancel()
            questions.finish(asked.question, because: CallChannel.noAnswer("The call did not wait for this member"))
        }
        return try await queue.outcome(of: asked.reply)
    }

    private static func noAnswer(_ reason: String) -> LockstepError {
        LockstepError(.noAnswer, "\(reason); an update may still have run there.")
    }
}

/// A question to all members that was sent.
package struct AskedMembers: Sendable {
    fileprivate let question: UInt64
    fileprivate let reply: PendingReply
    fileprivate let deadline: Int64
}
