/// The indexes over the actors of one shard.
///
/// Each change of an entry changes its indexes, so they need no rule for rollbacks, loans, moves or snapshots. They are not part of the replicated
/// state: a replica builds them while it reads its entries.
@_documentation(visibility: internal)
public struct ActorIndexes<State>: Sendable {
    /// Returns the encoded key and the state of each actor with a digest.
    typealias Lookup = (_ digest: UInt64) throws -> [(key: [UInt8], state: State)]
    @usableFromInline typealias Change =
        @Sendable (inout any Sendable, _ old: State?, _ new: State?, _ digest: UInt64) -> Void

    /// One index, without the type of its values. A protocol in place of the closures would not be specialized, which makes an update ten times slower.
    private struct Table: Sendable {
        let name: String
        /// The ``IndexPlaces``.
        var places: any Sendable
        let change: Change
        let encodeRows: @Sendable (any Sendable, PageQuery, Lookup) throws -> [UInt8]
    }

    private var tables: [Table] = []
    @usableFromInline private(set) var isEmpty = true

    /// Creates the empty indexes that the type of the entries declares.
    @usableFromInline
    static func declared() -> Self {
        func make<Declaring: ActorState>(for type: Declaring.Type) -> Any {
            var indexes = ActorIndexes<Declaring>()
            type.addIndexes(to: &indexes)
            return indexes
        }
        guard let type = State.self as? any ActorState.Type else { return Self() }
        guard let indexes = make(for: type) as? Self else { preconditionFailure("a state must be of its own type") }
        return indexes
    }

    /// Adds an index. Only generated code calls this method.
    @inlinable
    public mutating func add<Value>(_ index: ActorIndex<State, Value>) {
        add(index) { erased, old, new, digest in
            let oldPlace = index.place(of: old, digest)
            let newPlace = index.place(of: new, digest)
            guard oldPlace != newPlace else { return }
            var places = IndexPlaces<Value>(erased)
            // A second reference would make the change copy its path of the tree.
            erased = ()
            places.move(from: oldPlace, to: newPlace)
            erased = places
        }
    }

    @usableFromInline
    mutating func add<Value>(_ index: ActorIndex<State, Value>, change: @escaping Change) {
        let table = Table(name: index.name, places: IndexPlaces<Value>(), change: change) { erased, query, lookup in
            try WireWriter.bytes(of: IndexPlaces<Value>(erased).rows(for: query, of: index, lookup))
        }
        tables.append(table)
        isEmpty = false
    }

    /// Follows the change of an entry. A state is nil where the key has no entry.
    @usableFromInline
    mutating func replace(_ old: State?, by new: State?, digest: UInt64) {
        for number in tables.indices { tables[number].change(&tables[number].places, old, new, digest) }
    }

    /// Returns the encoded array of the first rows that a query asks for.
    func encodedRows(for query: PageQuery, _ lookup: Lookup) throws -> [UInt8] {
        guard let table = tables.first(where: { $0.name == query.index }) else {
            throw LockstepError(
                .schemaMismatch,
                "A member has no index of \"\(query.index)\". Ask for a page when all members run a release that marks the variable `@Indexed`."
            )
        }
        return try table.encodeRows(table.places, query, lookup)
    }
}
