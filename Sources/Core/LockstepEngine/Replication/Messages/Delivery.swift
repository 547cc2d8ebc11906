/// A call at a replica, about to run. Code that ``Replicated(level:)`` generates takes it apart.
@_documentation(visibility: internal)
public struct Delivery: Sendable {
    /// The number of the method.
    public let method: UInt32
    @usableFromInline var reader: WireReader
    @usableFromInline let pending: PendingReply?
    @usableFromInline let isEncoded: Bool
    /// True for the call of a timer that stays pending if the outbox refuses that call.
    @usableFromInline var isDueTimer = false
    private var encoded: Encoded?

    /// An answer in one word, because few calls have one.
    private enum Encoded {
        case result([UInt8])
        indirect case failure(LockstepError)

        init(_ answer: EncodedAnswer) {
            do { self = .result(try answer.get()) } catch { self = .failure(error) }
        }

        var answer: EncodedAnswer {
            switch self {
            case .result(let bytes): .success(bytes)
            case .failure(let error): .failure(error)
            }
        }
    }

    /// True if a caller needs the method's result.
    @inlinable var isAwaited: Bool { isEncoded || pending != nil }

    /// The encoded answer for a client, or for the member that asked all members.
    var answer: EncodedAnswer? { encoded?.answer }

    init(_ header: CallHeader, _ payload: UnsafeRawBufferPointer, pending: PendingReply?, encodesResult: Bool = false) {
        method = header.method
        isEncoded = encodesResult || header.kind.isEncoded
        reader = WireReader(header.arguments(in: payload))
        self.pending = pending
    }

    /// Creates a call whose result goes only to a task of this process.
    @inline(__always)
    package init(_ method: UInt32, _ arguments: UnsafeRawBufferPointer, _ pending: consuming PendingReply?) {
        self.method = method
        self.pending = pending
        reader = WireReader(arguments)
        isEncoded = false
    }

    /// Creates a call whose result is encoded.
    init(encoding method: UInt32, _ arguments: UnsafeRawBufferPointer, _ pending: PendingReply? = nil) {
        self.method = method
        reader = WireReader(arguments)
        self.pending = pending
        isEncoded = true
    }

    /// A copy of the call, with all of its arguments.
    package var call: EncodedCall { EncodedCall(method: method, arguments: Array(reader.buffer)) }

    /// Decodes the next argument.
    public mutating func argument<Value: Codable & Sendable>(_ type: Value.Type = Value.self) throws -> Value {
        try reader.read(type)
    }

    /// Decodes an argument of a type with the fast path.
    @inlinable
    public mutating func argument<Value: WireCodable & Sendable>(_ type: Value.Type = Value.self) throws -> Value {
        try reader.read(type)
    }

    /// Decodes an array of elements with the fast path.
    @inlinable
    public mutating func argument<Value: WireCodable & Sendable>(
        _ type: [Value].Type = [Value].self
    ) throws -> [Value] {
        try reader.read(type)
    }

    /// Decodes nil or an argument with the fast path.
    @inlinable
    public mutating func argument<Value: WireCodable & Sendable>(
        _ type: Value?.Type = Value?.self
    ) throws -> Value? {
        try reader.read(type)
    }

    /// Throws if there are more arguments than the method has.
    @inlinable
    public mutating func endOfArguments() throws { try reader.finish() }

    /// Returns false, and fails the call, if the method is newer than its group's level. It then runs on no replica.
    ///
    /// - Parameters:
    ///   - name: The full name of the method.
    ///   - since: The level in the method's `@Since`.
    ///   - level: The level of the group.
    public mutating func admits(_ name: String, since: Int, at level: Int) -> Bool {
        if since <= level { return true }
        fail(
            LockstepError(
                .methodUnavailable,
                """
                "\(name)" cannot be called yet, and did not run: it is of level \(since), and some member runs a \
                release of level \(level). Bring all members to one release.
                """
            )
        )
        return false
    }

    /// Fails the call because its arguments cannot be decoded. The method runs on no replica.
    public mutating func reject(_ error: any Error) {
        fail(
            LockstepError(
                .decodingFailed,
                """
                The arguments cannot be decoded: \(error). Check that `init(from:)` of their types reads what \
                `encode(to:)` writes.
                """,
                cause: error
            )
        )
    }

    /// Fails the call because the actor has no method of this number.
    public mutating func rejectUnknownMethod() {
        let number = ActorSchema.text(ofNumber: method)
        fail(
            LockstepError(.schemaMismatch, "The group's actor has no method \(number). Call it through its own type.")
        )
    }

    /// Runs the method; if the caller is in this process, its task gets the result.
    @inlinable
    public mutating func reply<Result: Codable & Sendable>(_ body: () throws -> Result) {
        do {
            let result = try body()
            if isAwaited { give(result) }
        } catch {
            fail(error)
        }
    }

    /// Runs a method without a result.
    @inlinable
    public mutating func reply(_ body: () throws -> Void) {
        do {
            try body()
            if isAwaited { give() }
        } catch {
            fail(error)
        }
    }

    @usableFromInline
    mutating func give<Result: Codable & Sendable>(_ result: Result) {
        if let pending {
            if ReferenceScope.mayHaveReferences(Result.self) {
                pending.succeed(withoutReplicas: result)
            } else {
                pending.succeed(result)
            }
        }
        if isEncoded { encoded = Encoded(EncodedAnswer { try $0.write(result) }) }
    }

    /// Gives a result that is encoded already.
    mutating func give(encoded answer: EncodedAnswer) { encoded = Encoded(answer) }

    @usableFromInline
    mutating func give() {
        pending?.succeed(())
        if isEncoded { encoded = Encoded(.success([])) }
    }

    @usableFromInline
    package mutating func fail(_ error: any Error) {
        pending?.fail(withoutReplicas: error)
        if isEncoded { encoded = Encoded(EncodedAnswer(failure: error)) }
    }
}

// A local caller gets values as they are, except for references, which may be the replica itself.
extension PendingReply {
    func succeed(withoutReplicas result: some Sendable) {
        do { succeed(try ReferenceScope.withoutReplicas(result)) } catch { fail(error) }
    }

    func fail(withoutReplicas thrown: any Error) {
        do { fail(try ReferenceScope.withoutReplicas(thrown)) } catch { fail(error) }
    }
}
