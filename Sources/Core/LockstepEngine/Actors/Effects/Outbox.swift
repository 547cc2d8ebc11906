import DequeModule

/// An external effect in the outbox.
@Wire
package struct PendingEffect: Codable, Sendable {
    /// The time at which an effect may be performed.
    @Wire
    package enum Turn: Codable, Sendable {
        case now
        /// After the group's earlier effects of this turn.
        case inOrder
        /// When the group's ``EffectOwner`` has released the effect.
        case held
    }

    var bytes: [UInt8]
    var turn: Turn
    /// The position of the key that has requested the effect; nil for an effect of the group.
    let owner: UInt64?

    package init(_ bytes: [UInt8], turn: Turn, owner: UInt64? = nil) {
        self.bytes = bytes
        self.turn = turn
        self.owner = owner
    }
}

/// The work that updates have left outside their group. This is replicated state, equal on all replicas.
struct Outbox {
    struct Target: Codable, Sendable, Hashable {
        let group: GroupID
        /// The target's actor, as its schema spells it; nil for any actor.
        let type: String?
    }

    /// A call of another group.
    @Wire
    struct Call: Codable, Sendable {
        let place: EffectID.Place
        /// See ``ForwardedCalls/Origin/incarnation``.
        let incarnation: UInt64
        /// The time of the update that has left the call, in nanoseconds.
        let time: Int64
        /// See ``Target/type``.
        let type: String?
        /// True for a message of Lockstep's own, such as one between shards. The outbox always has room for it, only the deletion of
        /// its target fails it, and the actor does not hear of it.
        let isOfRuntime: Bool
        let call: EncodedCall
        /// True for a call of an ``EffectOwner``, which needs the outcome even if the actor does not.
        var isOfKeys: Bool?

        /// The arguments of the runtime's calls may have the text of an error, which may differ from replica to replica.
        fileprivate var digest: UInt64 {
            let seed = StableHash.mix(StableHash.mix(place.version, UInt64(place.index)), UInt64(call.method))
            return isOfRuntime ? seed : call.arguments.withUnsafeBytes { StableHash.of($0, seed: seed) }
        }

        fileprivate func travels(with other: Call) -> Bool {
            incarnation == other.incarnation && place.history == other.place.history && type == other.type
        }
    }

    /// Work that one task does, until it reports the outcome in the group's order.
    enum Job {
        case effect(EffectID.Place, PendingEffect)
        /// The first calls for a target. There is at least one.
        case calls(GroupID, [Call])

        enum Key: Hashable {
            case effect(EffectID.Place)
            case calls(GroupID)
        }

        var key: Key {
            switch self {
            case .effect(let place, _): .effect(place)
            case .calls(let target, _): .calls(target)
            }
        }
    }

    /// The limit of external effects of a group, or of an actor by key: see ``DeferredWork/limit``.
    static let effectsMax = 1 << 14
    /// The number of effects in a shard of actors by key from which each key may have only ``effectsOfKeyMin``.
    private static let effectsOfShardMax = 1 << 18
    private static let effectsOfKeyMin = 16
    /// The limit of calls. A ``Throttle`` keeps their number far below this, unless a target is down.
    static let callsMax = 1 << 18
    /// The most calls in one message.
    private static let batchMax = 1024
    /// The size of a message after which no further call is added.
    private static let batchBytes = 48 << 10
    /// The name of the external effects in snapshots and hashes.
    static let name = UnavailableMethods.outboxName
    private static let callsName = "lockstep.calls"

    private var effects = PendingEffects<PendingEffect>()
    /// The number of effects of each key that has some.
    private var effectCounts: [UInt64: Int] = [:]
    /// The effects that run in order, the oldest first. Some may have left the outbox.
    private var ordered: Deque<EffectID.Place> = []
    /// The cancelled effects that ``takeWithdrawn()`` has not returned.
    private var withdrawn: [EffectID.Place] = []
    private var calls: [GroupID: Deque<Call>] = [:]
    private(set) var callCount = 0
    /// The sum of the calls' hashes.
    private var digest: UInt64 = 0
    /// The number of calls that this replica has removed: no part of the state.
    private(set) var callsDone: UInt64 = 0
    /// The targets whose first calls may be ready to begin.
    private var news: [GroupID] = []
    /// The effects that ``takeReady(upTo:unless:)`` has not returned, the oldest first. Some may be done.
    private var newEffects: [EffectID.Place] = []
    /// True if a job may have become ready to begin.
    private(set) var hasNews = false

