import DequeModule
import HeapModule

/// Decides when the external effects of a group are attempted. All times are on the monotonic clock.
///
/// Lockstep does not know the receiver of an effect. So each case of the `Effect` enum is a kind with queues of its own. Within a kind,
/// retries have slots of their own, a slow attempt gives up its slot, the keys take turns, and a backlog is served from both ends.
struct EffectSchedule {
    struct Attempt: Sendable {
        let place: EffectID.Place
        let effect: [UInt8]
        /// The position of the effect's key; nil for an effect of the group.
        fileprivate let owner: UInt64?
        /// The index of the effect's kind.
        fileprivate let kind: Int
        /// The number of the attempt, from 1.
        var number = 1

        /// A name that equal effects of a group have in common, and so do all effects of one key and case.
        var subject: String {
            guard let owner else { return "\(effect.withUnsafeBytes { StableHash.of($0) })" }
            // An effect that cannot be read reports that in its attempt.
            guard let name = try? EffectSchedule.caseName(of: effect) else { return "key \(owner)" }
            return "key \(owner) \(name)"
        }
    }

    private struct Kind {
        /// The name of the enum case; nil for the kind of all other effects.
        let name: String?
        var firstAttempts: AttemptQueue
        var retries: AttemptQueue

        init(name: String?, slotCount: Int) {
            self.name = name
            firstAttempts = AttemptQueue(slotCount: slotCount)
            retries = AttemptQueue(slotCount: slotCount)
        }
    }

    /// The most enum cases that get a kind of their own.
    static let casesMax = 64
    /// The limit of a kind's first attempts in flight for each slot, including the slow attempts, and also of its retries.
    static let inFlightPerSlot = 32
    /// The nanoseconds after which a running attempt counts as slow, and a waiting attempt as a backlog.
    static let patience: Int64 = 1_000_000_000

    /// The running or next attempt of each effect.
    private var attempts: [EffectID.Place: Attempt] = [:]
    private var kinds: [Kind]
    /// The number of a kind's slots for first attempts, and also for retries.
    private let slotCount: Int
    /// The effects that have failed, by the end of their backoff.
    private var backoffs = Heap<TimedEffect>()

    init(slotCount: Int) {
        self.slotCount = slotCount
        kinds = [Kind(name: nil, slotCount: slotCount)]
    }

    /// Adds an effect, unless the schedule has it already.
    mutating func add(_ effect: [UInt8], of owner: UInt64? = nil, at place: EffectID.Place, now: Int64) {
        guard attempts[place] == nil else { return }
        // An effect that cannot be read reports that in its attempt.
        let kind = indexOfKind(named: try? Self.caseName(of: effect))
        attempts[place] = Attempt(place: place, effect: effect, owner: owner, kind: kind)
        kinds[kind].firstAttempts.add(TimedEffect(time: now, place: place), of: owner)
    }

    /// Reads the case of an enum, which is encoded as a map from that name to a map of the payload. Returns nil for other forms.
    private static func caseName(of effect: [UInt8]) throws -> String? {
        try effect.withUnsafeBytes { bytes -> String? in
            var reader = WireReader(bytes)
            guard case .map(count: 1) = try reader.readHead() else { return nil }
            let name = try reader.read(String.self)
            guard case .map = try reader.readHead() else { return nil }
            return name
        }
    }

    /// Finds or adds a kind. The cases beyond ``casesMax`` share the kind without a name.
    private mutating func indexOfKind(named name: String?) -> Int {
        if let index = kinds.firstIndex(where: { $0.name == name }) { return index }
        guard kinds.count <= Self.casesMax else { return 0 }
        kinds.append(Kind(name: name, slotCount: slotCount))
        return kinds.count - 1
    }

    /// Frees the slot of an attempt that has failed, and plans the next attempt.
    mutating func retry(_ place: EffectID.Place, at time: Int64) {
        freeSlot(of: place)
        attempts[place]?.number += 1
        backoffs.insert(TimedEffect(time: time, place: place))
    }

    /// Removes an effect that has left the outbox.
    mutating func remove(_ place: EffectID.Place) {
        freeSlot(of: place)
        attempts[place] = nil
    }

    private mutating func freeSlot(of place: EffectID.Place) {
        guard let attempt = attempts[place] else { return }
        kinds[attempt.kind].firstAttempts.end(attempt)
        kinds[attempt.kind].retries.end(attempt)
    }

