import CLockstep
import Distributed
import LockstepFabric
import Logging
import Synchronization

/// The distributed actor system of replicated actors: a node and a client each have one. An update through a
/// reference runs on every replica.
///
/// ```swift
/// let inventory = try Inventory.resolve(id: "inventory", using: node.actorSystem)
/// try await inventory.receive(5, of: "bolt")   // on every replica, also where one lives in this process
/// ```
public final class LockstepSystem: DistributedActorSystem {
    /// An actor's identity is its group, and perhaps a key.
    public typealias ActorID = LockstepEncoding.ActorID
    /// Arguments and results can be encoded and cross threads.
    public typealias SerializationRequirement = any Codable & Sendable
    /// Collects the arguments of a call.
    public typealias InvocationEncoder = LockstepInvocationEncoder
    /// Not used: calls are run by number.
    public typealias InvocationDecoder = LockstepInvocationDecoder
    /// Not used: results go straight to the caller's task.
    public typealias ResultHandler = LockstepResultHandler

    /// Returns the directory through which references are called; nil if its node or client is gone.
    package let directory: @Sendable () -> (any ReferenceDirectory)?
    /// The group of the replica; an empty name in a system without a replica.
    package let group: GroupID
    /// The types of the references in the schema of the replica.
    let referencedTypes: [Any.Type]
    /// The scope in which the replica runs; nil if its schema has no references.
    let referenceScope: ReferenceScope?
    // The registry, the poller and the running call are nil in a system that only calls references, and so runs no replica.
    private let registry: GroupRegistry!
    /// The poller that runs the replica, unless the replica has a dedicated thread.
    private let poller: Poller!
    let dedicatedThread: DedicatedThread?
    /// The database of a durable actor with stored maps. It is set before the instance is shared.
    nonisolated(unsafe) var database: (any StateDatabase)?
    /// The feed to which the replica publishes; nil for a system without one.
    private let changes: ChangeFeed?
    /// The callers that wait for the replica's state; nil for a system without such callers.
    package let waiters: StateWaiters?
    /// The group whose replica is being made with this system, until it is made.
    private let hosting: Mutex<GroupID?>
    /// False for the system of a node, with which references are resolved.
    private let isOfReplica: Bool
    /// The context and effects of the running call. Only the replica's thread accesses them.
    private nonisolated(unsafe) let running: ThreadBound<Running>!

    private struct Running {
        var context: UpdateContext
        var effects = Effects()
        /// The number of effects that this update has requested.
        var leftCount = 0
        /// The first error that has kept the running method from leaving work.
        var leaveFailure: (any Error)?
        /// The number of the running update's method; nil in a handler.
        var method: UInt32?
        /// Nil unless the running method is rolled back if it throws.
        var attempt: Attempt?
        /// The work for whose room the running timer has to wait.
        var awaitedRoom: DeferredWork?
        /// True inside ``LockstepSystem/checkingLimits(_:)``.
        var isCheckingLimits = false
        weak var effectOwner: (any EffectOwner)?
        weak var keyFinder: (any KeyFinder)?
        var passedKeys: PendingKeys?
        var wasContextRead = false
        var awaitedKey: UInt64?
        var hasWaited = false
        var baggage: [UInt8]?
        var lastChanges = ChangeFeed.LastChanges()
        var phase = Phase.outside
        var origin = CallOrigin.task
        var generation: UInt16?
        var protocolMethods: Set<UInt32> = []
        var skipError: LockstepError?
        var isReplaying = false
        var resultsHash: UInt64?
        /// The version of the last update in which a method was ready to be rolled back.
        var attemptedVersion: UInt64?
        /// The number of methods that have begun in the running entry of a log; nil in a group in memory.
        var callsOfEntry: UInt64?
        /// The numbers of that entry's calls that have crashed the members, and the calls that were skipped for that reason.
        var crashedCalls: [UInt64] = []
        var skippedCalls: [EncodedCall] = []
        /// The time until which the running timer or handler must wait, because such calls have crashed the members.
        var endOfRefusal: Timestamp?
        /// The replicas of the group, and this node's place among them.
        var replicas: [ClusterView.Member]
        var place: Int
    }

