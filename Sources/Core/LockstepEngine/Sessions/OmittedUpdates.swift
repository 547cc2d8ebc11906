/// The numbers of a session's updates that have not run and never will. They are few, so they also tell which updates
/// have run.
struct OmittedUpdates: Codable, Sendable {
    /// The limit of separate ranges of numbers, of 16 bytes each.
    static let rangesMax = 1024

    private var ranges: [Range<UInt64>] = []
    /// The numbers below this one are forgotten.
    private(set) var forgottenBelow: UInt64 = 0

    /// True if the limit is exceeded by updates that may still arrive.
    var isFull: Bool { ranges.count > Self.rangesMax }

    func contains(_ sequence: UInt64) -> Bool {
        ranges.last { $0.lowerBound <= sequence }?.contains(sequence) ?? false
    }

    /// Adds numbers. Beyond the limit the oldest are forgotten, as far as they lie below `settled`.
    mutating func insert(_ numbers: RangeSet<UInt64>, settled: UInt64) {
        guard let first = numbers.ranges.first?.lowerBound else { return }
        let start = ranges.lastIndex { $0.upperBound < first }.map { $0 + 1 } ?? 0
        ranges.replaceSubrange(start..., with: numbers.union(RangeSet(ranges[start...])).ranges)
        while isFull, ranges[0].upperBound <= settled { forgottenBelow = ranges.removeFirst().upperBound }
    }
}
