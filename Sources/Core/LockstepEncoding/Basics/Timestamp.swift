import CLockstep

/// A point in time, in nanoseconds since the beginning of 1970.
@Wire
public struct Timestamp: Sendable, Hashable, Codable, Comparable, CustomStringConvertible {
    /// The nanoseconds since the beginning of 1970, in Unix time.
    public let nanoseconds: Int64

    /// Makes a point in time.
    public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    /// The time of this host's clock. It differs on each replica, so an update must use `context.now` instead.
    public static var present: Timestamp { Timestamp(nanoseconds: lockstep_realtime_ns()) }

    /// The milliseconds since 1970.
    @inlinable public var milliseconds: Int { Int(nanoseconds / 1_000_000) }

    /// The time from an earlier point to a later one.
    public static func - (later: Timestamp, earlier: Timestamp) -> Duration {
        .nanoseconds(later.nanoseconds) - .nanoseconds(earlier.nanoseconds)
    }

    /// Returns a later or an earlier point in time. The result stops at the bounds of a timestamp, in the years 1677 and 2262.
    public static func + (time: Timestamp, duration: Duration) -> Timestamp {
        Timestamp(nanoseconds: Int64(clamping: Int128(time.nanoseconds) + duration.attoseconds / 1_000_000_000))
    }

    /// True if the first comes before the second.
    public static func < (one: Timestamp, other: Timestamp) -> Bool { one.nanoseconds < other.nanoseconds }

    /// The timestamp as text, in nanoseconds.
    public var description: String { "\(nanoseconds) ns" }
}
