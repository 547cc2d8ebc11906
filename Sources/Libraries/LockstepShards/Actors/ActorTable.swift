/// The means by which a shard uses its ``ActorTable`` without the actor's type.
protocol RunningActors: AnyObject {
    /// The actor whose code is running; nil outside of the actor's methods.
    var runningOwner: WorkOwners? { get throws }

    /// The position of that actor's key.
    var runningKey: UInt64? { get }

    /// Runs a handler of the shard's instance as an update of one actor.
    func runHandler(for settlement: Settlement, ofKey encodedKey: [UInt8], on instance: AnyObject) throws

    /// Runs `sessionEnded` of the shard's instance as an update of one actor.
    func runHandler(for end: SessionEnd, on instance: AnyObject) throws

    /// Returns the encoded array of all keys.
    func encodedKeys() throws -> [UInt8]

    /// Returns the encoded array of this shard's rows for a page.
    func encodedRows(for query: PageQuery) throws -> [UInt8]
}

/// The actors of one shard. Only the code that `@Replicated(key:)` generates uses this type.
///
/// An idle actor is an entry of a ``KeyedMap``. A call copies the entry into the variables of the shard's one instance, and stores
/// them again if the method returns.
///
/// `@unchecked Sendable`: only the thread of its replica uses a table.
@_documentation(visibility: internal)
public final class ActorTable<Actor: KeyedActor>: @unchecked Sendable {
    @usableFromInline typealias Entries = KeyedEntries<Actor.Key, Actor.LockstepState>

    /// An actor whose variables are in an instance.
    @usableFromInline
    struct Activation {
        @usableFromInline let key: Actor.Key
        @usableFromInline let digest: UInt64
        @usableFromInline let instance: Actor
        /// The state with which the activation has begun.
        @usableFromInline let previous: Actor.LockstepState
        @usableFromInline let finding: Entries.Finding
        /// True if the actor had no entry and is not being created, or has deleted itself.
        @usableFromInline var isNew: Bool

        @inlinable
        init(
            key: Actor.Key, digest: UInt64, instance: Actor, previous: Actor.LockstepState, finding: Entries.Finding,
            isNew: Bool
        ) {
            self.finding = finding
            self.previous = previous
            self.key = key
            self.digest = digest
            self.instance = instance
            self.isNew = isNew
        }
    }

    /// The relation of a method to the existence of its actors.
    public enum Presence: Sendable {
        /// Every key has an actor.
        case implicit
        /// The actors must have been created.
        case required
        /// The method creates its actor.
        case created
    }

    /// The most calls of `withActor` inside each other. Each needs an instance of its own.
    static var nestingMax: Int { 3 }

    /// The state of each actor.
    public var states = KeyedMap<Actor.Key, Actor.LockstepState>()
    /// The state of a new actor, and its encoding; nil unless the actor is hosted in shards.
    @exclusivity(unchecked) @usableFromInline var initial: (state: Actor.LockstepState, bytes: [UInt8])?
    /// The called actor, and the actors of the running calls of `withActor`.
    @exclusivity(unchecked) @usableFromInline var activations: [Activation] = []
    /// The index of the activation whose code is running.
    @exclusivity(unchecked) @usableFromInline var current = 0
    /// The entries that `withActor` has replaced in the running call, the oldest first.
    @exclusivity(unchecked) @usableFromInline var undoLog: [(activation: Activation, state: Actor.LockstepState?)] = []
    /// The instances for `withActor`.
    @usableFromInline var spares: [Actor] = []
    @usableFromInline private(set) weak var shard: Shard?

    /// Returns the running actor as the owner of work. The program compiles this closure for its own types, unlike a method of ``RunningActors``.
    @usableFromInline let findRunningOwner: (ActorTable) throws -> WorkOwners?

    /// Creates a table without actors.
    @inlinable
    public convenience init() {
        self.init { table in
            try table.running.map { WorkOwners(keys: [$0.digest], actorKey: try table.encodedKey(of: $0)) }
        }
    }

