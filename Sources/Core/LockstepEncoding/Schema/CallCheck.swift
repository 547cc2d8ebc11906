/// Checks that this release can run the calls that other releases have logged, or have left for later.
package struct CallCheck: Sendable {
    package let schema: ActorSchema
    private let methods: [UInt32: ActorSchema.Method]
    /// The methods of the other releases.
    private var others: [UInt32: ActorSchema.Method] = [:]
    /// The shorter forms that omit other values here than in another release.
    private var changed: Set<UInt32> = []

    package init(_ schema: ActorSchema, after releases: [ActorSchema] = []) {
        self.schema = schema
        methods = schema.methodsByNumber
        for release in releases {
            others.merge(release.methodsByNumber) { first, _ in first }
            changed.formUnion(schema.changedDefaults(since: release).flatMap { $0.numbers.dropFirst() })
        }
    }

    /// Returns the reason why a call cannot run, as a sentence without its subject; nil if the call can run.
    ///
    /// - Parameter arguments: Nil if the arguments are not at hand.
    package func problem(ofCalling number: UInt32, with arguments: UnsafeRawBufferPointer?) -> String? {
        guard let method = methods[number] else { return "lacks the method \(quotedName(of: number))" }
        if changed.contains(number) { return "has changed a default value of \(quotedName(of: number))" }
        guard let arguments else { return nil }
        do {
            try method.parameters.check(arguments)
            return try problem(ofCallsInside: arguments, of: method)
        } catch {
            return "cannot decode the arguments (\(error)) of \(quotedName(of: number))"
        }
    }

    /// Returns the first problem of the calls that a message between shards carries.
    package func problem(ofCallsInside arguments: UnsafeRawBufferPointer, of method: ActorSchema.Method) throws
        -> String?
    {
        try method.parameters.innerCalls?(arguments).lazy.compactMap { problem(ofKept: $0.method, $0.arguments) }.first
    }

    /// Throws ``LockstepError/Code/schemaMismatch`` if a call in a state cannot run.
    ///
    /// - Parameter work: The kind of the call, such as "a pending timer".
    package func require(_ number: UInt32, _ arguments: [UInt8], of work: @autoclosure () -> String) throws {
        if let problem = problem(ofKept: number, arguments) { throw refusal(of: work(), because: problem) }
    }

    package func refusal(of work: String, because problem: String) -> LockstepError {
        LockstepError(
            .schemaMismatch,
            """
            This release cannot run \(work): \(schema.type) \(problem). Run a release that can until that work is done.
            """)
    }

    private func problem(ofKept number: UInt32, _ arguments: [UInt8]) -> String? {
        // A query that cannot run fails its caller, and loses nothing.
        guard others[number]?.kind != .query else { return nil }
        return arguments.withUnsafeBytes { problem(ofCalling: number, with: $0) }
    }

    private func quotedName(of number: UInt32) -> String {
        "\"\((others[number] ?? methods[number])?.name ?? ActorSchema.text(ofNumber: number))\""
    }
}