    private enum Phase {
        case outside
        case query
        case update
    }

    package init(
        _ registry: GroupRegistry, hosting: GroupID? = nil, on poller: Poller? = nil,
        in dedicatedThread: DedicatedThread? = nil,
        publishingTo queue: SendQueue? = nil, referencing referencedTypes: [Any.Type] = []
    ) {
        let references = registry.references
        directory = { references }
        self.referencedTypes = referencedTypes
        referenceScope = referencedTypes.isEmpty ? nil : references.scope
        self.registry = registry
        changes = queue?.changes
        waiters = queue?.waiters
        self.poller = poller ?? registry.pollers.first
        self.dedicatedThread = dedicatedThread
        self.hosting = Mutex(hosting)
        isOfReplica = hosting != nil
        group = hosting ?? GroupID("")
        let view = registry.view
        let context = UpdateContext(view: view, group: group)
        running = ThreadBound(Running(context: context, replicas: view.members, place: view.rank))
    }

    /// Creates a system that only calls references.
    package init(directory: @escaping @Sendable () -> (any ReferenceDirectory)?) {
        self.directory = directory
        referencedTypes = []
        referenceScope = nil
        registry = nil
        poller = nil
        dedicatedThread = nil
        changes = nil
        waiters = nil
        hosting = Mutex(nil)
        isOfReplica = false
        group = GroupID("")
        running = nil
    }

    // MARK: - The call that runs

    /// The context of the update or query that this system's replica runs; the actor's own `context`.
    public var context: UpdateContext {
        get {
            checkInside()
            running.value.wasContextRead = true
            var context = running.value.context
            context.writingLogger = writesLinesOfCall ? logger : nil
            return context
        }
        set {
            checkInside()
            running.value.context = newValue
        }
    }

    /// True if this replica logs for all replicas.
    private var writesLinesOfUpdates: Bool { !isReplaying && place == 0 }

    /// True if this replica logs for the running call. A query that passes pending updates runs again, because it has read the context.
    private var writesLinesOfCall: Bool { running.value.phase == .query ? passedKeys == nil : writesLinesOfUpdates }

    /// The `now` of ``context``, also between two calls.
    var timeOfLastUpdate: Timestamp { running.value.context.now }

    private func checkInside() {
        checkIsolated()
        precondition(running.value.phase != .outside, "`context` may be used only while an update or a query runs")
    }

    /// Stops the process on any thread but the replica's own.
    func checkIsolated() {
        if let dedicatedThread { dedicatedThread.checkIsolated() } else { poller.checkIsolated() }
    }

    /// Lets an update schedule an effect or a timer under a new ID.
    func leave(_ body: (EffectID, Timestamp, inout Effects) throws -> Void) throws -> EffectID {
        checkMayLeave()
        let id = nextEffectID
        try body(id, running.value.context.now, &running.value.effects)
        running.value.leftCount += 1
        return id
    }

    /// Returns a new ID for work of the running update.
    package func reserveEffectID() -> EffectID {
        defer { running.value.leftCount += 1 }
        return nextEffectID
    }

    /// The shard that takes over the work of keyed methods; nil in a group without shards.
    package var effectOwner: (any EffectOwner)? {
        get { running.value.effectOwner }
        set { running.value.effectOwner = newValue }
    }

    /// The shard that finds the keys of calls; nil if every call may use all state.
    package var keyFinder: (any KeyFinder)? {
        get { running.value.keyFinder }
        set { running.value.keyFinder = newValue }
    }

    /// The keys of the pending updates that the running query passes; nil if it passes no update.
    package internal(set) var passedKeys: PendingKeys? {
        get { running.value.passedKeys }
        set { running.value.passedKeys = newValue }
    }