    /// Returns the attempts that begin now.
    mutating func takeReady(at now: Int64) -> [Attempt] {
        while let backoff = backoffs.min, backoff.time <= now {
            _ = backoffs.popMin()
            if let attempt = attempts[backoff.place] { kinds[attempt.kind].retries.add(backoff, of: attempt.owner) }
        }
        var ready: [Attempt] = []
        for kind in kinds.indices {
            ready += kinds[kind].firstAttempts.take(from: attempts, at: now)
            ready += kinds[kind].retries.take(from: attempts, at: now)
        }
        return ready
    }

    /// The time at which another attempt may begin even if no attempt ends; nil if there is no such time.
    var nextTime: Int64? {
        let times: [Int64?] = kinds.flatMap { [$0.firstAttempts.nextTime, $0.retries.nextTime] }
        return (times + [backoffs.min?.time]).compactMap(\.self).min()
    }
}

private struct TimedEffect: Comparable {
    let time: Int64
    let place: EffectID.Place

    static func < (one: Self, other: Self) -> Bool { (one.time, one.place) < (other.time, other.place) }
}

/// The attempts that share some slots.
private struct AttemptQueue {
    /// The effects of one key, or of the group.
    private struct Lane {
        /// The effects without a slot, each with the beginning of its wait. Some may have left the outbox.
        var waiting: Deque<TimedEffect> = []
        var inFlightCount = 0
        /// True while the lane is in ``AttemptQueue/turns``.
        var hasTurn = false
        var takesNewest = false

        mutating func takeNext(at now: Int64) -> TimedEffect? {
            guard let oldest = waiting.first else { return nil }
            takesNewest = now - oldest.time >= EffectSchedule.patience && !takesNewest
            return takesNewest ? waiting.removeLast() : waiting.removeFirst()
        }
    }

    private let slotCount: Int
    private var lanes: [UInt64?: Lane] = [:]
    /// The lanes that may begin an attempt, in the order of their turns.
    private var turns: Deque<UInt64?> = []
    /// The effects with a slot, each with the time at which it loses the slot.
    private var running: Deque<TimedEffect> = []
    /// The effects whose attempt has begun and not ended, with or without a slot.
    private var inFlight: Set<EffectID.Place> = []
    private var takesNewest = false

    init(slotCount: Int) { self.slotCount = slotCount }

    private var inFlightMax: Int { slotCount * EffectSchedule.inFlightPerSlot }

    private var isFull: Bool { inFlight.count >= inFlightMax }

    var nextTime: Int64? { turns.isEmpty || isFull ? nil : running.first?.time }

    mutating func add(_ effect: TimedEffect, of owner: UInt64?) {
        lanes[owner, default: Lane()].waiting.append(effect)
        planTurn(of: owner)
    }

    mutating func end(_ attempt: EffectSchedule.Attempt) {
        guard inFlight.remove(attempt.place) != nil else { return }
        if let slot = running.firstIndex(where: { $0.place == attempt.place }) { running.remove(at: slot) }
        lanes[attempt.owner]?.inFlightCount -= 1
        planTurn(of: attempt.owner)
    }

    /// Takes the next turn. A backlog of lanes is served from both ends, like that of one lane.
    private mutating func takeTurn() -> UInt64?? {
        takesNewest = turns.count > slotCount && !takesNewest
        return takesNewest ? turns.popLast() : turns.popFirst()
    }

    /// Gives a lane a turn if it may begin an attempt, and forgets an idle lane.
    private mutating func planTurn(of owner: UInt64?) {
        guard let lane = lanes[owner], !lane.hasTurn else { return }
        // A key whose receiver hangs must leave room for the attempts of other keys.
        let limit = 2 * inFlight.count < inFlightMax ? slotCount : 1
        let hasRoom = owner == nil || lane.inFlightCount < limit
        if lane.waiting.isEmpty, lane.inFlightCount == 0 { lanes[owner] = nil }
        guard !lane.waiting.isEmpty, hasRoom else { return }
        lanes[owner]?.hasTurn = true
        turns.append(owner)
    }

    mutating func take(from attempts: [EffectID.Place: EffectSchedule.Attempt], at now: Int64) -> [EffectSchedule
        .Attempt]
    {
        while let first = running.first, first.time <= now { running.removeFirst() }
        var taken: [EffectSchedule.Attempt] = []
        while running.count < slotCount, !isFull, let owner = takeTurn() {
            lanes[owner]?.hasTurn = false
            if let next = lanes[owner]?.takeNext(at: now), let attempt = attempts[next.place] {
                running.append(TimedEffect(time: now + EffectSchedule.patience, place: next.place))
                inFlight.insert(next.place)
                lanes[owner]?.inFlightCount += 1
                taken.append(attempt)
            }
            planTurn(of: owner)
        }
        return taken
    }
}
