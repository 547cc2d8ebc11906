extension Group {
    /// Runs a method on every replica and returns each member's answer, in rank order.
    ///
    /// The methods of the handle's `all` call this. A query runs at one point of the order on all of them.
    ///
    /// - Throws: ``LockstepError`` if nothing was sent, or `CancellationError`. A failure on a member is reported in
    ///   that member's answer.
    public nonisolated(nonsending) func askAll<Value: Codable & Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [Answer<Value>] {
        try await answers(method, arguments) { try referenceScope.value(in: $0) }
    }

    /// Runs a method without a result on every replica, and returns each member's answer, in rank order.
    public nonisolated(nonsending) func askAll(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [Answer<Void>] {
        try await answers(method, arguments) { _ in }
    }

    private nonisolated(nonsending) func answers<Value: Sendable>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void, decode: ([UInt8]) throws -> Value
    ) async throws -> [Answer<Value>] {
        let answers =
            switch way {
            case .member(let channel): try await channel.current.askAll(method, within: timeout, arguments)
            case .client(let client): try await client.askAll(method, within: timeout, arguments)
            case .past(_, let point): throw point.refusal(in: id)
            case .named(let binding): throw binding.failure
            }
        return answers.map { Answer($0.member, $0.answer, decode: decode) }
    }
}
