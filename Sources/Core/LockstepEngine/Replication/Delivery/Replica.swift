import LockstepLog
import LockstepProtocol

/// The receiver of a shard's delivered messages. It lives on the poller's thread.
package protocol Replica: EffectRunner {
    /// Runs all deliverable messages in order; returns true if there were any.
    func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool

    /// Runs deliverable messages on a task's thread, up to the first that has not proved to be short (``MethodPace``).
    ///
    /// - Returns: Whether a message was delivered, and whether messages are left for the poller's thread.
    func deliverShort(
        from core: inout OrderedMulticast, own: inout OwnMessages
    ) throws(ProtocolError) -> (hasDelivered: Bool, isMoreLeft: Bool)

    /// True if a query has proved to be short.
    func isShort(_ query: OutgoingQuery) -> Bool

    /// Answers queries from the updates delivered so far.
    func answer(_ queries: [OutgoingQuery])

    /// Takes those leased queries that need not wait for the delivery of the received messages. This member holds its lease.
    func takeLeased(from queries: inout UnorderedQueries, place: Int)

    /// Returns the state for a reader that holds the poller's state lock; nil if the reader would have to wait. This member holds its lease.
    ///
    /// - Parameter hasDeliveredAll: True if every message that this member has received is delivered.
    func lendState(place: Int, hasDeliveredAll: Bool) -> LeasedState?

    /// Runs a call to this member alone, between two updates, perhaps later.
    func serve(_ call: MemberCall)

    /// Runs `body` between two updates, perhaps later, on the thread that has the state; `body` is given nil if the
    /// state is gone.
    func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void)

    /// Notes that the view ends: from now on deliverable messages are accepted even if there is no room.
    func noteEnd()

    /// Begins a view with `replicas`, which all support `level`.
    func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int)

    /// Tells the actor of the view that has begun, if it is ``ViewAware``.
    func note(_ change: GroupView)

    /// Begins a view in which the replica has the state.
    func begin(_ view: ClusterView, _ part: GroupPart)

    /// True if a replica that comes later has to be given the state.
    var hasState: Bool { get }

    /// Gives `body` the state after all messages that were delivered so far have run.
    func takeSnapshot(_ body: @escaping @Sendable (Result<ReplicaSnapshot, any Error>) -> Void)

    /// Restores another replica's state, perhaps later; nothing has changed if that fails.
    func restore(from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void)

    /// Runs a message that was kept until the replica had the state.
    func execute(_ message: KeptMessage)

    /// Passes over a message that ended the process of another replica, as all replicas do.
    func skip(_ message: OrderedMulticast.Message, _ waiting: InFlight?)

    /// True if another thread has still to run messages that were delivered. The shard is turned again when it has run them.
    var isBusy: Bool { get }

    /// The fill of the buffer between delivery and the actor; nil if there is none.
    var bufferUse: ResourceUse? { get }

    /// Blocks until all messages that were delivered have run.
    func waitUntilIdle()

    /// Lets tasks and the outside see the updates that a canary has run ahead.
    func showResults()

    /// Ends the replica: nothing is delivered or inspected any more.
    func close()
}

/// An object that carries out the effects of updates.
package protocol EffectRunner: AnyObject {
    /// Sets whether this member runs the group's effects.
    func setRunsEffects(_ runsEffects: Bool)

    /// Runs the effects that are ready; returns when to call again, on the monotonic clock, nil if not before the next
    /// update.
    func driveEffects() -> Int64?

    /// Cancels the running effects, because delivery has ended.
    func stopEffects()
}

extension EffectRunner {
    package func setRunsEffects(_ runsEffects: Bool) {}

    package func driveEffects() -> Int64? { nil }

    package func stopEffects() {}
}

/// The holder of a replica's state. It stays on the thread that runs the updates.
package protocol ReplicaState: AnyObject {
    /// Updates executed since the beginning.
    var updates: UInt64 { get }

    /// The error that kept the replica from being rebuilt from a snapshot, if any.
    var restoringFailure: (any Error)? { get }

    /// Returns the outcome of any member's call; `isOver` is true if the shard delivers nothing more.
    func outcome(of call: MessageID, isOver: Bool) -> CallOutcome

    /// Begins a view with `replicas`, which all support `level`.
    func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int)

    /// Tells the actor of the view that has begun, if it is ``ViewAware``.
    func note(_ change: GroupView)

    /// Returns everything that another replica needs to continue from this state.
    func takeSnapshot() throws -> ReplicaSnapshot

    /// Restores another replica's state. If it throws, nothing has changed.
    func restore(from snapshot: ReplicaSnapshot) throws

    /// The divergence of this replica from another, if there is one.
    var divergence: GroupStatus.Divergence? { get }

    /// Captures the current state, and returns a closure that hashes it on any thread. Equal states have equal hashes.
    func captureHash() -> @Sendable () -> StateHasher

    /// The numbers of pending timers and outbox entries that updates have requested.
    var effects: (timers: Int, outbox: Int) { get }

    /// Plans the timers anew, because the node's clock has jumped. Returns the due time of the first timer.
    func replanTimers() -> Timestamp?

    /// The numbers that monitoring reads.
    var figures: ReplicaFigures { get }

    /// The fill of the replica's tables that have a limit.
    var resources: [ResourceUse] { get }
}

