/// The place of a key in the order of a ``KeyedMap``: the key's slot, and then a hash of its bytes.
///
/// A position is the same on every replica and in every shard, so it can be the cursor of a scan that outlasts a resize. A method that
/// names a position in ``Keyed(by:)`` may use all keys at that position.
@_documentation(visibility: internal)
public struct KeyPosition: ShardKey, RawRepresentable, Comparable {
    /// The number of slots.
    public static var slotCount: Int { Slot.count }

    /// The slot in the upper 14 bits, and the hash in the other bits.
    public let rawValue: UInt64

    /// Creates a position from its ``rawValue``.
    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Creates the position of a key with these ``ShardKey/keyBytes``.
    public init(ofKeyBytes bytes: UnsafeRawBufferPointer) { rawValue = Slot.digest(of: bytes) }

    /// Creates the first position of a slot, which must be below ``slotCount``.
    public init(firstIn slot: Int) { rawValue = Slot.digests(in: slot..<slot + 1).lowerBound }

    /// Returns the raw values of all positions in a slot.
    public static func rawValues(in slot: Int) -> ClosedRange<UInt64> { Slot.digests(in: slot..<slot + 1) }

    /// The slot, from 0 to 16,383.
    public var slot: Int { Slot.of(digest: rawValue) }

    /// The position itself.
    @inlinable public var keyPosition: KeyPosition { self }

    /// Returns whether one position comes before another.
    @inlinable public static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }
}
