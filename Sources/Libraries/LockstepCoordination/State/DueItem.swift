import Lockstep

/// The place of a paused item of a queue in the order of time.
@Wire
struct DueItem: Codable, Sendable, Comparable {
    /// The time at which the item is due, in nanoseconds since 1970.
    let time: Int64
    /// The item's number, which no item of another queue has.
    let number: UInt64

    static func < (one: Self, other: Self) -> Bool { (one.time, one.number) < (other.time, other.number) }
}
