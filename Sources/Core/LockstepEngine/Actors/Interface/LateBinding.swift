import Distributed
import Synchronization

/// The connection of a decoded handle with its actor. It is found at the handle's first use, because a replica must decode a handle whether or
/// not its node hosts that actor.
package final class LateBinding<Connection: Sendable>: Sendable {
    private struct State {
        var connection: Connection?
        var failure: LockstepError?
    }

    package let name: GroupID
    /// The system of the node or the client to which the handle belongs; nil for a handle that was made from a name.
    private let system: LockstepSystem?
    private let find: @Sendable (any ReferenceDirectory) throws(LockstepError) -> Connection
    private let state = Mutex(State())

    package init(
        _ name: GroupID, in system: LockstepSystem?,
        find: @escaping @Sendable (any ReferenceDirectory) throws(LockstepError) -> Connection
    ) {
        self.name = name
        self.system = system
        self.find = find
    }

    /// The scope in which results are decoded.
    package var referenceScope: ReferenceScope { system?.directory()?.scope ?? .ownerless }

    /// The connection. Once it has been found, it stays the same.
    package var connection: Connection {
        get throws(LockstepError) {
            if let connection = state.withLock({ $0.connection }) { return connection }
            do {
                let found = try find(directory)
                return state.withLock { state in
                    let first = state.connection ?? found
                    state.connection = first
                    return first
                }
            } catch {
                state.withLock { $0.failure = error }
                throw error
            }
        }
    }

    /// The error with which ``connection`` has last failed.
    var failure: LockstepError {
        guard let failure = state.withLock({ $0.failure }) else { preconditionFailure("a search must have failed") }
        return failure
    }

    private var directory: any ReferenceDirectory {
        get throws(LockstepError) {
            if let directory = system?.directory() { return directory }
            throw LockstepError(
                .notMember,
                "This handle of \"\(name)\" belongs to no running node or client, so a task cannot call it. Use the handle that `node.host` or the client returns."
            )
        }
    }
}

extension Decoder {
    /// The system of the node or the client to which decoded handles belong.
    package var actorSystem: LockstepSystem? {
        userInfo[.actorSystemKey] as? LockstepSystem ?? ReferenceScope.current?.system(LockstepSystem.self)
    }

    /// Decodes the stored form of a handle without a key.
    package func decodeName() throws -> GroupID {
        let id = try singleValueContainer().decode(ActorID.self)
        guard id.key == nil else {
            throw DecodingError.dataCorrupted(
                DecodingError.Context(
                    codingPath: codingPath, debugDescription: "\"\(id)\" has a key, and the handle has none."))
        }
        return id.group
    }
}
