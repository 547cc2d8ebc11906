import Distributed

/// Collects the arguments of a call through an actor reference.
@_documentation(visibility: internal)
public struct LockstepInvocationEncoder: DistributedTargetInvocationEncoder {
    /// Arguments can be encoded and cross threads.
    public typealias SerializationRequirement = any Codable & Sendable

    /// The values stay unencoded, because only the actor's schema says which are keys.
    var arguments: [any Codable & Sendable] = []

    /// Accepts only the `Self` of a protocol: replicated methods are not generic.
    public mutating func recordGenericSubstitution<T>(_ type: T.Type) throws {
        if type is any DistributedActor.Type { return }
        throw LockstepError(.unsupported, "Replicated methods cannot be generic. Use concrete types.")
    }

    /// Records the next argument.
    public mutating func recordArgument<Value: Codable & Sendable>(_ argument: RemoteCallArgument<Value>) throws {
        arguments.append(argument.value)
    }

    /// Nothing to record: the call gets the type of the result too.
    public mutating func recordReturnType<R: Codable & Sendable>(_ type: R.Type) throws {}

    /// Nothing to record: an error brings its own type.
    public mutating func recordErrorType<E: Error>(_ type: E.Type) throws {}

    /// Nothing left to do.
    public mutating func doneRecording() throws {}
}

/// Required by Swift and never used: incoming calls are dispatched by method number, never by name.
@_documentation(visibility: internal)
public struct LockstepInvocationDecoder: DistributedTargetInvocationDecoder {
    /// The requirement on the types of decoded arguments.
    public typealias SerializationRequirement = any Codable & Sendable

    /// Always throws.
    public mutating func decodeGenericSubstitutions() throws -> [any Any.Type] { throw unused }

    /// Always throws.
    public mutating func decodeNextArgument<Argument: Codable & Sendable>() throws -> Argument { throw unused }

    /// Always throws.
    public mutating func decodeErrorType() throws -> (any Any.Type)? { throw unused }

    /// Always throws.
    public mutating func decodeReturnType() throws -> (any Any.Type)? { throw unused }

    private var unused: LockstepError {
        LockstepError(.unsupported, "Replicated actors are not run through executeDistributedTarget.")
    }
}

/// Required by Swift and never used.
@_documentation(visibility: internal)
public struct LockstepResultHandler: DistributedTargetInvocationResultHandler {
    /// The requirement on the types of results.
    public typealias SerializationRequirement = any Codable & Sendable

    /// Does nothing.
    public func onReturn<Success: Codable & Sendable>(value: Success) async throws {}

    /// Does nothing.
    public func onReturnVoid() async throws {}

    /// Does nothing.
    public func onThrow<Err: Error>(error: Err) async throws {}
}
