import LockstepFabric

/// The instance of the actor that a replica runs at present, and the means to replace that instance.
final class ActorInstance<Actor: ReplicatedActor> {
    /// A view, the replicas in that view, and the level that they all support.
    typealias Epoch = (view: ClusterView, replicas: [ClusterView.Member], level: Int)

    @exclusivity(unchecked) private(set) var actor: Actor
    /// The actor system of `actor`.
    @exclusivity(unchecked) private(set) var system: LockstepSystem
    /// The view that the replica is in; nil before the first view.
    private(set) var epoch: Epoch?
    /// Makes another instance of the actor, in its initial state.
    private let make: @Sendable () throws -> Actor
    /// The state that a replaced instance gets, so that it releases `self`; nil if the actor cannot store `self`.
    private let initialState: CapturedState?
    /// Takes the outcome of each call in a batch of this node.
    private let batchReply = PendingReply()
    private let queue: SendQueue
    private let watch: MethodWatch
    private let metrics: GroupMetrics
    private let crashNote: CrashNote?

    init(
        _ actor: Actor, _ queue: SendQueue, _ watch: MethodWatch, _ metrics: GroupMetrics, crashNote: CrashNote?,
        make: @escaping @Sendable () throws -> Actor
    ) {
        self.actor = actor
        system = actor.actorSystem
        self.make = make
        let mayStoreItself = actor.actorSystem.referencedTypes.contains { $0 == Actor.self }
        initialState = mayStoreItself ? actor.inIsolationOfItsMaker(InstanceState<Actor>.capture(of:)) : nil
        self.queue = queue
        self.watch = watch
        self.metrics = metrics
        self.crashNote = crashNote
    }

    deinit { releaseState() }

    /// Begins a view with `replicas`, which all support `level`.
    func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {
        epoch = (view, replicas, level)
        system.enter(view, replicas, at: level)
    }

    // MARK: - Replacing the instance

    /// Captures the current state, which any thread may then encode.
    func captureState() -> CapturedState {
        var state = actor.inIsolation(InstanceState<Actor>.capture(of:))
        watch.watchCopies(of: &state)
        return state
    }

    /// Makes another instance of the actor for this replica, not yet shared.
    func makeAnother() throws -> Actor {
        let other = try make()
        if let (view, replicas, level) = epoch { other.actorSystem.enter(view, replicas, at: level) }
        return other
    }

    /// Replaces the actor by another instance.
    func use(_ other: Actor) {
        releaseState()
        actor = other
        system = other.actorSystem
    }

    /// Replaces the actor by an instance in its initial state.
    func discardState() {
        // Discarding only frees memory: a spare serves no call, and gets a new state before it is a replica again.
        guard let empty = try? makeAnother() else { return }
        // Freeing a large state takes long.
        BlockingThread.run(named: "lockstep-state") { [former = actor] in withExtendedLifetime(former) {} }
        use(empty)
    }

    /// Gives the actor, which runs no further call, its initial state again. An instance that has stored `self` in its state would
    /// otherwise keep itself, and its node, in memory for ever.
    private func releaseState() {
        guard let initial = initialState else { return }
        func reset(_ actor: isolated Actor) throws {
            var reader = try StateReader(initial.encoded())
            try actor.readState(from: &reader)
        }
        // A failure only leaves memory in use.
        try? actor.inIsolationOfItsMaker(reset)
    }

    // MARK: - Running methods

    /// Runs a method; the result is for the member that asked, if all were asked.
    @discardableResult
    func execute(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ pending: PendingReply?, on actor: isolated Actor
    ) -> EncodedAnswer? {
        execute(header, payload, pending, tracedBy: header.baggage(in: payload)[...], on: actor)
    }

    /// Runs a method with the given tracing baggage; returns its encoded answer if the kind of call needs one.
    func execute(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ pending: PendingReply?,
        tracedBy baggage: Slice<UnsafeRawBufferPointer>, on actor: isolated Actor
    ) -> EncodedAnswer? {
        var delivery = Delivery(header, payload, pending: pending)
        if baggage.isEmpty {
            deliver(&delivery, on: actor)
        } else {
            system.withBaggage(Array(baggage)) { deliver(&delivery, on: actor) }
        }
        // Copying an absent answer takes longer than many methods do.
        return header.kind.isEncoded ? delivery.answer : nil
    }

    /// Runs a call, or the calls of a batch.
    @inline(__always)
    func deliver(_ delivery: inout Delivery, on actor: isolated Actor) {
        if delivery.method == RuntimeMethod.batch {
            deliver(batch: &delivery, on: actor)
        } else {
            actor.deliver(&delivery)
        }
    }

    private func deliver(batch: inout Delivery, on actor: isolated Actor) {
        let reply = batch.pending == nil ? nil : batchReply
        var outcomes = BatchOutcomes()
        var encoded = WireWriter()
        let isEncoded = batch.isEncoded
        var count = 0
        CallList.forEachWithBaggage(of: batch.method, in: batch.reader.buffer) { method, arguments, baggage in
            var call = isEncoded ? Delivery(encoding: method, arguments, reply) : Delivery(method, arguments, reply)
            if let baggage { system.withBaggage(Array(baggage)) { actor.deliver(&call) } } else { actor.deliver(&call) }
            count += 1
            if let reply { outcomes.all.append(reply.takeOutcome()) }
            if isEncoded { BatchOutcomes.write(call.answer ?? .success([]), to: &encoded) }
        }
        metrics.noteCalls(inOneUpdate: count)
        batch.pending?.succeed(outcomes)
        guard isEncoded else { return }
        BatchOutcomes.write(nil, to: &encoded)
        batch.give(encoded: .success(encoded.bytes))
    }

    /// Re-evaluates the conditions of the tasks that wait for a state, from outside the actor's isolation.
    func noteChange() {
        nonisolated(unsafe) let instance = self
        actor.inIsolation { instance.noteChange(on: $0) }
    }

    /// Re-evaluates the conditions of the tasks that wait for a state.
    @inline(__always)
    func noteChange(on actor: isolated Actor) {
        if !queue.waiters.isEmpty { lookAgain(on: actor) }
    }

    private func lookAgain(on actor: isolated Actor) {
        guard !system.isReplaying else { return }
        // A crash in the condition of a task is no fault of the update.
        crashNote?.mark(nil)
        system.beginQuery(from: system.place)
        queue.waiters.look(at: actor, hidden: queue.hidden)
        system.end()
    }

    /// Reports the method that has just ended if it took long, and starts the timing of the next method.
    @inline(__always)
    func reportIfSlow(_ method: UInt32) {
        if watch.endTiming() { reportSlow(method) }
    }

    private func reportSlow(_ method: UInt32) {
        watch.reportSlow(method, isReplaying: system.isReplaying) {
            system.hasAttemptedLastUpdate ? actor.inIsolation(InstanceState<Actor>.capture(of:)).largeProperties : []
        }
    }
}

extension LockstepError {
    /// The error of a call whose message this release cannot decode.
    static var unreadableCall: LockstepError {
        LockstepError(.decodingFailed, "The call is in a format of another release. Run one release on all members.")
    }
}

extension ActorSchema {
    /// Returns a method's name for messages, or its number if this release lacks the method.
    func name(ofMethod number: UInt32) -> String { method(numbered: number)?.name ?? Self.text(ofNumber: number) }
}