    /// The key for which the running query has found no news: see ``QueryMode/waiting``.
    package var awaitedKey: UInt64? {
        get { running.value.awaitedKey }
        set { running.value.awaitedKey = newValue }
    }

    /// True if the running query has waited for its key, and the key has had no news since then but those of the last update.
    package var hasWaited: Bool {
        get { running.value.hasWaited }
        set { running.value.hasWaited = newValue }
    }

    /// The tracing baggage of the running call; nil if it has none.
    package var baggage: [UInt8]? { running.value.baggage }

    /// Runs a call in the tracing context of its own caller.
    package func withBaggage<Value>(_ baggage: [UInt8]?, _ call: () -> Value) -> Value {
        guard baggage != running.value.baggage else { return call() }
        let former = exchange(&running.value.baggage, with: baggage)
        defer { running.value.baggage = former }
        return CallBaggage.with(baggage, call)
    }

    /// Ends the waits for the news of a key.
    package func wakeWatchers(of key: UInt64) {
        // No waiter looks at a replica between the updates of a replay.
        if isReplaying { waiters?.dismissParked(of: key...key) } else { waiters?.wake(after: .change(of: key)) }
    }

    /// True if ``context`` was read since this was last set to false.
    package var wasContextRead: Bool {
        get { running.value.wasContextRead }
        set { running.value.wasContextRead = newValue }
    }

    private var nextEffectID: EffectID {
        let context = running.value.context
        let place = EffectID.Place(version: context.version, index: running.value.leftCount, history: context.history)
        return EffectID(group: context.group, place: place)
    }

    /// Cancels a timer or an external effect; returns false if it is not pending.
    func cancel(_ id: EffectID) -> Bool {
        checkMayLeave()
        let wasPending = effectOwner?.cancel(id, in: self) ?? cancel(effect: id)
        if wasPending { noteForComparison(request: "cancellation", id) }
        return wasPending
    }

    /// Takes an external effect from the group; returns false if it is not pending.
    package func cancel(effect id: EffectID) -> Bool {
        guard id.group == group, let effect = running.value.effects.outbox.withdraw(effectAt: id.place) else {
            return false
        }
        ifUndone { $0.outbox.add(effect, at: id.place) }
        return true
    }

    /// Cancels the timer with a name, of the running keys or of the group; returns false if there is no such timer.
    func cancelTimer(_ name: String) -> Bool {
        checkMayLeave()
        let wasPending = effectOwner?.cancelTimer(name) == true || cancelTimer(ofGroup: name)
        if wasPending { noteForComparison(["cancelled timer": name]) }
        return wasPending
    }

    /// Takes a timer from the group; returns false if it is not pending.
    @discardableResult
    func cancelTimer(ofGroup name: String) -> Bool {
        guard let place = running.value.effects.timers.places[name] else { return false }
        cancelTimer(at: place)
        return true
    }

    /// Takes a timer of the runtime from the group, if it is pending.
    package func cancelTimer(_ id: EffectID) { cancelTimer(at: id.place) }

    private func cancelTimer(at place: EffectID.Place) {
        guard let timer = running.value.effects.timers.take(place) else { return }
        ifUndone { [now = timeOfLastUpdate] in $0.timers.setAgain(timer, at: place, present: now) }
    }

    /// Publishes an update's change, at once or when its keyed method ends.
    func publish(_ change: some Codable & Sendable, to clients: Set<SessionKey>? = nil) {
        checkMayLeave()
        noteForComparison(change)
        if effectOwner?.take(change: change, for: clients) == true { return }
        guard isAttempting else { return publishToGroup(change, to: clients) }
        running.value.attempt?.changes.append((change, clients))
    }

    /// Publishes a change to the group's readers on this node.
    ///
    /// - Parameter size: The size of the encoded change, if the caller knows it.
    package func publishToGroup(_ change: some Codable & Sendable, size: Int? = nil, to clients: Set<SessionKey>?) {
        running.value.lastChanges.add(at: version)
        guard let changes, !isReplaying else { return }
        let clients = clients.map { running.value.effects.sessions.keys(of: $0) }
        changes.append(
            ReferenceScope.handingOut(change), size: size ?? WireWriter.size(of: change), at: lastCursor, for: clients)
    }

