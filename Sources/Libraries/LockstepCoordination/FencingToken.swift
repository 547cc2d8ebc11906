import Lockstep

/// The number of a holder's turn, greater than that of every earlier holder.
///
/// Pass the token to any external resource that is changed under a lock, and have the resource refuse a token below the
/// greatest that it has seen. Then no former holder changes it, not even a process that was stopped in between.
///
/// Tokens also grow in a new cluster, after a restore, and after a recovery with accepted loss. The first token after
/// such an event is at least the time of its grant, in microseconds, and each further update adds one. So the tokens
/// grow if the clocks are not behind those of the former history, and that history has run less than a million updates a
/// second on average.
@Wire
public struct FencingToken: Codable, Sendable, Hashable, Comparable, CustomStringConvertible {
    /// The number.
    public let value: UInt64

    /// Makes a token, such as one that was stored.
    public init(value: UInt64) { self.value = value }

    /// True if the first was given before the second.
    public static func < (one: FencingToken, other: FencingToken) -> Bool { one.value < other.value }

    /// The number.
    public var description: String { "\(value)" }
}
