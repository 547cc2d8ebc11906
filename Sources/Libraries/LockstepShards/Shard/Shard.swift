import DequeModule

/// The part of a sharded actor's replica that knows its slots. Only the code that `@Replicated` generates uses this type.
///
/// `docs/internals/shards.md` has the protocol. An actor that is hosted as one ordinary group has all slots.
@_documentation(visibility: internal)
public final class Shard {
    /// The replicated state of a shard, beside the actor's own.
    @Wire
    struct State: Codable, Sendable {
        /// See ``ShardMessage/epoch``; 0 until the map has assigned the slots.
        var epoch = 0
        /// This shard for the slots that it owns. For another slot, the shard that this one has given it to, or that had it when the
        /// epoch began.
        var pointers = SlotLayout(shards: 1)
        var holds: [Int: SlotHold] = [:]
        /// The calls that have come before the first epoch, and the outcomes that have come while the shard was stopped.
        var earlyCalls: [CrossShardTransaction] = []
        /// The messages that have come before their epoch.
        var earlyMessages: [ShardMessage] = []
        /// The messages of shards that have a higher level than this shard; nil if there is none.
        var awaitingLevel: [ShardMessage]?
        /// The number of messages to each shard in this epoch.
        var sent: [Int: Int] = [:]
        /// The number of messages from each shard, and from the map, in this epoch.
        var received: [Int: Int] = [:]
        /// The unfinished orders to give slots away. The first order is under way.
        var orders: [MoveOrder] = []
        /// The slots that this shard has given up, and whose entries it still sends.
        var leaving: Range<Int>?
        /// The ticket of the last transaction that this shard has accepted from a task.
        var lastTicket: Int64 = 0
        /// The generation in which direct calls run. The first refusal of such a call ends its generation.
        var generation: UInt16 = 0
        /// The split calls whose slots have not all answered, by ticket; nil if there is none.
        var prepareRounds: [Int64: PrepareRound]?
        /// The pieces of a ``LargeEntry`` that have arrived, by their source; nil if there is none.
        var pieces: Unhashed<[Int: [[UInt8]]]>?
        /// The number of the last survey.
        var survey = 0
        /// The number of shards that have not answered this shard's ping for the last survey.
        var pongsAwaited = 0
        /// Entries of other shards that could not be decoded here.
        var unreadable: [MapEntries] = []
        /// Entries of other shards, of which some have met an entry that had stayed behind here.
        var conflicting: [MapEntries] = []
        /// The reason why the shard runs no call.
        var halt: String?
        /// Nil unless the map lists the clients.
        var endedClients: EndedClients?

        /// Refuses all further direct calls of a generation.
        ///
        /// The numbers wrap around, as in RFC 1982, and a restore lowers them. So this also ends a generation that seems yet to come.
        mutating func end(_ refused: UInt16) {
            let isEnded = Int16(bitPattern: refused &- generation) < 0
            if !isEnded { generation = refused &+ 1 }
        }
    }

    /// The state of a shard that was read from a snapshot.
    public struct Saved {
        fileprivate let state: State
        fileprivate let outcomes: ReplicatedSortedMap<Int64, KeptOutcome>
        fileprivate let work: KeyWork
    }

    /// The reason why the actor's methods are running.
    enum Mode {
        /// The call has just been delivered, and the shard has yet to look at its keys.
        case delivery
        /// A cross-shard transaction commits: all of its keys are free or borrowed.
        case transaction
        /// A query without keys runs, and sees only some slots.
        case slotQuery
        /// The shard only wants to know the keys of a call, and runs no method.
        case findingKeys
    }

    // The names of the shard's two values in snapshots.
    private static let stateName = "lockstep.shard"
    private static let outcomesName = "lockstep.outcomes"

