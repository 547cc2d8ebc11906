/// The changes that a group's updates publish, as this node's replica executes them.
///
/// If the node is excluded and joins again, or a client's session ends, the sequence continues with ``Publication/lagged(cursor:)``. It
/// ends with an error when the node is out of the cluster for good, or the client is closed.
///
/// ```swift
/// for try await news in inventory.group.changes {
///     switch news {
///     case .change(let change, let cursor): print("\(cursor): \(change)")
///     case .lagged(let cursor): print("something up to \(cursor) was missed")
///     }
/// }
/// ```
public struct Changes<Replica: ReplicatedActor>: AsyncSequence, Sendable {
    let feed: ChangeFeed
    let start: ChangeFeed.Position
    /// The group that the sequence follows into the node's next incarnation, or whose session it keeps open in a client; nil if the
    /// sequence ends with its feed.
    var group: Group<Replica>?
    /// The group against which a caller's cursor is checked; nil if the sequence starts at no such cursor.
    var cursorSource: Group<Replica>?

    /// A sequence of these changes that ends with an error as soon as the node is excluded.
    ///
    /// Unless the sequence starts at a cursor, it does not keep a client's session open.
    @_spi(Services)
    public var inThisIncarnation: Changes { Changes(feed: feed, start: start, group: nil, cursorSource: cursorSource) }

    /// Returns an iterator that starts at the beginning of the sequence.
    public func makeAsyncIterator() -> Iterator {
        Iterator(feed: feed, position: start, known: start.cursor, group: group, cursorSource: cursorSource)
    }

    /// An iterator over the published changes, in order.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        fileprivate var feed: ChangeFeed
        fileprivate var position: ChangeFeed.Position
        fileprivate var known: ChangeCursor
        fileprivate let group: Group<Replica>?
        /// Nil once the first cursor has been checked.
        fileprivate var cursorSource: Group<Replica>?

        /// Waits for the next change. Never returns nil.
        ///
        /// - Throws: ``LockstepError`` when nothing more is delivered here, or `CancellationError`.
        public nonisolated(nonsending) mutating func next() async throws -> Publication<Replica.Change>? {
            if let cursorSource {
                // Only the group can tell a cursor of a faster member from a cursor of another history.
                let present = feed.isUnknown(known) ? try await cursorSource.presentCursor() : known
                self.cursorSource = nil
                if !present.covers(known) {
                    known = present
                    position = .after(known)
                    return .lagged(cursor: known)
                }
            }
            while true {
                let finding: ChangeFeed.Finding
                do {
                    finding = try feed.next(&position, after: known)
                } catch let error as LockstepError where error.code == .excluded || error.code == .sessionExpired {
                    guard let group else { throw error }
                    feed = try await group.feed(after: feed, endedBy: error)
                    // The group may have begun a new history, in which the former versions mean nothing.
                    known = .end(of: 0)
                    position = .after(feed.lost)
                    return .lagged(cursor: position.cursor)
                }
                switch finding {
                case .change(let change, let cursor):
                    guard let change = change as? Replica.Change else {
                        preconditionFailure("a group must publish changes of its own type")
                    }
                    return .change(change, cursor: cursor)
                case .lagged(let cursor):
                    return .lagged(cursor: cursor)
                case .wait(let reply):
                    position = try await reply.value()
                }
            }
        }
    }
}

/// An element of ``Group/changes``.
public enum Publication<Change: Sendable>: Sendable {
    /// A change that an update has published, with the cursor from which a reader resumes after this change.
    case change(Change, cursor: ChangeCursor)
    /// The reader was too slow, its node has joined again, or it has asked for changes that this node never had: changes up to the
    /// cursor may be missing. A query made now sees the effect of the missing changes.
    case lagged(cursor: ChangeCursor)
}

extension Publication: Equatable where Change: Equatable {}

extension Group {
    /// The changes that updates publish on this node, starting when this property is read, not when iteration begins.
    ///
    /// In a client, the sequence starts after the last update whose result the client has, and continues when members
    /// fail. It keeps the client's session open.
    public var changes: Changes<Replica> {
        let feed =
            switch way {
            case .member(let channel): channel.current.queue.changes
            case .client(let client): client.watch(after: nil)
            case .past(_, let point): ChangeFeed.ended(because: point.refusal(in: id))
            case .named(let binding): ChangeFeed.ended(because: binding.failure)
            }
        return Changes(feed: feed, start: feed.end, group: followed)
    }