    @usableFromInline
    init(findRunningOwner: @escaping (ActorTable) throws -> WorkOwners?) { self.findRunningOwner = findRunningOwner }

    /// Adds ``states`` to a list. The signature leaves out the key's type, so that a wrong type causes no error in generated code.
    public static func add(to maps: inout KeyedMapList, named name: String) {
        maps.add(KeyedMapForm<Actor.Key, Actor.LockstepState>(name: name, migrations: []))
    }

    /// Passes ``states`` to some work.
    @inlinable
    public func join(_ visit: inout KeyedMapVisit, named name: String) { visit.visit(&states, named: name) }

    /// Prepares the table of a new shard.
    func attach(to actor: isolated Actor, spares: [Actor]) throws {
        let state = actor.lockstepState
        let bytes = try WireWriter.bytes(of: state)
        guard try bytes == WireWriter.bytes(of: Actor.LockstepState()) else {
            throw LockstepError(
                .invalidConfiguration,
                "A new \(Actor.self) lacks the initial values that its variables declare, so replicas could differ. Let `init` set only a `let`."
            )
        }
        initial = (state, bytes)
        self.spares = spares
        shard = Actor.Sharded.shardOf(actor)
        shard?.actors = self
    }

    /// The actor whose code is running; nil outside of the actor's methods.
    @inlinable var running: Activation? { activations.isEmpty ? nil : activations[current] }

    /// Runs a method of the actor with a key, which is the first of `keys`. If the method throws, nothing changes.
    @inlinable
    public func run<Value>(
        _ key: Actor.Key, _ keys: NamedKeys, isQuery: Bool, presence: Presence = .implicit, in actor: isolated Actor,
        _ method: () throws -> Value
    ) throws -> Value {
        guard let digest = keys.first, initial != nil else { throw Self.notSharded }
        let shard = Actor.Sharded.shardOf(actor)
        activate(key, digest, in: actor)
        defer { activations.removeLast() }
        if presence != .implicit { try apply(presence, to: keys) }
        let value: Value
        do {
            value = try shard.scope.run(keys, method)
            if let failure = actor.actorSystem.takeLeaveFailure() { throw failure }
            if !isQuery, shard.listsClients {
                try storeAwaitingClient(from: actor)
            } else if !isQuery {
                try store(activations[0], from: actor)
            }
        } catch {
            rollBack()
            throw LockstepError.undone(actor.actorSystem.takeLeaveFailure() ?? error)
        }
        if isQuery {
            if !undoLog.isEmpty || shard.hasStagedWork { rollBack() }
            return value
        }
        shard.scope.noteWrite(of: digest)
        if !undoLog.isEmpty { undoLog = [] }
        if shard.hasStagedWork { shard.commitStagedWork(in: actor) }
        return value
    }

    /// Returns the encoding by which an actor's timers name its key. Equal keys may have different encodings, and all timers of the actor must use the same.
    @inlinable
    func encodedKey(of activation: Activation) throws -> [UInt8] {
        let key = Actor.Key.hasOneEncoding ? nil : keyInTimers(of: activation)
        return try WireWriter.bytes(of: key ?? activation.key)
    }

    @usableFromInline
    func keyInTimers(of activation: Activation) -> Actor.Key? {
        let timers = shard?.work.timers.table.items(of: activation.digest...activation.digest)
        return timers?.lazy.compactMap { $0.value.actorKey(as: Actor.Key.self) }.first { $0 == activation.key }
    }

    /// Stores the called actor, and lets each stored actor of the running update hear of the end of the update's client.
    @usableFromInline
    func storeAwaitingClient(from actor: isolated Actor) throws {
        let system = actor.actorSystem
        guard let client = system.context.client else { return try store(activations[0], from: actor) }
        let shard = Actor.Sharded.shardOf(actor)
        // Nothing may throw once the actor is stored.
        let timers = try (activations + undoLog.map(\.activation)).compactMap { activation in
            let end = SessionEnd(actorKey: try encodedKey(of: activation), client: client)
            return try shard.newTimer(for: end, of: activation.digest, in: system).map { (activation, $0) }
        }
        try store(activations[0], from: actor)
        for (activation, new) in timers where states.entries[activation.key, digest: activation.digest] != nil {
            shard.staged.timers[new.item] = new.timer
        }
    }