    init() {}

    var count: Int { effects.count + callCount }

    /// The fuller of the two parts.
    var use: ResourceUse {
        let effectsMax = effectCounts.isEmpty ? Self.effectsMax : Self.effectsOfShardMax
        return callCount * effectsMax > effects.count * Self.callsMax
            ? ResourceUse(.outbox, callCount, of: Self.callsMax)
            : ResourceUse(.outbox, effects.count, of: effectsMax)
    }

    // MARK: - In the order

    mutating func add(_ effect: PendingEffect, at place: EffectID.Place) {
        effects.add(effect, at: place)
        if let owner = effect.owner { effectCounts[owner, default: 0] += 1 }
        hasNews = true
        switch effect.turn {
        case .now: newEffects.append(place)
        // An effect whose cancellation is undone returns to its place.
        case .inOrder:
            if !isOrdered(place) { ordered.insert(place, at: ordered.lastIndex { $0 < place }.map { $0 + 1 } ?? 0) }
        case .held: break
        }
        // Only the member that runs the effects takes the new ones.
        if newEffects.count > 2 * effects.count + 64 { newEffects = newEffects.filter { effects[$0] != nil } }
        if ordered.count > 2 * effects.count + 64 { ordered.removeAll { [effects] in effects[$0] == nil } }
    }

    private func isOrdered(_ place: EffectID.Place) -> Bool { ordered.last { $0 <= place } == place }

    func hasEffect(at place: EffectID.Place) -> Bool { effects[place] != nil }

    /// Lets a held effect begin.
    mutating func release(effectAt place: EffectID.Place) {
        guard var effect = removeEffect(at: place) else { preconditionFailure("only a pending effect can be released") }
        effect.turn = .now
        add(effect, at: place)
    }

    /// Removes an effect that is cancelled; nil if the effect is not pending.
    mutating func withdraw(effectAt place: EffectID.Place) -> PendingEffect? {
        guard let effect = removeEffect(at: place) else { return nil }
        withdrawn.append(place)
        hasNews = true
        return effect
    }

    private mutating func removeEffect(at place: EffectID.Place) -> PendingEffect? {
        guard let effect = effects.remove(place) else { return nil }
        if effect.turn == .inOrder { hasNews = true }
        if let owner = effect.owner, let count = effectCounts[owner] {
            effectCounts[owner] = count > 1 ? count - 1 : nil
        }
        return effect
    }

    /// Throws unless an actor by key may request a further effect. A key with few effects has room until the shard has twice its limit.
    func checkRoom(forEffectOf key: UInt64) throws(LockstepError) {
        let limit =
            switch effects.count {
            case ..<Self.effectsOfShardMax: Self.effectsMax
            case ..<(2 * Self.effectsOfShardMax): Self.effectsOfKeyMin
            default: 0
            }
        let count = effectCounts[key, default: 0]
        guard count >= limit else { return }
        throw LockstepError(
            .outboxFull,
            """
            The actor has \(count) pending effects, and its limit is \(limit) while its shard has \(effects.count). Their receiver does \
            not keep up, or cannot be reached; the log says why.
            """)
    }

    mutating func add(_ call: Call, to target: GroupID) {
        callCount += 1
        digest = digest &+ call.digest
        guard calls[target]?.append(call) == nil else { return }
        calls[target] = [call]
        noteNews(of: target)
    }

    /// Takes back the call that was added last for a target.
    mutating func removeLastCall(to target: GroupID) {
        guard let call = calls[target]?.popLast() else { preconditionFailure("the target must have a call") }
        if calls[target]?.isEmpty == true { calls[target] = nil }
        callCount -= 1
        digest = digest &- call.digest
    }

    /// Returns true if a call may be on its way to its target.
    func isSending(callAt place: EffectID.Place) -> Bool {
        calls.values.contains { $0.prefix(Self.batchMax).contains { $0.place == place } }
    }