    private func checkMayLeave() {
        checkIsolated()
        precondition(
            running.value.phase == .update,
            "only a running update may add or cancel an effect, or publish a change"
        )
    }

    /// Stops the process unless a condition is running on the replica.
    func checkAsked() {
        checkIsolated()
        precondition(running.value.phase == .query, "the queries of a replica may be asked only while a condition runs")
    }

    /// True while the replica runs updates from its log again. They publish nothing.
    var isReplaying: Bool {
        get { running.value.isReplaying }
        set { running.value.isReplaying = newValue }
    }

    /// The caller of the running update.
    package var origin: CallOrigin {
        get { running.value.origin }
        set { running.value.origin = newValue }
    }

    /// The ``CallHeader/generation`` of the running update.
    package var generation: UInt16? { running.value.generation }

    /// The methods by which a shard talks to other shards. They run even in a skipped update, because other shards count on them.
    package var protocolMethods: Set<UInt32> {
        get { running.value.protocolMethods }
        set { running.value.protocolMethods = newValue }
    }

    /// The error that replaces the actor's own methods while one of ``protocolMethods`` runs in a skipped update; otherwise nil.
    package var skipError: LockstepError? {
        get { running.value.skipError }
        set { running.value.skipError = newValue }
    }

    /// The node's logger.
    package var logger: Logger { registry.logger }

    /// The bytes that this node may still allocate. They differ between replicas, so no update may depend on them.
    package var spareMemoryBytes: Int { registry.spareMemoryBytes.load(ordering: .relaxed) }

    /// Logs the error of a timer that a shard has postponed.
    package func noteTimer(_ outcome: EncodedOutcome) {
        guard case .failure(let error) = outcome.answer, skipError != nil || writesLinesOfUpdates else {
            return
        }
        registry.logger.error(
            "a timer's method has thrown", metadata: ["group": "\(context.group)", "error": "\(error.message)"])
    }

    /// The incarnation of this node.
    package var incarnation: UInt64 { registry.view.me.incarnation }

    /// The number of the last update.
    var version: UInt64 { running.value.context.version }

    /// The sum of the hashes of the updates' results, errors, changes and requests; nil unless the replicas run different builds.
    ///
    /// The sum is part of a snapshot. So the first comparison of a replica also covers the updates that it has run since its transfer.
    @usableFromInline
    var resultsHash: UInt64? { running.value.resultsHash }

    /// Begins, continues or ends ``resultsHash`` at the beginning of a view.
    func enterView(mixingBuilds: Bool) {
        running.value.resultsHash = mixingBuilds ? resultsHash ?? 0 : nil
    }

    /// Adds the result or a published change of an update to ``resultsHash``.
    @usableFromInline
    package func noteForComparison(_ result: some Encodable) {
        guard resultsHash != nil else { return }
        let hash = StateHasher.digest(seed: version) { try $0.write(result) }
        running.value.resultsHash? &+= hash
    }

    /// Adds a timer, a call, an effect or a cancellation to ``resultsHash``, without its arguments, whose bytes may differ between releases.
    ///
    /// The report on finished work names that work by its ID. A replica that has numbered it differently would do that work again.
    @discardableResult
    func noteForComparison(request: @autoclosure () -> String, _ id: EffectID) -> EffectID {
        if resultsHash != nil { noteForComparison([request(): id]) }
        return id
    }

    /// Adds the error of an update to ``resultsHash``. Of an error that is not `Codable`, and of Lockstep's own, only the name counts,
    /// because releases may word it differently.
    @usableFromInline
    func noteForComparison(thrown error: any Error) {
        guard resultsHash != nil else { return }
        noteForComparison(["error": error.comparableName])
        if !(error is LockstepError), let payload = error as? any Encodable { noteForComparison(payload) }
    }

