/// A place in an index. Only the `<` of its value counts, because many types compare more fields in `==`.
@usableFromInline
struct IndexPlace<Value: Comparable & Codable & Sendable>: Comparable, Codable, Sendable {
    @usableFromInline let value: Value
    /// The position of the key.
    @usableFromInline let digest: UInt64

    @inlinable
    init(value: Value, digest: UInt64) {
        self.value = value
        self.digest = digest
    }

    @inlinable
    static func < (one: Self, other: Self) -> Bool {
        one.value < other.value || one.digest < other.digest && !(other.value < one.value)
    }

    @inlinable
    static func == (one: Self, other: Self) -> Bool {
        one.digest == other.digest && !(one.value < other.value) && !(other.value < one.value)
    }
}

/// The places of a shard's actors in one index.
@usableFromInline
struct IndexPlaces<Value: Comparable & Codable & Sendable>: Sendable {
    @usableFromInline typealias Place = IndexPlace<Value>

    /// The number of actors at each place, which is more than 1 only if keys share a digest.
    @usableFromInline var counts = ReplicatedSortedMap<Place, Int>()
    /// True if an actor was not found at its place, which only an inconsistent `<` can cause.
    @usableFromInline var isDamaged = false

    init() {}

    /// Gives places their type again.
    @inlinable
    init(_ erased: any Sendable) {
        guard let places = erased as? Self else { preconditionFailure("an index must keep its type") }
        self = places
    }

    /// Moves one actor. A place is nil where the actor is not listed.
    @inlinable
    mutating func move(from old: Place?, to new: Place?) {
        guard !isDamaged else { return }
        if let old {
            guard let count = counts.removeValue(forKey: old) else { return isDamaged = true }
            if count > 1 { counts[old] = count - 1 }
        }
        if let new { counts[new, default: 0] += 1 }
    }

    /// Returns the first rows that a query asks for.
    func rows<State>(for query: PageQuery, of index: ActorIndex<State, Value>, _ lookup: ActorIndexes<State>.Lookup)
        throws -> [IndexRow<Value>]
    {
        guard !isDamaged else {
            throw LockstepError(
                .invalid,
                "The index of \"\(index.name)\" has no order, because the `<` of \(Value.self) contradicts itself. Fix that operator."
            )
        }
        let bounds: PageBounds<Value> = try WireReader.value(in: query.bounds)
        let slots = RangeSet(query.slots)
        var ranks = ranks(within: bounds)
        var rows: [IndexRow<Value>] = []
        while rows.count < query.limit, let rank = bounds.isReversed ? ranks.popLast() : ranks.popFirst() {
            let place = counts[rank: rank].key
            guard slots.contains(Slot.of(digest: place.digest)) else { continue }
            let ofDigest = try lookup(place.digest).compactMap { key, state in
                index.place(of: state, place.digest).map { IndexRow(value: $0.value, digest: $0.digest, key: key) }
            }
            let wanted = ofDigest.filter { $0.place == place && bounds.isAfterCursor($0) }
            rows += wanted.sorted(by: bounds.precedes).prefix(query.limit - rows.count)
        }
        return rows
    }

    /// Returns the ranks of the places within some bounds, including the place of their cursor.
    private func ranks(within bounds: PageBounds<Value>) -> Range<Int> {
        func rank(after place: Place) -> Int { counts.rank(of: place) + (counts[place] == nil ? 0 : 1) }
        var start = bounds.lower.map { counts.rank(of: Place(value: $0, digest: 0)) } ?? 0
        var end = counts.count
        if let upper = bounds.upper, bounds.includesUpper {
            end = rank(after: Place(value: upper, digest: .max))
        } else if let upper = bounds.upper {
            end = counts.rank(of: Place(value: upper, digest: 0))
        }
        if let cursor = bounds.cursor?.place, bounds.isReversed {
            end = min(end, rank(after: cursor))
        } else if let cursor = bounds.cursor?.place {
            start = max(start, counts.rank(of: cursor))
        }
        return start..<max(start, end)
    }
}