    /// The name of the sharded actor, and this shard's index; nil unless the actor is hosted in shards.
    @exclusivity(unchecked) var place: (family: GroupID, index: Int)?
    private(set) var tuning = ShardTuning()
    private(set) var storage = GroupOptions.KeyedStorage.memory
    private(set) var keyedMaps = KeyedMapList()
    /// The numbers of the methods that name keys. The schema is only made if they are needed.
    private(set) lazy var keyedMethods = numbers { $0.keys != nil }
    private(set) lazy var keyedQueries = numbers { $0.keys != nil && $0.isQuery }
    private var schema: () -> ActorSchema? = { nil }
    /// The actor's type, if its methods may use keys that they do not name.
    private(set) var localKeysUser: (any LocalKeysUser.Type)?
    /// The result of a delivery in ``Mode/findingKeys``.
    var foundKeys: NamedKeys?
    private(set) var log: ShardLog?
    @exclusivity(unchecked) var state = State()
    /// The outcomes that their callers have not fetched yet, by ticket. A ticket is at least the time at which its call was accepted.
    var outcomes = ReplicatedSortedMap<Int64, KeptOutcome>()
    @exclusivity(unchecked) var mode = Mode.delivery
    /// The loans of the transaction whose method is running.
    @exclusivity(unchecked) var borrowed: [Loan] = []
    @usableFromInline let scope = KeyScope()
    var work = KeyWork()
    var moveWork = MoveWork()
    /// Nil in an instance that only checks a log. It is weak, because the groups of a node keep their replicas.
    private(set) weak var memberMemory: MemberMemory?
    @exclusivity(unchecked) var staged = StagedWork()
    /// The actors of a ``KeyedActor``; nil for an actor with keyed maps.
    var actors: (any RunningActors)?

    /// Creates the state of an actor that has all slots.
    public init() {}

    /// Makes an instance of an actor that is one shard of several.
    static func make<Actor: ReplicatedActor>(
        _ index: Int, of family: GroupID, _ tuning: ShardTuning, storage: GroupOptions.KeyedStorage = .memory,
        in system: LockstepSystem,
        memberMemory: MemberMemory? = nil,
        _ make: (LockstepSystem) throws -> Actor
    ) throws -> Actor where Actor.Sharded: ShardedHandle<Actor> {
        system.nameInstance(family)
        let actor = try make(system)
        // The compiler would add a check of the executor to a closure.
        func attach(_ actor: isolated Actor) {
            let shard = Actor.Sharded.shardOf(actor)
            shard.place = (family, index)
            shard.tuning = tuning
            shard.scope.waiters = actor.actorSystem.waiters
            shard.storage = storage
            shard.memberMemory = memberMemory
            shard.keyedMaps = Actor.Sharded.keyedMaps
            shard.schema = { Actor.cachedSchema }
            shard.localKeysUser = Actor.self as? any LocalKeysUser.Type
            shard.log = ShardLog(actor.actorSystem.logger, of: family.shard(index))
            actor.actorSystem.protocolMethods = Set(ShardMethod.ofProtocol.map(\.number))
            actor.actorSystem.effectOwner = shard
            if !shard.keyedMaps.hasPerShardState || shard.localKeysUser != nil { actor.actorSystem.keyFinder = shard }
            shard.update(of: actor)?.protectMaps()
        }
        actor.inIsolationOfItsMaker(attach)
        try (actor as? any KeyedActor)?.attachActors { try make(system) }
        return actor
    }

    private func numbers(ofMethodsWhere isWanted: (ActorSchema.Method) -> Bool) -> Set<UInt32> {
        Set((schema()?.methods ?? []).filter(isWanted).flatMap(\.forms).map(\.number))
    }

    func owns(_ slot: Int) -> Bool { state.pointers[slot] == place?.index }

    /// Returns true if this shard owns a slot, and no call waits for the slot.
    func isFree(_ slot: Int) -> Bool { owns(slot) && (state.holds.isEmpty || state.holds[slot] == nil) }

    /// Returns true if this shard has the present values of all keys in a slot.
    func isLocal(_ slot: Int) -> Bool {
        guard state.epoch > 0, owns(slot) else { return false }
        guard !state.holds.isEmpty, let hold = state.holds[slot] else { return true }
        return !hold.isLent && !hold.isArriving
    }