    /// True if a method of the last update has kept the previous state for a rollback.
    var hasAttemptedLastUpdate: Bool { running.value.attemptedVersion == version }

    /// The cursor of the last published change.
    var lastCursor: ChangeCursor { running.value.lastChanges.cursor(in: running.value.context.history) }

    /// The cursor after the last update.
    var presentCursor: ChangeCursor { .end(of: version, in: running.value.context.history) }

    /// The version and the time of the last update.
    var receipt: UpdateReceipt { UpdateReceipt(version: version, time: running.value.context.now) }

    /// Gives `body` the effects that updates have left, and the record of calls that others have run here.
    func withEffects<Result>(_ body: (inout Effects) throws -> Result) rethrows -> Result {
        try body(&running.value.effects)
    }

    /// Enters a view with these replicas, which all support `level`.
    func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {
        running.value.context.enter(view, replicas, at: level)
        running.value.replicas = replicas
        running.value.effects.parts.keep(from: replicas)
        running.value.place = replicas.firstIndex { $0.rank == view.rank } ?? 0
    }

    /// Enters a history. If the state is of another history, the sessions of that history end.
    func enter(_ history: HistoryID) {
        guard history != running.value.context.history else { return }
        running.value.context.history = history
        if !isReplaying { changes?.enter(history) }
        running.value.effects.sessions.endAll()
    }

    /// Returns the replica at a place among the group's replicas.
    func member(_ place: Int) -> ClusterView.Member { running.value.replicas[place] }

    /// This node's place among the replicas.
    var place: Int { running.value.place }

    // MARK: - Methods that may throw

    /// Runs a method of an update. If it fails, its timers, calls, effects and changes are dropped, and `restore` runs.
    @_documentation(visibility: internal)
    @inlinable
    public func attempt<Value>(_ method: () throws -> Value, orRestore restore: () -> Void) throws -> Value {
        beginAttempt()
        do {
            let value = try method()
            try commitAttempt()
            return value
        } catch {
            restore()
            throw rollBackAttempt(after: error)
        }
    }

    /// True while a method runs that is rolled back if it fails.
    package var isAttempting: Bool { running.value.attempt != nil }

    @usableFromInline
    func beginAttempt() {
        let version = version
        running.value.attempt = Attempt()
        running.value.attemptedVersion = version
    }

    @usableFromInline
    func commitAttempt() throws {
        if let failure = effectOwner?.takeFailure() ?? takeLeaveFailure() { throw failure }
        guard let attempt = running.value.attempt.take() else { preconditionFailure("an attempt must have begun") }
        for (change, clients) in attempt.changes { publishToGroup(change, to: clients) }
    }

    /// Returns the error for the caller.
    @usableFromInline
    func rollBackAttempt(after error: any Error) -> any Error {
        guard let attempt = running.value.attempt.take() else { preconditionFailure("an attempt must have begun") }
        for step in attempt.undoSteps.reversed() { step(&running.value.effects) }
        effectOwner?.dropStagedWork()
        // The method's own error may be a consequence of these failures.
        let causes = [effectOwner?.takeFailure(), takeLeaveFailure()]
        return LockstepError.undone(causes.compactMap(\.self).first ?? error)
    }

    /// Notes how to take back work of the running method.
    @inline(__always)
    func ifUndone(_ step: @escaping (inout Effects) -> Void) {
        if isAttempting { running.value.attempt?.undoSteps.append(step) }
    }

    // MARK: - Work that cannot be left

    private func count(of work: DeferredWork) -> Int {
        let heldCalls = work == .calls ? effectOwner?.heldCalls ?? 0 : 0
        return running.value.effects.count(of: work, heldCalls: heldCalls)
    }

