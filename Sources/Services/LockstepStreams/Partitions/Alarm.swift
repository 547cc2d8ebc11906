import Lockstep

/// A timer, with the time for which it was set.
@Wire
struct Alarm: Codable, Sendable {
    /// Nil if no timer is set.
    var timer: EffectID?
    /// The time at which the timer fires, in milliseconds since 1970; `Int.max` if no timer is set.
    var time = Int.max
}