    @usableFromInline
    func apply(_ presence: Presence, to keys: NamedKeys) throws(LockstepError) {
        guard presence == .required else { return activations[0].isNew = false }
        let isMissing = activations[0].isNew
        guard isMissing || keys.others.contains(where: { states.entries.count(in: $0...$0) == 0 }) else { return }
        let key =
            isMissing
            ? "the key \(String(reflecting: activations[0].key).prefix(ShardLog.quotedKeyLength))"
            : "one of the named keys"
        throw LockstepError(
            .noSuchActor,
            "There is no \(Actor.self) with \(key). Check the key, or create the actor with a method that is marked `@Creates`."
        )
    }

    @inlinable
    func activate(_ key: Actor.Key, _ digest: UInt64, in instance: isolated Actor) {
        let (stored, finding) = states.entries.find(key, digest: digest)
        guard let state = stored ?? initial?.state else { preconditionFailure("only a shard has actors") }
        instance.lockstepState = state
        activations.append(
            Activation(
                key: key, digest: digest, instance: instance, previous: state, finding: finding, isNew: stored == nil))
    }

    /// Stores the variables of an instance. A new actor takes no memory until it differs from the initial state.
    @inlinable
    func store(_ activation: Activation, from instance: isolated Actor) throws(LockstepError) {
        var state = instance.lockstepState
        state.resetLaterVariables(in: instance.actorSystem)
        do { try state.noteChanges(since: activation.previous) } catch { throw Self.undecodable(error) }
        // A state that cannot be encoded is not the initial state.
        let isBlank = activation.isNew && (try? WireWriter.bytes(of: state)) == initial?.bytes
        guard !isBlank else { return states.entries[activation.key, digest: activation.digest] = nil }
        states.entries.set(state, for: activation.key, digest: activation.digest, after: activation.finding)
    }

    @usableFromInline
    func rollBack() {
        restoreEntries(keeping: 0)
        shard?.staged = StagedWork()
    }

    private func restoreEntries(keeping count: Int) {
        while undoLog.count > count, let (activation, state) = undoLog.popLast() {
            states.entries[activation.key, digest: activation.digest] = state
        }
    }

    /// Returns a closure that takes back all later changes of the running call.
    @usableFromInline
    func makeSavepoint() -> () -> Void {
        func variables(of instance: isolated Actor) -> Actor.LockstepState { instance.lockstepState }
        let saved = activations.map { (activation: $0, state: $0.instance.inIsolationOfItsMaker(variables)) }
        return { [self, count = undoLog.count, staged = shard?.staged] in
            restoreEntries(keeping: count)
            if let staged { shard?.staged = staged }
            activations = saved.map(\.activation)
            for (activation, state) in saved {
                func load(_ instance: isolated Actor) { instance.lockstepState = state }
                activation.instance.inIsolationOfItsMaker(load)
            }
        }
    }

    /// Runs `body` with the actor of another key. If `body` throws, its changes are taken back.
    @inlinable
    func enter<Value: Sendable, Failure>(
        _ key: Actor.Key, from caller: isolated Actor, _ body: (isolated Actor) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        let takeBack = Failure.self == Never.self ? nil : makeSavepoint()
        do {
            return try visit(key, from: caller, body)
        } catch {
            takeBack?()
            throw error
        }
    }

