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

    private(set) var scores = CompactMap<Double>()
    /// An index of `scores`, which is neither encoded nor hashed.
    private var order = Order.ranks("")

    private enum Order {
        /// For packed scores, the rank that each element has in ``scores``.
        case ranks(ByteString)
        indirect case tree(ReplicatedSortedMap<Element, Bool>)
    }

    init() {}

    init(_ elements: some Sequence<Element>) { for element in elements { set(element.member, to: element.score) } }

    var count: Int { scores.count }

    /// All elements in ascending order.
    var elements: [Element] {
        if case .tree(let tree) = order { tree.map(\.key) } else { (0..<count).map { self[rank: $0] } }
    }

    /// True if the index has exactly the members, each with its present score.
    var isOrderedByScores: Bool { elements == scores.map { Element(score: $0.value, member: $0.key) }.sorted() }

    subscript(member: ByteString) -> Double? { scores[member] }

    subscript(rank rank: Int) -> Element {
        switch order {
        case .ranks(let ranks): element(inScoresAt: ranks[rank])
        case .tree(let tree): tree[rank: rank].key
        }
    }

    private func element(inScoresAt rank: UInt8) -> Element {
        let (member, score) = scores[ReplicatedIndex(rank: Int(rank))]
        return Element(score: score, member: member)
    }

    mutating func set(_ member: ByteString, to score: Double) {
        let former = scores.change(member) { _ in score }
        let new = Element(score: score, member: member)
        guard case .ranks(let before) = order else {
            return changeTree { tree in
                if let former { tree.removeValue(forKey: Element(score: former, member: member)) }
                tree[new] = true
            }
        }
        guard let own = scores.packedRank(of: member).map({ UInt8($0) }) else {
            return self = SortedSet(scores: scores)
        }
        var ranks = before.bytes
        if former == nil {
            for index in ranks.indices where ranks[index] >= own { ranks[index] += 1 }
        } else {
            ranks.removeAll { $0 == own }
        }
        ranks.insert(own, at: ranks.indices.partitionPoint { new < element(inScoresAt: ranks[$0]) })
        order = .ranks(ByteString(ranks))
    }

    /// Returns true if the set had the member.
    @discardableResult
    mutating func remove(_ member: ByteString) -> Bool {
        if case .ranks(let ranks) = order, let own = scores.packedRank(of: member) {
            order = .ranks(ByteString(ranks.bytes.filter { $0 != own }.map { $0 > own ? $0 - 1 : $0 }))
        }
        guard let score = scores.removeValue(forKey: member) else { return false }
        changeTree { $0.removeValue(forKey: Element(score: score, member: member)) }
        return true
    }

    private mutating func changeTree(_ change: (inout ReplicatedSortedMap<Element, Bool>) -> Void) {
        guard case .tree(var tree) = order else { return }
        // A second reference would make the change copy nodes.
        order = .ranks("")
        change(&tree)
        order = .tree(tree)
    }

    /// Returns the number of elements before an element, which need not be in the set.
    func rank(of element: Element) -> Int {
        if case .tree(let tree) = order {
            tree.rank(of: element)
        } else {
            (0..<count).partitionPoint { self[rank: $0] >= element }
        }
    }
}

extension SortedSet: Container {
    init?(_ value: Value) {
        guard case .sortedSet(let set) = value else { return nil }
        self = set.contents
    }

    var value: Value { .sortedSet(Packed(self)) }
    var isEmpty: Bool { scores.isEmpty }
    var digest: UInt64 { scores.digest }
}

extension SortedSet: Codable, WireCodable {
    private init(scores: CompactMap<Double>) {
        self.scores = scores
        let elements = scores.lazy.map { Element(score: $0.value, member: $0.key) }
        if scores.packedBytes == nil {
            order = .tree(ReplicatedSortedMap(elements.map { (key: $0, value: true) }))
        } else {
            order = .ranks(
                ByteString(elements.enumerated().sorted { $0.element < $1.element }.map { UInt8($0.offset) }))
        }
    }

    init(wire reader: inout WireReader) throws { self.init(scores: try reader.read()) }

    func write(to writer: inout WireWriter) throws { try writer.write(scores) }

    init(from decoder: any Decoder) throws {
        self.init(scores: try decoder.singleValueContainer().decode(CompactMap<Double>.self))
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(scores)
    }
}

extension SortedSet: PackableContainer {
    var packed: HeapBytes? { if case .ranks(let ranks) = order { scores.packed(with: ranks) } else { nil } }

    init(packed: HeapBytes) {
        let (map, ranks) = CompactMap<Double>.unpack(packed)
        scores = map
        order = .ranks(ranks)
    }
}
