import DequeModule
import HeapModule

/// Decides when the external effects of a group are attempted. All times are on the monotonic clock.
///
/// Lockstep does not know the receiver of an effect. So each case of the `Effect` enum is a kind with queues of its own. Within a kind,
/// retries have slots of their own, a slow attempt gives up its slot, and a backlog is served from both ends.
struct EffectSchedule {
    struct Attempt: Sendable {
        let place: EffectID.Place
        let effect: [UInt8]
        /// The index of the effect's kind.
        fileprivate let kind: Int
        /// The number of the attempt, from 1.
        var number = 1
    }

    private struct Kind {
        /// The name of the enum case; nil for the kind of all other effects.
        let name: String?
        var firstAttempts = AttemptQueue()
        var retries = AttemptQueue()
    }

    /// The most enum cases that get a kind of their own.
    static let casesMax = 64
    /// The limit of a kind's first attempts in flight, including the slow ones, and also of its retries.
    static let inFlightMax = 512
    /// The number of a kind's slots for first attempts, and also for retries. It keeps a burst of effects from flooding a receiver.
    static let slotCount = 16
    /// The nanoseconds after which a running attempt counts as slow, and a waiting attempt as a backlog.
    static let patience: Int64 = 1_000_000_000

    /// The running or next attempt of each effect.
    private var attempts: [EffectID.Place: Attempt] = [:]
    private var kinds = [Kind(name: nil)]
    /// The effects that have failed, by the end of their backoff.
    private var backoffs = Heap<TimedEffect>()

    /// Adds an effect, unless the schedule has it already.
    mutating func add(_ effect: [UInt8], at place: EffectID.Place, now: Int64) {
        guard attempts[place] == nil else { return }
        // An effect that cannot be read reports that in its attempt.
        let kind = indexOfKind(named: try? Self.caseName(of: effect))
        attempts[place] = Attempt(place: place, effect: effect, kind: kind)
        kinds[kind].firstAttempts.waiting.append(TimedEffect(time: now, place: place))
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
        kinds.append(Kind(name: name))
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
        guard let kind = attempts[place]?.kind else { return }
        kinds[kind].firstAttempts.end(place)
        kinds[kind].retries.end(place)
    }

    /// Returns the attempts that begin now.
    mutating func takeReady(at now: Int64) -> [Attempt] {
        while let backoff = backoffs.min, backoff.time <= now {
            _ = backoffs.popMin()
            if let kind = attempts[backoff.place]?.kind { kinds[kind].retries.waiting.append(backoff) }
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

/// The attempts that share ``EffectSchedule/slotCount`` slots.
private struct AttemptQueue {
    /// The effects without a slot, each with the beginning of its wait. Some may have left the outbox.
    var waiting: Deque<TimedEffect> = []
    /// The effects with a slot, each with the time at which it loses the slot.
    private var running: [TimedEffect] = []
    /// The effects whose attempt has begun and not ended, with or without a slot.
    private var inFlight: Set<EffectID.Place> = []
    private var takesNewest = false

    private var isFull: Bool { inFlight.count >= EffectSchedule.inFlightMax }

    var nextTime: Int64? { waiting.isEmpty || isFull ? nil : running.first?.time }

    mutating func end(_ place: EffectID.Place) {
        running.removeAll { $0.place == place }
        inFlight.remove(place)
    }

    mutating func take(from attempts: [EffectID.Place: EffectSchedule.Attempt], at now: Int64) -> [EffectSchedule
        .Attempt]
    {
        running.removeAll { $0.time <= now }
        var taken: [EffectSchedule.Attempt] = []
        while running.count < EffectSchedule.slotCount, !isFull, let oldest = waiting.first {
            let isBacklog = now - oldest.time >= EffectSchedule.patience
            takesNewest = isBacklog && !takesNewest
            let next = takesNewest ? waiting.removeLast() : waiting.removeFirst()
            guard let attempt = attempts[next.place] else { continue }
            running.append(TimedEffect(time: now + EffectSchedule.patience, place: next.place))
            inFlight.insert(next.place)
            taken.append(attempt)
        }
        return taken
    }
}
