import Synchronization

/// Takes the place of the awaited updates and queries that a task makes through handles and references.
package protocol CallInterceptor: Sendable {
    /// Returns the result of a call. A method without a result has a ``NoResult``.
    ///
    /// - Parameter ask: Runs the call if it is a query.
    func result<Value: Codable & Sendable>(of call: InterceptedCall, ask: @escaping @Sendable () async throws -> Value)
        async throws -> Value

    /// The error for any other use of an actor, such as a pipeline or a batch.
    var refusal: LockstepError { get }
}

/// The result of a method that returns nothing.
package struct NoResult: Codable, Sendable {
    package init() {}
}

/// A call that a ``CallInterceptor`` takes.
package struct InterceptedCall: Sendable {
    /// The name under which the actor is hosted.
    package let actor: GroupID
    package let schema: ActorSchema
    /// The actor's type; nil if this process does not know it.
    package let type: Any.Type?
    package let call: EncodedCall
    /// The scope of the node or the client through which the call was made.
    package let scope: ReferenceScope
    /// The positions of the keys that the call names, in the order of its parameters.
    package var keys: [UInt64] = []
    /// True if the handle has a time limit of its own.
    package var hasTimeLimit = false
    /// Returns the group that runs the call, which for a call with keys is a shard.
    package var receiver: @Sendable () async throws -> GroupID

    package init(
        of actor: GroupID, _ schema: ActorSchema, type: Any.Type?, _ call: EncodedCall, in scope: ReferenceScope
    ) {
        self.actor = actor
        self.schema = schema
        self.type = type
        self.call = call
        self.scope = scope
        receiver = { actor }
    }

    /// The called method; nil for a method of Lockstep's own.
    package var method: ActorSchema.Method? {
        guard let method = schema.method(numbered: call.method), !schema.isShardMap, !method.name.hasPrefix("lockstep.")
        else { return nil }
        return method
    }

    /// Passes the call to an interceptor, whose own calls are not intercepted.
    ///
    /// - Parameter ask: Runs the call as a query.
    package func result<Value: Codable & Sendable>(
        from interceptor: any CallInterceptor, ask: @escaping @Sendable (EncodedCall) async throws -> Value
    ) async throws -> Value {
        try await CallInterception.run(with: nil) { try await interceptor.result(of: self) { try await ask(call) } }
    }

    /// Passes the call of a method without a result to an interceptor.
    package func run(by interceptor: any CallInterceptor, ask: @escaping @Sendable (EncodedCall) async throws -> Void)
        async throws
    {
        _ = try await result(from: interceptor) { call in
            try await ask(call)
            return NoResult()
        }
    }
}

/// The interceptor of the running task.
package enum CallInterception {
    @TaskLocal private static var installed: (any CallInterceptor)?
    /// False until the first interception, so that the calls of other programs read no task-local value.
    private static let isInUse = Atomic(false)

    package static var current: (any CallInterceptor)? { isInUse.load(ordering: .relaxed) ? installed : nil }

    /// Runs `body` and its child tasks with an interceptor, or without any.
    package static nonisolated(nonsending) func run<Value>(
        with interceptor: (any CallInterceptor)?, _ body: nonisolated(nonsending) () async throws -> Value
    ) async rethrows -> Value {
        isInUse.store(true, ordering: .relaxed)
        return try await $installed.withValue(interceptor) { try await body() }
    }

    /// Throws if the running task has an interceptor, which the caller would bypass.
    package static func checkAbsence() throws(LockstepError) {
        if let interceptor = current { throw interceptor.refusal }
    }
}
