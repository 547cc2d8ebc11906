/// Compares the wall clocks of the members, and chooses the time that this node follows. It reads no clock itself.
///
/// A clock is described by its offset from this node's monotonic clock, which changes only if the clock steps or drifts.
/// A reading takes time, so it gives a range of offsets.
///
/// 1. If more than half of the clocks agree, the node follows them.
/// 2. Otherwise the node keeps the time that such a majority has last confirmed.
/// 3. If no majority has confirmed a time, the node follows the earliest clock, since a group's time can never be set back.
///    It keeps another member's earlier time when that member is gone.
struct ClockComparison {
    /// The bounds of a clock's offset, in nanoseconds.
    typealias Offset = ClosedRange<Int64>

    /// The difference up to which two clocks agree, in nanoseconds.
    static let tolerance: Int64 = 1_000_000_000

    private let me: UInt64
    /// The clocks that have been read, by the incarnations of their members.
    private var clocks: [UInt64: Offset] = [:]
    /// The offset of the time that this node follows, in nanoseconds.
    private(set) var offset: Int64 = 0
    /// True once a majority of two or more clocks has agreed.
    private var isConfirmed = false
    /// True if this node follows the time of another clock than its own.
    private var followsAnother = false
    /// True if enough clocks have been read to find one that is wrong.
    private(set) var isConclusive = false
    /// The nanoseconds by which each wrong clock is ahead, by incarnation; negative if it is behind.
    private(set) var errors: [UInt64: Int64] = [:]

    init(me: UInt64) { self.me = me }

    /// Compares the clocks anew.
    ///
    /// - Parameter others: A reading for each other member of the view; nil keeps the member's last reading.
    mutating func compare(own: Offset, others: [(member: UInt64, reading: Offset?)]) {
        let own = Self.narrow(clocks[me], by: own)
        var latest = [me: own]
        for (member, reading) in others {
            latest[member] = reading.map { Self.narrow(clocks[member], by: $0) } ?? clocks[member]
        }
        clocks = latest
        let followed = choose(own: own)
        offset = followed.lowerBound
        followsAnother = !Self.agree(own, followed)
        isConclusive = isConfirmed || clocks.count > others.count
        errors = clocks.filter { !Self.agree($0.value, followed) }.mapValues { $0.lowerBound - offset }
    }

    private mutating func choose(own: Offset) -> Offset {
        let all = clocks.values
        func hasMajority(_ clock: Offset) -> Bool {
            all.count > 1 && 2 * all.count { Self.agree($0, clock) } > all.count
        }
        func earliest(_ clocks: [Offset]) -> Offset { clocks.min { $0.lowerBound < $1.lowerBound } ?? own }
        if case let agreeing = hasMajority(own) ? [own] : all.filter(hasMajority), !agreeing.isEmpty {
            isConfirmed = true
            return earliest(agreeing)
        }
        let fallback = isConfirmed ? offset...offset : earliest(all + (followsAnother ? [offset...offset] : []))
        return Self.agree(own, fallback) ? own : fallback
    }

    private static func agree(_ one: Offset, _ other: Offset) -> Bool {
        max(one.lowerBound, other.lowerBound) - min(one.upperBound, other.upperBound) <= tolerance
    }

    /// Returns the offsets that both readings allow, or the new reading if the clock has moved.
    private static func narrow(_ known: Offset?, by reading: Offset) -> Offset {
        guard let known, known.overlaps(reading) else { return reading }
        return reading.clamped(to: known)
    }
}
