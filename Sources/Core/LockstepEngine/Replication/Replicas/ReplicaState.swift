/// The state of a replica, as an inspection sees it between two updates. It stays on the thread that runs the updates.
package protocol ReplicaState: AnyObject {
    /// The numbers that monitoring reads.
    var figures: ReplicaFigures { get }
}

/// The state of an actor's replica, as an inspection sees it.
package protocol ActorReplicaState: ReplicaState {
    /// The error that kept the replica from being rebuilt from a snapshot, if any.
    var restoringFailure: (any Error)? { get }

    /// Returns the outcome of any member's call; `isOver` is true if the group delivers nothing more.
    func outcome(of call: MessageID, isOver: Bool) -> CallID.Outcome

    /// Captures the current state, and returns a closure that hashes it on any thread. Equal states have equal hashes.
    func captureHash() -> @Sendable () -> StateHasher

    /// The numbers of pending timers and outbox entries that updates have requested.
    var effectCounts: (timers: Int, outbox: Int) { get }

    /// Plans the timers anew, because the node's clock has jumped. Returns the due time of the first timer.
    func replanTimers() -> Timestamp?

    /// The fill of the replica's tables that have a limit.
    var resources: [ResourceUse] { get }
}

/// The status of a replica, taken between two updates.
struct ReplicaStatus: Sendable {
    let figures: ReplicaFigures
    /// Hashes the state as it was when the status was taken, on any thread; nil unless that was asked for.
    let hashState: (@Sendable () -> StateHasher)?
    let effects: (timers: Int, outbox: Int)

    init(_ replica: any ReplicaState, hashingState: Bool) {
        figures = replica.figures
        if let actor = replica as? any ActorReplicaState {
            hashState = hashingState ? actor.captureHash() : nil
            effects = actor.effectCounts
        } else {
            // The state of a raw group belongs to its receivers, so all members report the hash of an empty state.
            let hashEmptyState: @Sendable () -> StateHasher = { StateHasher() }
            hashState = hashingState ? hashEmptyState : nil
            effects = (timers: 0, outbox: 0)
        }
    }
}
