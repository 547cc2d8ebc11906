import DequeModule
import HeapModule

/// Decides when the external effects of a group are attempted. All times are on the monotonic clock.
///
/// Lockstep does not know the receiver of an effect. Three rules keep a failing receiver from blocking the other receivers: retries
/// have slots of their own, a slow attempt gives up its slot, and a backlog is served from both ends.
struct EffectSchedule {
    struct Attempt: Sendable {
        let place: EffectID.Place
        let effect: [UInt8]
        /// The number of the attempt, from 1.
        var number = 1
    }

    /// The number of slots for first attempts, and also for retries. It keeps a burst of effects from flooding a receiver.
    static let slotCount = 16
    /// The nanoseconds after which a running attempt counts as slow, and a waiting attempt as a backlog.
    static let patience: Int64 = 1_000_000_000

    /// The running or next attempt of each effect.
    private var attempts: [EffectID.Place: Attempt] = [:]
    private var firstAttempts = AttemptQueue()
    private var retries = AttemptQueue()
    /// The effects that have failed, by the end of their backoff.
    private var backoffs = Heap<TimedEffect>()

    /// Adds an effect, unless the schedule has it already.
    mutating func add(_ effect: [UInt8], at place: EffectID.Place, now: Int64) {
        guard attempts[place] == nil else { return }
        attempts[place] = Attempt(place: place, effect: effect)
        firstAttempts.waiting.append(TimedEffect(time: now, place: place))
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
        firstAttempts.running.removeAll { $0.place == place }
        retries.running.removeAll { $0.place == place }
    }

    /// Returns the attempts that begin now.
    mutating func takeReady(at now: Int64) -> [Attempt] {
        while let backoff = backoffs.min, backoff.time <= now { retries.waiting.append(backoffs.removeMin()) }
        return firstAttempts.take(from: attempts, at: now) + retries.take(from: attempts, at: now)
    }

    /// The time at which another attempt may begin even if no attempt ends; nil if no attempt waits.
    var nextTime: Int64? { [backoffs.min?.time, firstAttempts.nextTime, retries.nextTime].compactMap(\.self).min() }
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
    var running: [TimedEffect] = []
    private var takesNewest = false

    var nextTime: Int64? { waiting.isEmpty ? nil : running.first?.time }

    mutating func take(from attempts: [EffectID.Place: EffectSchedule.Attempt], at now: Int64) -> [EffectSchedule
        .Attempt]
    {
        running.removeAll { $0.time <= now }
        var taken: [EffectSchedule.Attempt] = []
        while running.count < EffectSchedule.slotCount, let oldest = waiting.first {
            let isBacklog = now - oldest.time >= EffectSchedule.patience
            takesNewest = isBacklog && !takesNewest
            let next = takesNewest ? waiting.removeLast() : waiting.removeFirst()
            guard let attempt = attempts[next.place] else { continue }
            running.append(TimedEffect(time: now + EffectSchedule.patience, place: next.place))
            taken.append(attempt)
        }
        return taken
    }
}
