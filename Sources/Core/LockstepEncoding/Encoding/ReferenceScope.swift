import Distributed
import Glibc
import Synchronization

/// The node or the client to which decoded actor references belong.
///
/// A thread enters a scope while it decodes a user's values, so readers carry nothing. A reference that is decoded outside all
/// scopes, as by the checks of a release, has its ID and cannot be called.
package final class ReferenceScope: Sendable {
    private struct State {
        /// Weak, because the owner keeps states and changes, which keep references.
        weak var owner: (any AnyObject & Sendable)?
        var system: (any ReferenceSystem)?
    }

    private static let threadKey = {
        var key = pthread_key_t()
        pthread_key_create(&key, nil)
        return key
    }()
    package static let ownerless = ReferenceScope()

    private let state = Mutex(State())
    private let hasEncodedReference = Atomic(false)

    package init() {}

    /// Sets the object through which the scope's references are called, before the first reference is decoded.
    package func attach(to owner: any AnyObject & Sendable) { state.withLock { $0.owner = owner } }

    /// Returns the actor system of the scope's references.
    package func system<System: ReferenceSystem>(_ type: System.Type) -> System {
        state.withLock { state in
            let system = state.system as? System ?? System.make(weakOwner: state.owner)
            state.system = system
            return system
        }
    }

    /// Returns the `userInfo` with which a type is decoded.
    static func userInfo(for type: Any.Type?) -> [CodingUserInfoKey: Any] {
        guard let system = (type as? any DistributedActor.Type)?.referenceSystem else { return [:] }
        return [.actorSystemKey: (current ?? ownerless).system(system)]
    }

    // MARK: - The scope of a thread

    /// The scope that this thread is in. The code that sets a scope must keep it alive, and restore the former value.
    package static var current: ReferenceScope? {
        get { pthread_getspecific(threadKey).map { Unmanaged<ReferenceScope>.fromOpaque($0).takeUnretainedValue() } }
        set { pthread_setspecific(threadKey, newValue.map { Unmanaged.passUnretained($0).toOpaque() }) }
    }

    /// Runs `body` in this scope.
    package func run<Value>(_ body: () throws -> Value) rethrows -> Value {
        let outer = Self.current
        Self.current = self
        defer { withExtendedLifetime(self) { Self.current = outer } }
        return try body()
    }

    /// Decodes one value in this scope.
    package func value<Value: Decodable>(in bytes: [UInt8]) throws -> Value {
        try run { try WireReader.value(in: bytes) }
    }

    // MARK: - Values that leave a replica

    func noteReference() { hasEncodedReference.store(true, ordering: .relaxed) }

    /// Returns a decoded copy of a value that has references, and any other value as it is.
    ///
    /// A reference may be the replica's `self`, whose calls would change only one replica. A decoded reference calls the group.
    package static func withoutReplicas<Value>(_ value: Value) throws -> Value {
        func copy<Concrete: Codable>(_ concrete: Concrete) throws -> Value? {
            if _isPOD(Concrete.self) { return nil }
            let probe = ReferenceScope()
            let bytes = probe.run { Result { try WireWriter.bytes(of: concrete) } }
            guard probe.hasEncodedReference.load(ordering: .relaxed) else { return nil }
            return try WireReader.value(in: bytes.get()) as Concrete as? Value
        }
        guard let codable = value as? any Codable else { return value }
        do {
            return try copy(codable) ?? value
        } catch {
            throw LockstepError(
                .noAnswer,
                "The method has run, but its \(type(of: codable)) with actor references cannot be copied: \(error). Check that type's `Codable` conformance.",
                cause: error)
        }
    }
}

/// An actor system that a ``ReferenceScope`` can make. Lockstep's system is in a module above this one.
package protocol ReferenceSystem: AnyObject, Sendable {
    /// Returns a system that calls through the owner of a scope, and does not keep that owner alive.
    static func make(weakOwner: (any AnyObject & Sendable)?) -> Self
}

extension DistributedActor {
    /// The actor's system; nil unless that is Lockstep's.
    static var referenceSystem: (any ReferenceSystem.Type)? { ActorSystem.self as? any ReferenceSystem.Type }
}
