/// A replicated actor that is notified when a client's session ends, so that it can release the client's resources.
///
/// ```swift
/// @Replicated
/// distributed actor Seats: ClientAware {
///     private var holders: [Int: SessionKey] = [:]
///
///     distributed func take(_ seat: Int) -> Bool {
///         guard let client = context.client, holders[seat] == nil else { return false }
///         holders[seat] = client
///         return true
///     }
///
///     func sessionEnded(_ session: SessionKey) {
///         holders = holders.filter { $0.value != session }
///     }
/// }
/// ```
public protocol ClientAware: ReplicatedActor {
    /// Handles the end of a session: its client has closed it or was silent for too long, or a new history of the
    /// group has begun (``HistoryID``). The call is an update, at the same position in the order on every replica, and
    /// nothing that the client has called runs after it.
    ///
    /// Among actors by key, the method runs in each stored actor that the client has updated. `delete()` lets an actor forget its clients.
    /// An update of keys in several shards may still run afterwards, and the method then runs again.
    func sessionEnded(_ session: SessionKey)
}

extension ClientAware {
    /// Tells a group that a session has ended. For actors by key it does nothing, because their shard tells each key.
    package nonisolated func note(ended session: SessionKey) {
        if actorSystem.effectOwner?.hasActorsByKey != true { runHandler(ofEnded: session) }
    }

    /// Runs the actor's own method in its isolation.
    package nonisolated func runHandler(ofEnded session: SessionKey) { inIsolation { $0.sessionEnded(session) } }
}