    /// True if this shard has the present values of all keys.
    var hasAllSlots: Bool {
        guard place != nil else { return true }
        return state.pointers.hasOneRun && state.holds.isEmpty && isLocal(0)
    }

    /// Returns true if this shard has the present values of all keys in some slots, and no entry of another slot.
    func hasOnly(_ slots: RangeSet<Int>) -> Bool {
        guard let place, state.orders.isEmpty, state.leaving == nil, borrowed.isEmpty else { return false }
        return slots == state.pointers.slots(of: place.index) && state.holds.keys.allSatisfy(isLocal)
    }

    // MARK: - Calls

    /// Returns true if a method may run now. Otherwise the shard has answered the call, and may run the method later.
    public func admits<Actor: ReplicatedActor>(
        _ call: inout Delivery, _ keys: NamedKeys, isQuery: Bool, in actor: isolated Actor
    ) -> Bool where Actor.Sharded: ShardedHandle<Actor> {
        guard mode != .findingKeys else {
            foundKeys = keys
            return false
        }
        do {
            try state.endedClients?.check(actor.actorSystem.context.client, in: actor.id.group)
            // Only the method's own use of the context can show in its result.
            if isQuery { actor.actorSystem.wasContextRead = false }
            let isFree = try mayRun(keys, isQuery: isQuery)
            if !isQuery, mode == .delivery, let generation = actor.actorSystem.generation {
                try admit(generation, isFree: isFree, call.call, keys)
            }
            if isFree { return true }
            let update = update(of: actor)
            defer { update?.endStep() }
            call.fail(try update?.accept(call.call, keys.sorted) ?? Redirection.busy)
        } catch {
            call.fail(error)
        }
        if !isQuery, mode == .delivery, case .task = actor.actorSystem.origin {
            let isDirect = actor.actorSystem.generation != nil
            work.redirections.note(slot: isDirect ? nil : keys.firstSlot, in: actor.actorSystem.context)
        }
        return false
    }

    /// Throws unless a direct call may run now. The caller may have sent later calls, so a refusal must refuse those too.
    private func admit(
        _ generation: UInt16, isFree: Bool, _ call: @autoclosure () -> EncodedCall, _ keys: NamedKeys
    )
        throws(Redirection)
    {
        let isCurrent = generation == state.generation || tuning.injectedBug == .noGeneration
        if isCurrent, isFree { return }
        state.end(generation)
        throw .refused(generation: state.generation, call(), keys: keys.inOrder)
    }

    private func mayRun(_ keys: NamedKeys, isQuery: Bool) throws -> Bool {
        try keys.check()
        guard isQuery || mode != .slotQuery else { throw LockstepError.notQuery }
        if mode == .transaction { try checkPresence(of: keys) }
        guard let place, mode != .transaction, keys.first != nil else { return true }
        try checkRunning()
        if state.epoch > 0, keys.allSlotsSatisfy(isFree) || isWronglyFree(keys, isQuery: isQuery) { return true }
        guard isQuery else { return false }
        let owner = state.pointers[keys.firstSlot]
        let hasMoved = state.epoch > 0 && owner != place.index
        throw hasMoved ? Redirection.moved(to: owner) : Redirection.busy
    }

    /// Throws unless the running transaction has the entries of some keys. The caller of a query has computed its positions itself.
    private func checkPresence(of keys: NamedKeys) throws(LockstepError) {
        let lent = Set(borrowed.flatMap(\.keys))
        if keys.inOrder.allSatisfy({ lent.contains($0) || isLocal(Slot.of(digest: $0)) }) { return }
        throw LockstepError(
            .schemaMismatch,
            "The caller has computed another slot for a key than the actor. Give the key the type that the actor has.")
    }

    /// Returns true if an injected bug lets a call run although its slots are not free.
    private func isWronglyFree(_ keys: NamedKeys, isQuery: Bool) -> Bool {
        switch tuning.injectedBug {
        case .readLeaving: isQuery && keys.others.isEmpty && state.holds[keys.firstSlot] == nil
        case .readLent where isQuery, .writeLent where !isQuery:
            keys.allSlotsSatisfy { owns($0) && state.holds[$0]?.isArriving != true }
        default: false
        }
    }