    /// Returns the error with which a method that may leave `work` is refused; nil if the method may run.
    ///
    /// - Parameter isDueTimer: True for a timer that can stay pending. A timer that has waited for its keys in a shard cannot.
    func refusal(ofMethodLeaving work: DeferredWork, isDueTimer: Bool) -> LockstepError? {
        // The request is checked against the limit of its key, and a refusal undoes the method.
        if work == .effects, effectOwner?.hasActorsByKey == true { return nil }
        let count = count(of: work)
        if case .timer = origin {
            // Only timers that run make room for timers.
            let canWait = isDueTimer && work != .timers
            guard canWait, count >= work.limitOfTimers else { return nil }
            running.value.awaitedRoom = work
            return work.refusal(at: count)
        }
        guard count >= work.limit else { return nil }
        return work.refusal(at: count)
    }

    /// Begins the method of an update. Throws if the call has crashed the members, or if the group has no room for the
    /// ``UnseenRequests`` of that method.
    func beginMethod(_ call: borrowing Delivery) throws(LockstepError) {
        let method = call.method
        let isDueTimer = call.isDueTimer
        running.value.method = method
        if running.value.callsOfEntry != nil { try beginLoggedCall(call) }
        for request in running.value.effects.unseenRequests.all where request.method == method {
            guard count(of: request.work) >= request.work.limitOfUnseenRequests else { continue }
            if let refusal = refusal(ofMethodLeaving: request.work, isDueTimer: isDueTimer) { throw refusal }
        }
    }

    /// Ends the method of an update, and returns the first error that has kept that method from leaving work.
    @usableFromInline
    func endMethod() -> (any Error)? {
        running.value.method = nil
        if running.value.callsOfEntry != nil { lockstep_crash_mark_call(0) }
        return takeLeaveFailure()
    }

    /// Returns the work for whose lack of room the last timer has not run, and forgets that work.
    func takeAwaitedRoom() -> DeferredWork? { running.value.awaitedRoom.take() }

    /// Throws ``LockstepError/Code/outboxFull`` unless the running update may leave one more piece of work.
    ///
    /// A request is refused only if its method handles the error, or is undone. Otherwise the state would lack the work for ever.
    package func checkRoom(for work: DeferredWork) throws(LockstepError) {
        checkMayLeave()
        if work == .effects, let key = effectOwner?.runningKey {
            return try running.value.effects.outbox.checkRoom(forEffectOf: key)
        }
        let count = count(of: work)
        let isCheckingLimits = running.value.isCheckingLimits
        let bound = isCheckingLimits ? work.limit : work.limitOfUnseenRequests
        if count < bound { return }
        if isCheckingLimits || effectOwner?.hasActorsByKey == true { throw work.refusal(at: count) }
        guard let method = running.value.method else { return }
        running.value.effects.unseenRequests.note(UnseenRequests.Request(method: method, work: work))
    }

    /// Records that the running update could not leave some work, and returns an ID that names no work.
    package func noteLeaveFailure(_ error: any Error) -> EffectID {
        checkMayLeave()
        if running.value.leaveFailure == nil { running.value.leaveFailure = error }
        let id = nextEffectID
        // `checkingLimits` throws, so the actor never gets this ID.
        if !running.value.isCheckingLimits { running.value.leftCount += 1 }
        return id
    }

    /// Returns the first error that has kept the running method from leaving work, and forgets that error.
    @usableFromInline
    package func takeLeaveFailure() -> (any Error)? {
        guard let failure = running.value.leaveFailure else { return nil }
        running.value.leaveFailure = nil
        guard var error = failure as? LockstepError else { return failure }
        error.followsAnEffect = true
        return error
    }

    /// Logs the error that has kept a handler from leaving work. A handler has no caller that could get the error.
    func logLeaveFailure() {
        guard let error = takeLeaveFailure(), !isReplaying else { return }
        logger.error(
            "a handler's timer, call or effect was dropped",
            metadata: ["group": "\(running.value.context.group)", "error": "\(error)"])
    }