/// A replica that can run on a dedicated thread.
package protocol MessageRunner: ReplicaState, EffectRunner {
    func answer(_ queries: [OutgoingQuery])

    /// The state as it is now; nil if there is no actor.
    var leasedState: LeasedState? { get }

    /// Marks the keys of pending updates, and returns all marks; nil if any state may change.
    ///
    /// - Parameters:
    ///   - records: The records that have become pending since the last call of this method.
    ///   - applied: The index of the last entry that has run.
    func markKeys(of records: [LogRecord], after applied: UInt64) -> PendingKeys?

    /// Answers those queries whose keys are not marked, and leaves the other queries unanswered.
    func answer(_ queries: [OutgoingQuery], passing marks: PendingKeys)

    /// Runs a call to this member alone.
    func serve(_ call: MemberCall)

    /// Enters a history of the group, between two updates.
    func enter(_ history: HistoryID)

    /// Frees the state of a replica that this node no longer has.
    func discardState()

    /// Asks all replicas for their ballots, at one position of the group's order.
    func requestBallots(for poll: AuditPoll)

    /// Logs why the replica has stopped serving, and saves its state in a file.
    func saveEvidence(because reason: String)

    /// Runs one message.
    func run(_ message: OrderedMulticast.Message, _ waiting: InFlight?)

    /// Passes over a message that ended the process of another replica.
    func skip(_ message: OrderedMulticast.Message, _ waiting: InFlight?)

    /// Hides the next updates from tasks and the outside until ``showResults()``.
    func holdResults()

    func showResults()

    /// The entries of a durable group whose methods do not run.
    var skippedEntries: Set<LogEntryID> { get set }

    /// Runs the entries of a durable group's record, and answers the callers that wait for them, by their indices.
    /// Stops early if `slice` ends, but not before the first entry. Returns the index of the last entry that has run.
    @discardableResult
    func run(_ record: LogRecord, _ callers: [WaitingCallers.Entry], within slice: ReplaySlice?) -> UInt64

    /// Captures the state for a snapshot.
    func captureLogged() -> LoggedState

    /// Begins to load a snapshot. The snapshot and the records after it stay hidden from tasks and other members.
    ///
    /// - Returns: A closure that decodes the state on any thread. Its result puts that state in place, on the actor's thread.
    func beginReplay(from state: LoggedState) throws -> @Sendable () throws -> @Sendable () -> Void

    /// Ends a replay. `executed` counts the messages of each replica in the present view.
    func endReplay(executed: [UInt64])
}

/// A replica that runs an actor, itself or on a dedicated thread.
package protocol RunnerHost: Replica {
    /// Runs a closure on the actor's thread, after all earlier ones. It is given nil if the actor is gone.
    func command(_ body: @escaping @Sendable ((any MessageRunner)?) -> Void)
}

extension RunnerHost {
    package func begin(_ view: ClusterView, _ part: GroupPart) {
        if let history = part.history { command { $0?.enter(history) } }
        enter(view, part.members, at: part.level)
        if let change = part.change { note(change) }
    }
}

extension MessageRunner {
    func serve(_ call: MemberCall) { call.refuse("The group has no methods. Call a group that hosts an actor.") }
}

extension Replica {
    package func begin(_ view: ClusterView, _ part: GroupPart) {
        enter(view, part.members, at: part.level)
        if let change = part.change { note(change) }
    }

    package func deliverShort(
        from core: inout OrderedMulticast, own: inout OwnMessages
    ) throws(ProtocolError) -> (hasDelivered: Bool, isMoreLeft: Bool) { (try deliver(from: &core, own: &own), false) }

    package func isShort(_ query: OutgoingQuery) -> Bool { true }

    package func execute(_ message: KeptMessage) {}

    package func skip(_ message: OrderedMulticast.Message, _ waiting: InFlight?) {
        preconditionFailure("only a group with a canary passes over a message")
    }

    package func answer(_ queries: [OutgoingQuery]) {}

    package func takeLeased(from queries: inout UnorderedQueries, place: Int) {}

    package func lendState(place: Int, hasDeliveredAll: Bool) -> LeasedState? { nil }

    package func serve(_ call: MemberCall) {
        call.refuse("The group has no methods. Call a group that hosts an actor.")
    }

    package var isBusy: Bool { false }

    package var bufferUse: ResourceUse? { nil }

    package func waitUntilIdle() {}

    package func showResults() {}

    package func noteEnd() {}

    package func close() {}

    package var hasState: Bool { false }
}

extension Replica where Self: ReplicaState {
    package func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void) { body(self) }

    package func takeSnapshot(_ body: @escaping @Sendable (Result<ReplicaSnapshot, any Error>) -> Void) {
        body(Result { try takeSnapshot() })
    }

    package func restore(
        from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        done(Result { try restore(from: snapshot) })
    }
}

extension ReplicaState {
    package var divergence: GroupStatus.Divergence? { nil }

    package func captureHash() -> @Sendable () -> StateHasher { { StateHasher() } }

    package var restoringFailure: (any Error)? { nil }

    package func outcome(of call: MessageID, isOver: Bool) -> CallOutcome { .unknown }

    package func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {}

    package func note(_ change: GroupView) {}

    package func takeSnapshot() throws -> ReplicaSnapshot {
        ReplicaSnapshot(updates: updates, executed: [], state: .captured(StateWriter().finish()))
    }

    package func restore(from snapshot: ReplicaSnapshot) throws {}

    package var effects: (timers: Int, outbox: Int) { (0, 0) }

    package func replanTimers() -> Timestamp? { nil }

    package var figures: ReplicaFigures { ReplicaFigures(updates: updates, calls: updates) }

    package var resources: [ResourceUse] { [] }
}

/// The status of a replica, taken between two updates.
struct ReplicaStatus: Sendable {
    let figures: ReplicaFigures
    /// Hashes the state as it was when the status was taken, on any thread; nil unless that was asked for.
    let hashState: (@Sendable () -> StateHasher)?
    let effects: (timers: Int, outbox: Int)

    init(_ replica: any ReplicaState, hashingState: Bool) {
        figures = replica.figures
        hashState = hashingState ? replica.captureHash() : nil
        effects = replica.effects
    }
}