    /// Throws `shardsInconsistent` if the shards have stopped.
    func checkRunning() throws(LockstepError) {
        if let reason = state.halt, let place { throw .inconsistent(place.family, reason) }
    }

    /// Runs a method, which may use only the keys that it has named.
    ///
    /// - Throws: `keyNotNamed` if the method has used another key; otherwise the method's error.
    @inlinable
    public func run<Actor: ReplicatedActor, Value>(
        _ keys: NamedKeys, in actor: isolated Actor, _ method: () throws -> Value
    )
        throws -> Value where Actor.Sharded: ShardedHandle<Actor>
    {
        defer { if hasStagedWork { commitStagedWork(in: actor) } }
        return try scope.run(keys, method)
    }

    @usableFromInline var hasStagedWork: Bool { !staged.isEmpty }

    /// Lets the work of a method that has ended take effect, unless its transaction will be undone.
    @usableFromInline
    func commitStagedWork<Actor: ReplicatedActor>(in actor: isolated Actor) where Actor.Sharded: ShardedHandle<Actor> {
        let work = exchange(&staged, with: StagedWork())
        guard actor.canReturnBorrowedEntries() else { return }
        do {
            try update(of: actor)?.commit(work)
        } catch {
            _ = actor.actorSystem.noteLeaveFailure(error)
        }
    }

    /// Runs the handler for an outcome, with the keys that have left its call.
    private func runHandler<Actor: ReplicatedActor>(for settlement: Settlement, in actor: isolated Actor) throws
    where Actor.Sharded: ShardedHandle<Actor> {
        let sender = settlement.sender
        guard let actors, let key = sender.actorKey else {
            return try run(NamedKeys(sender.keys), in: actor) {
                try Actor.Sharded.runHandler(actor) { actor.handle(settlement.outcome, of: sender.id) }
            }
        }
        try actors.runHandler(for: settlement, ofKey: key, on: actor)
    }

    /// Runs a call of a method that the actor itself does not have.
    public func deliver<Actor: ReplicatedActor>(_ call: inout Delivery, in actor: isolated Actor)
    where Actor.Sharded: ShardedHandle<Actor> {
        guard let method = ShardMethod(number: call.method), mode == .delivery || method.mayBeNested,
            let update = update(of: actor)
        else {
            return call.rejectUnknownMethod()
        }
        // The arguments of these methods have outcomes, which name the types of errors to decode.
        if actor.actorSystem.context.client != nil, ShardMethod.ofProtocol.contains(method) {
            return call.fail(method.refusal)
        }
        defer { if !method.isQuery { update.endStep() } }
        do {
            let result = try update.run(method, try call.argument() as [UInt8])
            if let result { call.reply { result } } else { call.reply {} }
        } catch {
            if ShardMethod.ofProtocol.contains(method) {
                log?.error("a message between shards has failed", because: "\(error)")
            }
            call.fail(error)
        }
    }

    private func update<Actor: ReplicatedActor>(of actor: isolated Actor) -> ShardUpdate?
    where Actor.Sharded: ShardedHandle<Actor> {
        guard let (family, index) = place else { return nil }
        return ShardUpdate(
            shard: self, family: family, index: index, system: actor.actorSystem, runCall: { actor.run($0) },
            runHandler: { try self.runHandler(for: $0, in: actor) },
            instance: actor,
            visitMaps: { Actor.Sharded.visitMaps(actor, &$0) })
    }

    /// Adds the methods and the keyed maps of a shard to the schema of its actor.
    public static func describe(_ maps: KeyedMapList, to schema: inout SchemaBuilder) {
        maps.describe(to: &schema)
        for method in ShardMethod.allCases {
            schema.add(
                method.number, method.rawValue, kind: method.isQuery ? .query : .update, taking: [[UInt8].self],
                returning: [UInt8].self)
            guard method == .receive else { continue }
            schema.addInnerCalls { arguments in
                let message: ShardMessage = try WireReader.value(in: WireReader.value(in: arguments) as [UInt8])
                return message.transactions.map { ($0.call.method, $0.call.arguments) }
            }
        }
    }

