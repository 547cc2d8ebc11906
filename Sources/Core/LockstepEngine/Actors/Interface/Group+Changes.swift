/// Reads the changes of a group from the feed of this node's replica, or of a client's session.
private struct GroupChangeReader<Replica: ReplicatedActor>: ChangeReader {
    private var feed: ChangeFeed
    private var position: ChangeFeed.Position
    private var known: ChangeCursor
    /// The group that the reader follows into the node's next incarnation, or whose session it keeps open in a client; nil if the
    /// reader ends with its feed.
    private let group: Group<Replica>?
    /// The group against which a caller's cursor is checked; nil if the reader has started at no such cursor, or has checked it.
    private var cursorSource: Group<Replica>?

    /// - Parameter cursor: The cursor after which the reader starts; nil for the feed's end.
    init(_ feed: ChangeFeed, after cursor: ChangeCursor?, following group: Group<Replica>?) {
        self.feed = feed
        position = cursor.map { .after($0) } ?? feed.end
        known = position.cursor
        self.group = group
        cursorSource = cursor == nil ? nil : group
    }

    nonisolated(nonsending) mutating func next() async throws -> Changes<Replica.Change>.Element {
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
                // The feed of a spare stays silent.
                if case .member(let channel)? = group?.way, let refusal = channel.current.queue.refusalOfReaders {
                    reply.fail(refusal)
                }
                position = try await reply.value()
            }
        }
    }
}

extension Group {
    /// The changes that updates publish on this node, starting when this property is read, not when iteration begins.
    ///
    /// In a client, the sequence starts after the last update whose result the client has, and continues when members
    /// fail. It keeps the client's session open. On a member that is a spare, or becomes one, the sequence ends with
    /// ``LockstepError/Code/notReplica``. A member whose replica was outvoted is not such a spare: its sequence waits until the
    /// replica has been refilled.
    public var changes: Changes<Replica.Change> {
        Changes(GroupChangeReader(feed(after: nil), after: nil, following: followed))
    }

    /// The same sequence as ``changes``, except that it ends with an error as soon as the node is excluded, and does not keep a client's session open.
    @_spi(Services)
    public var changesInThisIncarnation: Changes<Replica.Change> {
        Changes(GroupChangeReader<Replica>(feed(after: nil), after: nil, following: nil))
    }

    /// Returns the changes published after a cursor that was read before, here or at another member.
    ///
    /// To start after a version that a query has returned, pass ``ChangeCursor/end(of:in:)``.
    ///
    /// This node keeps the last changes (``GroupOptions/changesKept``). If some changes after the cursor are no
    /// longer kept, the first element is ``Changes/Element/lagged(cursor:)``. That is also the first element if the cursor is of
    /// another history, as after a restore, or beyond the group's present version.
    public func changes(after cursor: ChangeCursor) -> Changes<Replica.Change> {
        Changes(GroupChangeReader(feed(after: cursor), after: cursor, following: followed))
    }

    /// Returns the feed of this node or client. A client's feed begins at its first reader's cursor.
    private func feed(after cursor: ChangeCursor?) -> ChangeFeed {
        switch way {
        case .member(let channel): channel.current.queue.changes
        case .client(let client): client.watch(after: cursor)
        case .past(_, let point): ChangeFeed.ended(because: point.refusal(in: id))
        case .named(let binding): ChangeFeed.ended(because: binding.failure)
        }
    }

    /// Returns the cursor after all updates that have run on any member.
    fileprivate func presentCursor() async throws -> ChangeCursor {
        if case .client(let client) = way { return try await client.presentCursor(within: timeout) }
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
