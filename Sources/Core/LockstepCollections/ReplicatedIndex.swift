/// A position in a replicated map or set. Any change of the collection makes its indices invalid.
public struct ReplicatedIndex: Strideable, Hashable, Sendable {
    /// The number of elements before this position.
    public let rank: Int

    /// Creates the position that has `rank` elements before it.
    @inlinable public init(rank: Int) { self.rank = rank }

    /// Returns the number of steps to another position.
    @inlinable public func distance(to other: Self) -> Int { other.rank - rank }

    /// Returns the position that is `distance` steps further.
    @inlinable public func advanced(by distance: Int) -> Self { Self(rank: rank + distance) }
}
