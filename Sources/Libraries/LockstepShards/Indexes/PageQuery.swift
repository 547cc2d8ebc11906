/// The argument of ``ShardMethod/page``.
struct PageQuery: Codable, Sendable {
    /// The name of the index.
    let index: String
    /// The encoded ``PageBounds``, whose type only the index knows.
    let bounds: [UInt8]
    /// The number of rows after which the shard stops.
    let limit: Int
    /// The slots whose actors count. The shard fills them in.
    var slots: [Range<Int>] = []
}

/// One actor in an index. All shards order their rows alike.
@Wire
struct IndexRow<Value: Comparable & Codable & Sendable>: Comparable, Codable, Sendable {
    let value: Value
    /// The position of the key.
    let digest: UInt64
    /// The encoded key.
    let key: [UInt8]

    var place: IndexPlace<Value> { IndexPlace(value: value, digest: digest) }

    static func < (one: Self, other: Self) -> Bool {
        one.place == other.place ? one.key.lexicographicallyPrecedes(other.key) : one.place < other.place
    }
}

/// The part of an index from which a page is taken.
struct PageBounds<Value: Comparable & Codable & Sendable>: Codable, Sendable {
    private(set) var lower: Value?
    private(set) var upper: Value?
    private(set) var includesUpper = false
    /// The last row of the previous page.
    let cursor: IndexRow<Value>?
    let isReversed: Bool

    /// - Throws: `invalid` for a range of a type that the standard library does not define.
    init(_ range: (any RangeExpression<Value>)?, after cursor: IndexRow<Value>?, isReversed: Bool) throws {
        self.cursor = cursor
        self.isReversed = isReversed
        includesUpper = range is ClosedRange<Value> || range is PartialRangeThrough<Value>
        switch range {
        case nil: break
        case let range as Range<Value>:
            lower = range.lowerBound
            upper = range.upperBound
        case let range as ClosedRange<Value>:
            lower = range.lowerBound
            upper = range.upperBound
        case let range as PartialRangeFrom<Value>: lower = range.lowerBound
        case let range as PartialRangeUpTo<Value>: upper = range.upperBound
        case let range as PartialRangeThrough<Value>: upper = range.upperBound
        default:
            throw LockstepError(.invalid, "A page cannot tell the bounds of this range. Write it with `..<` or `...`.")
        }
    }

    /// Returns true if a row comes before another row in the pages.
    func precedes(_ one: IndexRow<Value>, _ other: IndexRow<Value>) -> Bool { isReversed ? other < one : one < other }

    func isAfterCursor(_ row: IndexRow<Value>) -> Bool { cursor.map { precedes($0, row) } ?? true }
}