    // MARK: - As state of the replica

    /// Adds the shard's state to the hash of its actor.
    public func hashState(into hasher: inout StateHasher) {
        hasher.combine(state, named: Self.stateName)
        hasher.combine(outcomes, named: Self.outcomesName)
        work.visitState(with: &hasher)
    }

    /// Adds the shard's state to a snapshot of its actor.
    public func writeState(to writer: inout StateWriter) {
        guard !writer.takesOnlyStoredMaps else { return }
        writer.write(state, named: Self.stateName)
        writer.write(outcomes, named: Self.outcomesName)
        work.visitState(with: &writer)
    }

    /// Migrates the keyed maps of a snapshot, and keeps the actor's other migrations from writing the maps of a shard.
    public func migrate(_ maps: KeyedMapList, in reader: inout StateReader) throws {
        try maps.migrate(&reader)
        if place != nil { reader.keyedMaps = Set(maps.presentNames.keys) }
    }

    /// Reads the shard's state from a snapshot, and changes nothing yet.
    public func readState(from reader: StateReader) throws -> Saved {
        let state = try reader.read(Self.stateName, or: self.state)
        let outcomes = try reader.read(Self.outcomesName, or: self.outcomes)
        var reader = reader
        var work = KeyWork()
        try work.visitState(with: &reader)
        if let check = reader.callCheck {
            try work.checkCalls(check)
            let waiting: [CrossShardTransaction] = state.holds.values.flatMap(\.queue)
            let messages = state.earlyMessages + (state.awaitingLevel ?? [])
            for transaction in waiting + state.earlyCalls + messages.flatMap(\.transactions) {
                try check.require(
                    transaction.call.method, transaction.call.arguments, of: "a call that waits in a shard")
            }
        }
        return Saved(state: state, outcomes: outcomes, work: work)
    }

    /// Takes the state that was read, after the actor has taken its own.
    public func restore<Actor: ReplicatedActor>(_ saved: Saved, in actor: isolated Actor)
    where Actor.Sharded: ShardedHandle<Actor> {
        state = saved.state
        outcomes = saved.outcomes
        work = saved.work
        moveWork = MoveWork()
        scope.writes = nil
        update(of: actor)?.protectMaps()
    }
}

/// An outcome in the state of a shard. Hashes leave out its error, whose text may differ from replica to replica.
struct KeptOutcome: Codable, WireCodable, Sendable {
    let outcome: EncodedOutcome

    init(_ outcome: EncodedOutcome) { self.outcome = outcome }

    init(wire reader: inout WireReader) throws { outcome = try reader.read() }

    init(from decoder: any Decoder) throws { outcome = try EncodedOutcome(from: decoder) }

    func encode(to encoder: any Encoder) throws { try outcome.encode(to: encoder) }

    func write(to writer: inout WireWriter) throws {
        // Only the writer of a hash unifies NaNs.
        guard writer.isHashing else { return try writer.write(outcome) }
        if case .result(let bytes) = outcome { try writer.write(bytes) } else { try writer.write(false) }
    }
}

extension LockstepError {
    static let notQuery = LockstepError(.unsupported, "The method is not a query: call it as an update.")

    static func inconsistent(_ family: GroupID, _ reason: String) -> LockstepError {
        LockstepError(
            .shardsInconsistent,
            """
            The shards of "\(family)" have stopped, because they disagree: \(reason). Restore all of them from backups of one \
            moment, or go on with `lockstep shards repair --accept-loss`.
            """)
    }
}

extension GroupID {
    /// Returns the group of one shard of this family.
    func shard(_ index: Int) -> GroupID { GroupID("\(name)/\(index)") }

    /// Returns the index of a shard of this family; nil for any other group.
    func shardIndex(of group: GroupID) -> Int? {
        group.name.hasPrefix("\(name)/") ? Int(group.name.dropFirst(name.count + 1)) : nil
    }
}
