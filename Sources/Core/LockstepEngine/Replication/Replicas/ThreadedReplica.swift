import LockstepProtocol

/// The poller's side of a replica that runs on a dedicated thread: it copies the delivered messages, so that the
/// senders may use that part of their rings again, and leaves the rest to the dedicated thread.
package final class ThreadedReplica: Replica {
    private let thread: DedicatedThread
    private let bulk: BulkStore?
    /// True if messages are taken beyond the backlog's limit, because the view ends.
    private var takesAll = false

    /// Makes a replica on a dedicated thread that has started.
    package init(_ thread: DedicatedThread, _ bulk: BulkStore?, _ make: @escaping @Sendable () -> ActorRunner) {
        self.thread = thread
        self.bulk = bulk
        thread.host(make)
    }

    package func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool {
        var hasDelivered = false
        // The dedicated thread makes room meanwhile.
        while var room = takesAll ? .max : thread.room() {
            while room > 0 {
                guard let message = try core.next() else { return hasDelivered }
                hasDelivered = true
                let kept = try KeptMessage(message, from: bulk)
                let inFlight = own.take(message)
                if own.isCanary { holdResults() }
                room -= thread.put(DedicatedThread.Message(kept: kept, waiting: inFlight))
            }
        }
        return hasDelivered
    }

    // The actor runs on its own thread, so delivering is always short.
    package func deliverShort(
        from core: inout OrderedMulticast, own: inout OwnMessages
    ) throws(ProtocolError) -> (hasDelivered: Bool, isMoreLeft: Bool) { (try deliver(from: &core, own: &own), false) }

    package func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void) { thread.inspect(body) }
}

extension ThreadedReplica: RunnerHost {
    package var queries: any QueryRunner { self }

    package var effects: any EffectRunner { self }

    package func command(_ body: @escaping @Sendable (ActorRunner?) -> Void) { thread.command(body) }

    package func makeFeatures() -> ReplicaFeatures {
        ReplicaFeatures(
            self, state: self, queries: self, effects: self, canary: self, skipper: self, buffer: self, thread: thread,
            runner: self)
    }
}

extension ThreadedReplica: BufferedReplica {
    package var bufferUse: ResourceUse? { thread.backlogUse }

    package func noteEnd() { takesAll = true }

    package func close() { thread.end() }
}

extension ThreadedReplica: CanaryRunner, MessageSkipper {
    func holdResults() { thread.command { $0?.canary.holdResults() } }

    func showResults() { thread.command { $0?.canary.showResults() } }

    func skip(_ message: OrderedMulticast.Message, _ inFlight: InFlight?) {
        thread.command { [kept = KeptMessage(message)] runner in kept.withMessage { runner?.skipper.skip($0, inFlight) }
        }
    }
}

extension ThreadedReplica: QueryRunner {
    package func isShort(_ query: OutgoingQuery) -> Bool { true }

    package func answer(_ queries: [OutgoingQuery]) {
        thread.command { runner in
            guard let runner else { return InFlight.queries(queries).fail(.replicaGone, queries: .replicaGone) }
            runner.queries.answer(queries)
        }
    }

    package func lendState(place: Int, hasDeliveredAll: Bool) -> LeasedState? {
        hasDeliveredAll ? thread.lendState() : nil
    }

    package func serve(_ call: MemberCall) {
        thread.command { runner in
            guard let runner else { return call.refuse(LockstepError.hasLeft.message) }
            runner.queries.serve(call)
        }
    }
}

extension ThreadedReplica: StatefulReplica {
    package func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {
        takesAll = false
        thread.command { $0?.replica.enter(view, replicas, at: level) }
    }

    package func begin(_ view: ClusterView, _ part: GroupPart) {
        takesAll = false
        thread.command { $0?.replica.begin(view, part) }
    }

    package func takeSnapshot(_ body: @escaping @Sendable (Result<ReplicaSnapshot, any Error>) -> Void) {
        thread.command { runner in
            guard let runner else { return body(.failure(StateInterruption.hasEnded)) }
            runner.replica.takeSnapshot(body)
        }
    }

    package func restore(
        from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        thread.command { runner in done(Result { try runner?.replica.restore(from: snapshot) }) }
    }

    package func execute(_ message: KeptMessage) { thread.put(DedicatedThread.Message(kept: message, waiting: nil)) }
}

extension ThreadedReplica: EffectRunner {
    package func setRunsEffects(_ runsEffects: Bool) { thread.command { $0?.effects.setRunsEffects(runsEffects) } }

    // The dedicated thread schedules the effects itself.
    package func driveEffects() -> Int64? { nil }

    package func stopEffects() { thread.command { $0?.effects.stopEffects() } }
}

extension LockstepError {
    /// The error of a query that has waited for a dedicated thread, whose replica was given up meanwhile.
    static let replicaGone = LockstepError(
        .notExecuted,
        "The query was not answered, because this node has given up its replica. Ask again, or ask another member.")
}