    /// Removes the work that a job has done.
    ///
    /// - Returns: The job, and the places of the effect or of the actor's calls that were still pending; nil if nothing was.
    mutating func remove(_ done: DoneEffect) -> (job: Job.Key, places: [EffectID.Place])? {
        guard let target = done.target else {
            guard removeEffect(at: done.place) != nil else { return nil }
            return (.effect(done.place), [done.place])
        }
        guard var queue = calls.removeValue(forKey: target) else { return nil }
        var places: [EffectID.Place] = []
        let before = callCount
        while let call = queue.first, call.place <= done.place, call.place.history == done.place.history {
            if !call.isOfRuntime { places.append(call.place) }
            callCount -= 1
            digest = digest &- call.digest
            callsDone += 1
            queue.removeFirst()
        }
        if !queue.isEmpty { calls[target] = queue }
        guard callCount < before else { return nil }
        noteNews(of: target)
        return (.calls(target), places)
    }

    // MARK: - Beginning jobs

    private mutating func noteNews(of target: GroupID) {
        hasNews = true
        news.append(target)
        // Only the member that runs the effects takes the news.
        if news.count > 2 * calls.count + 64 { news = targets }
    }

    /// Returns the new effects, and the next calls for each target that has no job. The work of the updates after a version stays new.
    mutating func takeReady(upTo version: UInt64 = .max, unless isBegun: (Job.Key) -> Bool) -> [Job] {
        dropEndedOrderedEffects()
        let places = newEffects + ordered.prefix(1)
        newEffects.removeAll { $0.version <= version }
        hasNews = places.contains { $0.version > version }
        // The schedule ignores an effect that it has already.
        var jobs: [Job] = places.filter { $0.version <= version }.compactMap { place in
            effects[place].map { .effect(place, $0) }
        }
        var seen: Set<GroupID> = []
        for target in exchange(&news, with: []) where !isBegun(.calls(target)) && seen.insert(target).inserted {
            guard let queue = calls[target], let first = queue.first else { continue }
            guard first.place.version <= version else {
                news.append(target)
                hasNews = true
                continue
            }
            var bytes = 0
            let batch = queue.prefix(Self.batchMax).prefix { call in
                defer { bytes += call.call.arguments.count + CallList.overhead }
                guard call.place.version <= version else { return false }
                return bytes == 0 || bytes + call.call.arguments.count < Self.batchBytes && call.travels(with: first)
            }
            jobs.append(.calls(target, Array(batch)))
        }
        return jobs
    }

    /// Returns the effects that were cancelled since the last call, so that their attempts can end.
    mutating func takeWithdrawn() -> [EffectID.Place] { exchange(&withdrawn, with: []).filter { effects[$0] == nil } }

    private mutating func dropEndedOrderedEffects() {
        while let first = ordered.first, effects[first] == nil { ordered.removeFirst() }
    }

    /// Allows every job to begin again.
    mutating func beginAgain() {
        hasNews = true
        news = targets
        newEffects = effects.values.filter { $1.turn == .now }.keys.sorted()
    }

    private var targets: [GroupID] { calls.keys.sorted { $0.name < $1.name } }

    // MARK: - As state of the replica

    /// Visits the pending calls of each target.
    func forEachTarget(_ body: (GroupID, [Call]) throws -> Void) rethrows {
        for (target, queue) in calls { try body(target, Array(queue)) }
    }

    /// Replaces each encoded effect for which `replacement` returns other bytes.
    mutating func replaceEffects(_ replacement: ([UInt8]) throws -> [UInt8]?) rethrows {
        for (place, var effect) in effects.values {
            guard let bytes = try replacement(effect.bytes) else { continue }
            effect.bytes = bytes
            _ = effects.remove(place)
            effects.add(effect, at: place)
        }
    }

    func hash(into hasher: inout StateHasher) {
        effects.hash(into: &hasher, as: Self.name)
        if callCount > 0 { hasher.combine(digest, named: Self.callsName) }
    }

    func write(to writer: inout StateWriter) {
        effects.write(to: &writer, as: Self.name)
        writer.write(calls, named: Self.callsName)
    }

    init(from reader: StateReader) throws {
        let stored = try reader.read(Self.name, or: [EffectID.Place: PendingEffect]())
        for (place, effect) in stored.sorted(by: { $0.key < $1.key }) { add(effect, at: place) }
        for (target, queue) in try reader.read(Self.callsName, or: [GroupID: Deque<Call>]()) {
            for call in queue { add(call, to: target) }
        }
        beginAgain()
    }
}