    /// Returns the changes published after a cursor that was read before, here or at another member.
    ///
    /// To start after a version that a query has returned, pass ``ChangeCursor/end(of:in:)``.
    ///
    /// This node keeps the last changes (``GroupOptions/changesKept``). If some changes after the cursor are no
    /// longer kept, the first element is ``Publication/lagged(cursor:)``. That is also the first element if the cursor is of
    /// another history, as after a restore, or beyond the group's present version.
    public func changes(after cursor: ChangeCursor) -> Changes<Replica> {
        let feed =
            switch way {
            case .member(let channel): channel.current.queue.changes
            case .client(let client): client.watch(after: cursor)
            case .past(_, let point): ChangeFeed.ended(because: point.refusal(in: id))
            case .named(let binding): ChangeFeed.ended(because: binding.failure)
            }
        return Changes(feed: feed, start: .after(cursor), group: followed, cursorSource: followed)
    }

    /// Returns the cursor after all updates that have run on any member.
    fileprivate func presentCursor() async throws -> ChangeCursor {
        if case .client(let client) = way { return try await client.presentCursor() }
        return try await outlivingInterruptions {
            let channel = try self.channel
            let waiter = StateWaiter { actor, reply in
                guard let actor = actor as? Replica else {
                    preconditionFailure("a waiter must look at its own replica")
                }
                reply.succeed(actor.actorSystem.presentCursor)
            }
            try await channel.look(waiter, .linearizable, deadline: channel.deadline)
            return try await waiter.reply.value(as: ChangeCursor.self)
        }
    }

    /// The group for a sequence to follow, without this handle's consistency and time limit.
    private var followed: Group { Group(way, .linearizable) }

    /// Returns the feed of the node's next incarnation, as soon as its replica has the group's state, or of a client's next session.
    fileprivate func feed(after former: ChangeFeed, endedBy error: LockstepError) async throws -> ChangeFeed {
        if case .client(let client) = way {
            return try await client.feedOfNextSession(after: error, pause: Self.interruptionPause)
        }
        return try await outlivingInterruptions {
            let channel = try self.channel
            try await channel.look(StateWaiter(Replica.self) { _ in true }, consistency, deadline: channel.deadline)
            guard channel.queue.changes !== former else { throw error }
            return channel.queue.changes
        }
    }
}

extension ReplicatedHandle {
    /// The changes that the actor publishes after this property was read: see ``Group/changes``.
    public var changes: Changes<Replica> { group.changes }

    /// Returns the changes that follow an earlier change of the actor: see ``Group/changes(after:)``.
    public func changes(after cursor: ChangeCursor) -> Changes<Replica> { group.changes(after: cursor) }

    /// Returns the result of a query, and exactly the changes that this result lacks.
    ///
    /// ```swift
    /// let (highest, changes) = try await auction.watch { try await $0.highestBid() }
    /// ```
    ///
    /// - Parameter query: Awaits one query of the handle that it gets.
    /// - Throws: The error of the query, or `invalid` if the closure does anything else with actors.
    public nonisolated(nonsending) func watch<Value>(_ query: nonisolated(nonsending) (Self) async throws -> Value)
        async throws -> (snapshot: Value, changes: Changes<Replica>)
    {
        let snapshot = SingleQuery.snapshot(of: group.id, key: nil) { [group] in
            try await group.query($0.call, .snapshot)
        }
        let (value, cursor) = try await snapshot.run { try await query(self) }
        return (value, group.changes(after: cursor))
    }
}

extension ClientCalling {
    fileprivate func feedOfNextSession(after error: LockstepError, pause: Duration) async throws -> ChangeFeed {
        guard renews else { throw error }
        while true {
            do {
                try await renewExpiredSession(within: .max)
                return watch(after: nil)
            } catch let error as LockstepError where error.isTransient {
                try await sleep(for: pause)
            }
        }
    }
}

extension ChangeFeed {
    fileprivate static func ended(because error: LockstepError) -> ChangeFeed {
        let feed = ChangeFeed(kept: 1)
        feed.end(because: error)
        return feed
    }
}

extension ReplicatedActor {
    /// Publishes a change to the readers of ``Group/changes``, on every member, at this update's position.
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
