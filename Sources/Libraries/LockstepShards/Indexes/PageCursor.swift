import FoundationEssentials

/// The position after a page. It stays valid in other processes, and through restarts and resizes.
public struct PageCursor: Codable, Hashable, Sendable {
    fileprivate let index: String
    /// The encoded last row of the page.
    fileprivate let row: [UInt8]
}

extension ShardedHandle where Replica: KeyedActor {
    /// The most rows of a page. A shard runs nothing else while it collects them.
    private static var pageRowsMax: Int { 10_000 }

    /// Returns the keys of some actors, in the order of a variable that is marked ``Indexed()``.
    ///
    /// ```swift
    /// let debtors = try await accounts.page(by: \.balance, in: ..<0, limit: 20)
    /// let more = try await accounts.page(by: \.balance, in: ..<0, after: debtors.next, limit: 20)
    /// ```
    ///
    /// Each shard returns at most `limit` + 1 rows, however many actors it has. The shards answer at different moments. An actor whose value
    /// stays the same is in exactly one of the pages, also during a resize.
    ///
    /// - Parameters:
    ///   - variable: The indexed variable.
    ///   - range: The values that are listed; nil for all values.
    ///   - order: `.forward` begins with the lowest value. Actors with equal values come in an order that never changes.
    ///   - cursor: The `next` of the previous page; nil for the first page.
    ///   - limit: The most rows of the page, from 1 to 10,000.
    /// - Returns: The key of each actor with the value of its variable, and the cursor for the next page, which is nil after the last page.
    /// - Throws: `invalid` for a wrong limit, or for the cursor of another index; `schemaMismatch` if a member's release lacks the index; or the errors
    ///   of a query.
    public nonisolated(nonsending) func page<Value>(
        by variable: KeyPath<Replica.LockstepState.LockstepIndexes, ActorIndex<Replica.LockstepState, Value>>,
        in range: (any RangeExpression<Value>)? = nil, order: SortOrder = .forward, after cursor: PageCursor? = nil,
        limit: Int = 100
    ) async throws -> (rows: [(key: Replica.Key, value: Value)], next: PageCursor?) {
        guard (1...Self.pageRowsMax).contains(limit) else {
            throw LockstepError(.invalid, "The limit of a page is \(limit); it must be from 1 to \(Self.pageRowsMax).")
        }
        let index = Replica.LockstepState.lockstepIndexes[keyPath: variable].name
        let bounds = try PageBounds(range, after: cursor?.row(of: index), isReversed: order == .reverse)
        // The further row tells whether another page follows.
        let query = PageQuery(index: index, bounds: try WireWriter.bytes(of: bounds), limit: limit + 1)
        let parts: [[IndexRow<Value>]] = try await shards.askAll(ShardMethod.page.call(query), about: Slot.all)
        let rows = parts.joined().sorted(by: bounds.precedes)
        return (
            rows: try rows.prefix(limit).map { (try WireReader.value(in: $0.key), $0.value) },
            next: rows.count > limit ? PageCursor(index: index, row: try WireWriter.bytes(of: rows[limit - 1])) : nil
        )
    }
}

extension PageCursor {
    fileprivate func row<Value>(of wanted: String) throws(LockstepError) -> IndexRow<Value> {
        // A cursor may have passed through a browser, so the decoder's error would not help.
        guard index == wanted, let row = try? WireReader.value(in: row) as IndexRow<Value> else {
            throw LockstepError(
                .invalid, "The cursor is not from a page by \"\(wanted)\". Begin again without a cursor.")
        }
        return row
    }
}