    /// Runs a request for one piece of work, and throws if the group is at its limit or the work cannot be encoded.
    package func checkingLimits(_ request: () -> EffectID) throws -> EffectID {
        checkMayLeave()
        let earlier = running.value.leaveFailure.take()
        let wasChecking = exchange(&running.value.isCheckingLimits, with: true)
        let id = request()
        running.value.isCheckingLimits = wasChecking
        if let failure = exchange(&running.value.leaveFailure, with: earlier) { throw failure }
        return id
    }

    // MARK: - Calls that crash the members

    /// Begins an entry of a log, of which the calls with some numbers have crashed the members.
    func beginEntry(skipping calls: [UInt64]) {
        running.value.callsOfEntry = 0
        running.value.crashedCalls = calls
    }

    /// Returns the calls that were skipped since the last call of this method.
    func takeSkippedCalls() -> [EncodedCall] { exchange(&running.value.skippedCalls, with: []) }

    /// Returns the time until which the last timer or handler must wait after repeated traps, and forgets that time.
    package func takeEndOfRefusal() -> Timestamp? { running.value.endOfRefusal.take() }

    private func beginLoggedCall(_ call: borrowing Delivery) throws(LockstepError) {
        guard let hasCrashed = countCall() else { return }
        if hasCrashed { running.value.skippedCalls.append(call.call) }
        let subject = TrappedCalls.Subject(
            method: StableHash.mix(UInt64(call.method), 0),
            call: call.subject(byKey: effectOwner?.hasActorsByKey == true), isDeferred: !origin.isTask)
        try admit(subject, hasCrashed: hasCrashed, canWait: call.isDueTimer || origin.isTimerOfKey)
    }

    /// Runs the handler of an outcome as a call of its own. Throws instead if it has crashed the members; after repeated crashes,
    /// ``takeEndOfRefusal()`` says when to try again.
    ///
    /// - Parameter keys: The positions of the keys for which the handler runs.
    package func runHandler(named name: String, for keys: [UInt64], _ handler: () throws -> Void) throws {
        defer { lockstep_crash_mark_call(0) }
        if let hasCrashed = countCall() {
            if hasCrashed {
                logger.error(
                    "a handler has crashed the members, and is skipped",
                    metadata: ["group": "\(group)", "handler": "\(name)", "version": "\(version)"])
            }
            let method = StableHash.of(name)
            let subject = TrappedCalls.Subject(
                method: method, call: keys.reduce(~method, StableHash.mix), isDeferred: true)
            try admit(subject, hasCrashed: hasCrashed, canWait: true)
        }
        try handler()
    }

    /// Numbers the next call of a log's entry, and returns whether it has crashed the members; nil if no trap can concern the call.
    private func countCall() -> Bool? {
        guard let count = running.value.callsOfEntry else { return nil }
        running.value.callsOfEntry = count + 1
        lockstep_crash_mark_call(count + 1)
        let hasCrashed = running.value.crashedCalls.contains(count + 1)
        return hasCrashed || !running.value.effects.trappedCalls.isEmpty ? hasCrashed : nil
    }

    /// Throws if a call has crashed the members, or if such calls have done so repeatedly.
    private func admit(_ subject: TrappedCalls.Subject, hasCrashed: Bool, canWait: Bool) throws(LockstepError) {
        let now = running.value.context.now
        guard !hasCrashed else {
            running.value.effects.trappedCalls.noteTrap(of: subject, at: now)
            // The error becomes part of the state, so it omits the method's name, which may differ between releases.
            throw .skipped("A call of version \(version)")
        }
        guard let end = running.value.effects.trappedCalls.endOfRefusal(of: subject, at: now) else { return }
        if canWait { running.value.endOfRefusal = end }
        throw TrappedCalls.refusal(for: end - now)
    }

    // MARK: - State of the replica beside the actor's own

    private static let lastChangesName = "lockstep.changes"
    private static let resultsName = "lockstep.comparedResults"

    func hashState(into hasher: inout StateHasher) { running.value.effects.hash(into: &hasher) }

