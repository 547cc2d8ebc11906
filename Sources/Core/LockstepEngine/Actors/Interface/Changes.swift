/// The changes that an actor's updates publish, in their order. An ``ActorHandle`` returns this sequence.
///
/// ```swift
/// for try await news in try await inventory.changes {
///     switch news {
///     case .change(let change, let cursor): print("\(cursor): \(change)")
///     case .lagged(let cursor): print("something up to \(cursor) was missed")
///     }
/// }
/// ```
///
/// The sequence continues through failovers and resizes. It ends with an error when the node is out of the cluster for good, the client is closed,
/// or the actor is deleted.
public struct Changes<Change: Sendable>: AsyncSequence, Sendable {
    /// A change, or a gap in the changes.
    public enum Element: Sendable {
        /// A change that an update has published, with the cursor from which a reader resumes after this change.
        case change(Change, cursor: ChangeCursor)
        /// The reader was too slow, its node has joined again, or it has asked for changes that are no longer kept: changes up to the
        /// cursor may be missing. A query made now sees the effect of the missing changes.
        case lagged(cursor: ChangeCursor)
    }

    private let reader: any ChangeReader<Change>

    package init(_ reader: some ChangeReader<Change>) { self.reader = reader }

    /// Returns an iterator that starts at the beginning of the sequence.
    public func makeAsyncIterator() -> Iterator { Iterator(reader: reader) }

    /// An iterator over the published changes, in order.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        fileprivate var reader: any ChangeReader<Change>

        /// Waits for the next change. Never returns nil.
        ///
        /// - Throws: ``LockstepError`` when the sequence ends, or `CancellationError`.
        public nonisolated(nonsending) mutating func next() async throws -> Element? { try await reader.next() }
    }
}

extension Changes.Element: Equatable where Change: Equatable {}

/// A position in the changes of one actor. Each copy reads independently.
package protocol ChangeReader<Change>: Sendable {
    associatedtype Change: Sendable

    /// Waits for the next change.
    nonisolated(nonsending) mutating func next() async throws -> Changes<Change>.Element
}

extension ReplicatedActor {
    /// Publishes a change to the readers of ``ActorHandle/changes``, on every member, at this update's position.
    ///
    /// ```swift
    /// distributed func close() {
    ///     isOpen = false
    ///     publish(.closed)
    /// }
    /// ```
    ///
    /// The value has the actor's `Change` type. It is not state: each node keeps it for a while, and no snapshot
    /// contains it. Only an update may publish.
    public func publish(_ change: Change) { actorSystem.publish(change) }

    /// Publishes a change to the given clients and no other client. Every reader on a member receives it too.
    ///
    /// ```swift
    /// distributed func free(_ seat: Int) {
    ///     guard let next = waiting[seat]?.popFirst() else { return }
    ///     holders[seat] = next
    ///     publish(.given(seat), to: [next])
    /// }
    /// ```
    ///
    /// - Parameter clients: The clients' sessions, from ``UpdateContext/client``.
    public func publish(_ change: Change, to clients: Set<SessionKey>) { actorSystem.publish(change, to: clients) }
}
