import LockstepShards

/// A set of strings in the order of their scores. Members with equal scores are in the order of their bytes. No score is NaN.
struct SortedSet: Sendable {
    @Wire
    struct Element: Codable, Sendable, Comparable {
        let score: Double
        let member: ByteString

        static func < (one: Element, other: Element) -> Bool {
            one.score == other.score ? one.member < other.member : one.score < other.score
        }
    }

    private(set) var scores = ReplicatedMap<ByteString, Double>()
    /// An index of `scores`, which is neither encoded nor hashed.
    private var order = ReplicatedSortedMap<Element, Bool>()

    init() {}

    init(_ elements: some Sequence<Element>) { for element in elements { set(element.member, to: element.score) } }

    var count: Int { scores.count }

    /// All elements in ascending order.
    var elements: [Element] { order.map(\.key) }

    /// True if the index has exactly the members, each with its present score.
    var isOrderedByScores: Bool { order.count == count && order.keys.allSatisfy { scores[$0.member] == $0.score } }

    subscript(member: ByteString) -> Double? { scores[member] }

    subscript(rank rank: Int) -> Element { order[rank: rank].key }

    mutating func set(_ member: ByteString, to score: Double) {
        if let former = scores.updateValue(score, forKey: member) {
            order.removeValue(forKey: Element(score: former, member: member))
        }
        order[Element(score: score, member: member)] = true
    }

    /// Returns true if the set had the member.
    @discardableResult
    mutating func remove(_ member: ByteString) -> Bool {
        guard let score = scores.removeValue(forKey: member) else { return false }
        order.removeValue(forKey: Element(score: score, member: member))
        return true
    }

    /// Returns the number of elements before an element, which need not be in the set.
    func rank(of element: Element) -> Int { order.rank(of: element) }
}

extension SortedSet: Container {
    init?(_ value: Value) {
        guard case .sortedSet(let set) = value else { return nil }
        self = set
    }

    var value: Value { .sortedSet(self) }
    var isEmpty: Bool { scores.isEmpty }
    var digest: UInt64 { scores.digest }
}

extension SortedSet: Codable, WireCodable {
    private init(scores: ReplicatedMap<ByteString, Double>) {
        self.scores = scores
        for (member, score) in scores { order[Element(score: score, member: member)] = true }
    }

    init(wire reader: inout WireReader) throws { self.init(scores: try reader.read()) }

    func write(to writer: inout WireWriter) throws { try writer.write(scores) }

    init(from decoder: any Decoder) throws {
        self.init(scores: try decoder.singleValueContainer().decode(ReplicatedMap<ByteString, Double>.self))
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(scores)
    }
}
