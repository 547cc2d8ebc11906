import LockstepProtocol

/// The poller's side of a replica that runs on a dedicated thread: it copies the delivered messages, so that the
/// senders may use that part of their rings again, and leaves the rest to the dedicated thread.
package final class ThreadedReplica: RunnerHost {
    private let thread: DedicatedThread
    private let queue: SendQueue
    /// True if messages are taken beyond the backlog's limit, because the view ends.
    private var takesAll = false

    /// Makes a replica on a dedicated thread that has started.
    package init(_ thread: DedicatedThread, _ queue: SendQueue, _ make: @escaping @Sendable () -> any MessageRunner) {
        self.thread = thread
        self.queue = queue
        thread.host(make)
    }

    package func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool {
        var hasDelivered = false
        // The dedicated thread makes room meanwhile.
        while var room = takesAll ? .max : thread.room() {
            while room > 0 {
                guard let message = try core.next() else { return hasDelivered }
                hasDelivered = true
                let kept = try KeptMessage(message, of: queue)
                let inFlight = own.take(message)
                if own.isCanary { thread.command { $0?.holdResults() } }
                room -= thread.put(DedicatedThread.Message(kept: kept, waiting: inFlight))
            }
        }
        return hasDelivered
    }

    package func skip(_ message: OrderedMulticast.Message, _ inFlight: InFlight?) {
        thread.command { [kept = KeptMessage(message)] replica in kept.withMessage { replica?.skip($0, inFlight) } }
    }

    package func command(_ body: @escaping @Sendable ((any MessageRunner)?) -> Void) { thread.command(body) }

    package var isBusy: Bool { thread.isBusy() }

    package var bufferUse: ResourceUse? { thread.backlogUse }

    package func waitUntilIdle() { thread.waitUntilIdle() }

    package func showResults() { thread.command { $0?.showResults() } }

    package func answer(_ queries: [OutgoingQuery]) {
        thread.command { replica in
            guard let replica else { return InFlight.queries(queries).fail(.replicaGone, queries: .replicaGone) }
            replica.answer(queries)
        }
    }

    package func lendState(place: Int, hasDeliveredAll: Bool) -> LeasedState? {
        hasDeliveredAll ? thread.lendState() : nil
    }

    package func serve(_ call: MemberCall) {
        thread.command { replica in
            guard let replica else { return call.refuse(LockstepError.hasLeft.message) }
            replica.serve(call)
        }
    }

    package func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void) { thread.inspect(body) }

    package func noteEnd() { takesAll = true }

    package func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {
        takesAll = false
        thread.command { $0?.enter(view, replicas, at: level) }
    }

    package func note(_ change: GroupView) { thread.command { $0?.note(change) } }

    package var hasState: Bool { true }

    package func takeSnapshot(_ body: @escaping @Sendable (Result<ReplicaSnapshot, any Error>) -> Void) {
        thread.inspect { state in
            body(
                Result {
                    guard let state else { throw StateInterruption.hasEnded }
                    return try state.takeSnapshot()
                }
            )
        }
    }

    package func restore(
        from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        thread.command { replica in done(Result { try replica?.restore(from: snapshot) }) }
    }

    package func execute(_ message: KeptMessage) { thread.put(DedicatedThread.Message(kept: message, waiting: nil)) }

    // The dedicated thread schedules the effects itself.
    package func setRunsEffects(_ runsEffects: Bool) { thread.command { $0?.setRunsEffects(runsEffects) } }

    package func stopEffects() { thread.command { $0?.stopEffects() } }

    package func close() { thread.end() }
}

extension LockstepError {
    /// The error of a query that has waited for a dedicated thread, whose replica was given up meanwhile.
    static let replicaGone = LockstepError(
        .notExecuted,
        "The query was not answered, because this node has given up its replica. Ask again, or ask another member.")
}