    func writeState(to writer: inout StateWriter) {
        running.value.context.write(to: &writer)
        running.value.effects.write(to: &writer)
        writer.write(running.value.lastChanges, named: Self.lastChangesName)
        if let resultsHash { writer.write(resultsHash, named: Self.resultsName) }
    }

    func readState(from reader: StateReader) throws {
        var context = running.value.context
        try context.read(from: reader)
        running.value.effects = try Effects(from: reader)
        if let check = reader.callCheck {
            let hosted = registry.hosted
            try running.value.effects.checkCalls(check, targets: check.schema.targetSchemas) { group in
                hosted.first { $0.group == group }?.schema
            }
        }
        running.value.lastChanges = try reader.read(Self.lastChangesName, or: ChangeFeed.LastChanges())
        running.value.resultsHash = try reader.read(Self.resultsName, or: UInt64?.none)
        running.value.context = context
        planTimers()
    }

    /// Plans the timers of a state that was loaded or replayed. Their due times count from the group's time, so that time
    /// is the present if it is ahead of the clock.
    func planTimers() {
        let present = max(running.value.context.now, Timestamp(nanoseconds: registry.pollers.clock.nanoseconds))
        running.value.effects.timers.plan(from: present)
    }

    // MARK: - The call that begins

    func begin(_ header: CallHeader, position: UInt64, from place: Int) {
        running.value.context.begin(stamp: header.stamp, position: position, callerPlace: place)
        running.value.generation = header.generation
        running.value.leftCount = 0
        running.value.phase = .update
        enterScope()
    }

    func begin(_ view: GroupView) {
        running.value.context.begin(view)
        running.value.leftCount = 0
        running.value.phase = .update
        enterScope()
    }

    func beginQuery(from place: Int) {
        running.value.context.beginQuery(callerPlace: place)
        running.value.phase = .query
        enterScope()
    }

    func end() {
        if running.value.leaveFailure != nil { logLeaveFailure() }
        running.value.phase = .outside
        if referenceScope != nil { ReferenceScope.current = nil }
    }

    @inline(__always)
    private func enterScope() {
        if let referenceScope { ReferenceScope.current = referenceScope }
    }

    // MARK: - DistributedActorSystem

    /// Gives the instance that is about to be made the name of its sharded actor as its ID, so that `self` refers to all shards.
    package func nameInstance(_ name: GroupID) { hosting.withLock { if $0 != nil { $0 = name } } }

    /// True once the instance that this system was made for exists.
    package var hasHosted: Bool { hosting.withLock { $0 == nil } }

    /// The executor that runs the replica: the poller of this node, or a dedicated thread.
    public var unownedExecutor: UnownedSerialExecutor {
        // An update of such an instance would run only here, yet look like an update of the group.
        precondition(
            isOfReplica,
            "an actor that no group hosts cannot be called: let `node.host` make it, and call the handle that this returns"
        )
        return dedicatedThread?.asUnownedSerialExecutor() ?? poller.asUnownedSerialExecutor()
    }

    /// Returns nil, never a local instance: calls always go through the group.
    ///
    /// The method never fails, because decoding must not depend on what a member hosts. A call reports a missing group.
    public func resolve<Act: DistributedActor>(id: ActorID, as type: Act.Type) -> Act? where Act.ID == ActorID { nil }

    /// Names the instance that `host` makes. An instance that is made elsewhere belongs to no group.
    public func assignID<Act: DistributedActor>(_ type: Act.Type) -> ActorID where Act.ID == ActorID {
        hosting.withLock { hosting in
            defer { hosting = nil }
            return ActorID(hosting ?? GroupID(""))
        }
    }

    /// Nothing to do: `host` registers the instance.
    public func actorReady<Act: DistributedActor>(_ actor: Act) where Act.ID == ActorID {}

    /// Nothing to do: a group outlives its instances.
    public func resignID(_ id: ActorID) {}

    /// Begins a call.
    public func makeInvocationEncoder() -> LockstepInvocationEncoder { LockstepInvocationEncoder() }
}
