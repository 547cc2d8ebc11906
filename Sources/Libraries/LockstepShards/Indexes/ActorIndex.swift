/// The index of one variable that is marked ``Indexed()``. A key path such as `\.balance` names it.
@_documentation(visibility: internal)
public struct ActorIndex<State, Value: Comparable & Codable & Sendable>: Sendable {
    /// The name of the variable in snapshots.
    let name: String
    private let variable: @Sendable (State) -> Value?

    /// Creates the index of a variable.
    public init(_ name: String, _ variable: any KeyPath<State, Value> & Sendable) {
        self.name = name
        self.variable = { $0[keyPath: variable] }
    }

    /// Creates the index of an optional variable.
    public init(_ name: String, _ variable: any KeyPath<State, Value?> & Sendable) {
        self.name = name
        self.variable = { $0[keyPath: variable] }
    }

    /// Refuses any other variable.
    @available(*, unavailable, message: "a variable with '@Indexed' must be 'Comparable'")
    public init<Variable>(_ name: String, _ variable: any KeyPath<State, Variable> & Sendable) where Value == Int {
        preconditionFailure("an unavailable initializer cannot be called")
    }

    /// Returns the value under which an actor is listed; nil if the actor is not listed. A NaN has no place in any order.
    func value(of state: State) -> Value? { variable(state).flatMap { $0 == $0 ? $0 : nil } }
}

/// The indexes over the actors of one shard.
///
/// Each change of an entry changes its indexes, so they need no rule for rollbacks, loans, moves or snapshots. They are not part of the replicated
/// state: a replica builds them while it reads its entries.
@_documentation(visibility: internal)
public struct ActorIndexes<Key: ShardKey, State>: Sendable {
    private var tables: [any IndexTable<Key, State>] = []
    @usableFromInline private(set) var isEmpty = true

    /// Creates the empty indexes that the type of the entries declares.
    @usableFromInline
    static func declared() -> Self {
        func make<Declaring: ActorState>(for type: Declaring.Type) -> Any {
            var indexes = ActorIndexes<Key, Declaring>()
            type.addIndexes(to: &indexes)
            return indexes
        }
        guard let type = State.self as? any ActorState.Type else { return Self() }
        guard let indexes = make(for: type) as? Self else { preconditionFailure("a state must be of its own type") }
        return indexes
    }

    /// Adds an index. Only generated code calls this method.
    public mutating func add<Value>(_ index: ActorIndex<State, Value>) {
        tables.append(SortedKeys<Key, State, Value>(index: index))
        isEmpty = false
    }

    /// Follows the change of an entry. A state is nil where the key has no entry.
    @usableFromInline
    mutating func replace(_ old: State?, by new: State?, for key: Key, digest: UInt64) {
        for place in tables.indices { tables[place].replace(old, by: new, for: key, digest: digest) }
    }

    /// Returns the encoded array of the first rows that a query asks for.
    func encodedRows(for query: PageQuery) throws -> [UInt8] {
        guard let table = tables.first(where: { $0.name == query.index }) else {
            throw LockstepError(
                .schemaMismatch,
                "A member has no index of \"\(query.index)\". Ask for a page when all members run a release that marks the variable `@Indexed`."
            )
        }
        return try table.encodedRows(for: query)
    }
}

/// One index, without the type of its values.
private protocol IndexTable<Key, State>: Sendable {
    associatedtype Key
    associatedtype State

    var name: String { get }

    mutating func replace(_ old: State?, by new: State?, for key: Key, digest: UInt64)

    func encodedRows(for query: PageQuery) throws -> [UInt8]
}

/// The keys of a shard's actors, in the order of one variable.
private struct SortedKeys<Key: ShardKey, State, Value: Comparable & Codable & Sendable>: IndexTable {
    typealias Place = IndexPlace<Value>

    let index: ActorIndex<State, Value>
    /// Several keys may share a digest.
    var keys = ReplicatedSortedMap<Place, [Key]>()

    /// True if an entry was not found at its place, which only an inconsistent `<` can cause.
    var isDamaged = false

    var name: String { index.name }

    mutating func replace(_ old: State?, by new: State?, for key: Key, digest: UInt64) {
        let oldPlace = old.flatMap(index.value).map { Place(value: $0, digest: digest) }
        let newPlace = new.flatMap(index.value).map { Place(value: $0, digest: digest) }
        let isUnchanged = oldPlace == newPlace && oldPlace?.value == newPlace?.value
        guard !isUnchanged, !isDamaged else { return }
        if let oldPlace {
            guard let listed = keys.removeValue(forKey: oldPlace), listed.contains(key) else { return isDamaged = true }
            if listed.count > 1 { keys[oldPlace] = listed.filter { $0 != key } }
        }
        if let newPlace { keys[newPlace, default: []].append(key) }
    }

    func encodedRows(for query: PageQuery) throws -> [UInt8] {
        guard !isDamaged else {
            throw LockstepError(
                .invalid,
                "The index of \"\(name)\" has no order, because the `<` of \(Value.self) contradicts itself. Fix that operator."
            )
        }
        let bounds: PageBounds<Value> = try WireReader.value(in: query.bounds)
        let slots = RangeSet(query.slots)
        var ranks = ranks(within: bounds)
        var rows: [IndexRow<Value>] = []
        while rows.count < query.limit, let rank = bounds.isReversed ? ranks.popLast() : ranks.popFirst() {
            let (place, listed) = keys[rank: rank]
            guard slots.contains(Slot.of(digest: place.digest)) else { continue }
            let ofPlace = try listed.map { IndexRow(place: place, key: try WireWriter.bytes(of: $0)) }
            rows += ofPlace.filter(bounds.isAfterCursor).sorted(by: bounds.precedes).prefix(query.limit - rows.count)
        }
        return try WireWriter.bytes(of: rows)
    }

    /// Returns the ranks of the places within some bounds, including the place of their cursor.
    private func ranks(within bounds: PageBounds<Value>) -> Range<Int> {
        func rank(after place: Place) -> Int { keys.rank(of: place) + (keys[place] == nil ? 0 : 1) }
        var start = bounds.lower.map { keys.rank(of: Place(value: $0, digest: 0)) } ?? 0
        var end = keys.count
        if let upper = bounds.upper {
            end =
                bounds.includesUpper
                ? rank(after: Place(value: upper, digest: .max)) : keys.rank(of: Place(value: upper, digest: 0))
        }
        if let cursor = bounds.cursor?.place {
            if bounds.isReversed {
                end = min(end, rank(after: cursor))
            } else {
                start = max(start, keys.rank(of: cursor))
            }
        }
        return start..<max(start, end)
    }
}