    @inlinable
    func visit<Value: Sendable, Failure>(
        _ key: Actor.Key, from caller: isolated Actor, _ body: (isolated Actor) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        // After a refusal the call fails and is rolled back, but `body` must still supply a value.
        guard let digest = states.permitted(key, toChange: true), !activations.isEmpty else { return try body(caller) }
        let former = current
        defer { current = former }
        func attempt(in instance: isolated Actor) -> Result<Value, Failure> {
            do { return .success(try body(instance)) } catch { return .failure(error) }
        }
        if let active = activations.firstIndex(where: { $0.digest == digest && $0.key == key }) {
            current = active
            return try activations[active].instance.inIsolationOfItsMaker(attempt).get()
        }
        guard activations.count <= spares.count else {
            shard?.scope.fail(Self.nestedTooDeeply)
            return try body(caller)
        }
        current = activations.count
        func run(in instance: isolated Actor) -> Result<Value, Failure> {
            let ownTable = exchange(&instance.lockstepActors, with: self)
            activate(key, digest, in: instance)
            let result = attempt(in: instance)
            let activation = activations.removeLast()
            instance.lockstepActors = ownTable
            guard case .success = result else { return result }
            undoLog.append((activation, states.entries[key, digest: digest]))
            do throws(LockstepError) { try store(activation, from: instance) } catch { shard?.scope.fail(error) }
            return result
        }
        return try spares[current - 1].inIsolationOfItsMaker(run).get()
    }

    /// Gives the running actor the initial state, and cancels its timers.
    func delete(_ instance: isolated Actor) {
        // The key has been decoded or named, so it has an encoding.
        guard let owner = try? runningOwner, let initial else { return }
        instance.lockstepState = initial.state
        activations[current].isNew = true
        shard?.cancelTimers(of: owner)
    }

    @usableFromInline
    static func undecodable(_ error: any Error) -> LockstepError {
        LockstepError(
            .encodingFailed,
            "The update was undone, because the new state of its \(Actor.self) cannot be encoded and decoded again: \(error). Store only values that `init(from:)` accepts.",
            cause: error)
    }

    @usableFromInline
    static var notSharded: LockstepError {
        LockstepError(
            .unsupported,
            "\(Actor.self) has an actor for each key. In generic code, constrain its type to `KeyedActor` before you host it."
        )
    }

    @usableFromInline
    static var nestedTooDeeply: LockstepError {
        LockstepError(
            .unsupported,
            "The method has more than \(nestingMax) calls of `withActor` inside each other, so it was undone. Visit the actors one after the other."
        )
    }
}

extension ActorTable: RunningActors {
    var runningOwner: WorkOwners? {
        get throws { try findRunningOwner(self) }
    }

    var runningKey: UInt64? { running?.digest }

    func encodedKeys() throws -> [UInt8] { try WireWriter.bytes(of: Array(states.keys)) }

    func encodedRows(for query: PageQuery) throws -> [UInt8] { try states.entries.encodedRows(for: query) }

    func runHandler(for settlement: Settlement, ofKey encodedKey: [UInt8], on instance: AnyObject) throws {
        func handle(in actor: isolated Actor) { actor.handle(settlement.outcome, of: settlement.sender.id) }
        try runHandler(of: WireReader.value(in: encodedKey), on: instance, handle)
    }

    func runHandler(for end: SessionEnd, on instance: AnyObject) throws {
        func handle(in actor: isolated Actor) { (actor as? any ClientAware)?.runHandler(ofEnded: end.client) }
        guard let system = (instance as? Actor)?.actorSystem else { return }
        let key: Actor.Key = try WireReader.value(in: end.actorKey)
        try system.runHandler(named: "sessionEnded(_:)", for: [key.digest]) {
            try runHandler(of: key, on: instance, handle)
        }
    }

    private func runHandler(of key: Actor.Key, on instance: AnyObject, _ handler: (isolated Actor) -> Void) throws {
        func run(in actor: isolated Actor) throws {
            // The handler of a deleted actor would create that actor again.
            if Actor.LockstepState.needsCreation, states.entries[key, digest: try key.digest] == nil { return }
            try self.run(key, NamedKeys().adding(key), isQuery: false, in: actor) { handler(actor) }
        }
        try (instance as? Actor)?.inIsolationOfItsMaker(run)
    }
}
