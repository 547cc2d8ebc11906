import Lockstep

/// The number of a holder's turn, greater than that of every earlier holder.
///
/// Pass the token to any external resource that is changed under a lock, and have the resource refuse a token below the
/// greatest that it has seen. Then no former holder changes it, not even a process that was stopped in between.
///
/// Tokens also grow when all members have ended and a new cluster begins, if its hosts' clocks are not behind the old
/// ones. A token is the time of the cluster's first grant, in microseconds, plus the version of the update that granted
/// it.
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
