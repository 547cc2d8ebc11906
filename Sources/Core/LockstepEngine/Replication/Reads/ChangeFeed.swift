import DequeModule
import Synchronization

/// The latest changes that a replica's updates have published, for readers on this node.
///
/// The feed is bounded in changes and in bytes: a reader that falls too far behind is told so, and delays nothing.
package final class ChangeFeed: Sendable {
    private let keptMax: Int
    /// The limit of the kept changes' encoded size. The last change is kept in any case.
    static let bytesMax = 1 << 24
    private let state = Mutex(State())
    /// True if changes are hidden from readers until ``show()``.
    private let isHeld = Atomic<Bool>(false)
    /// True if at least one change is hidden.
    private let isHiding = Atomic<Bool>(false)

    fileprivate struct State {
        var kept: Deque<Kept> = []
        var bytes = 0
        /// The number of latest changes that are hidden, and the clients that they concern: nil if one concerns all.
        var hidden: UInt64 = 0
        var hiddenClients: Set<SessionKey>? = []
        /// The last version whose changes readers may see, and the number of later changes; nil if there is no such limit.
        var limit: UInt64?
        var beyondLimit: UInt64 = 0
        /// The number of changes published before the first that is kept.
        var dropped: UInt64 = 0
        /// Changes up to and including this cursor may be missing.
        var lost = ChangeCursor.end(of: 0)
        /// The group's present history; nil until it is known.
        var history: HistoryID?
        /// Readers that wait for the next change, whichever client it concerns.
        var waiting: [PendingReply] = []
        /// The readers that wait for the next change that concerns one client.
        var waitingClients: [SessionKey: PendingReply] = [:]
        var failure: LockstepError?
        /// True as soon as the replica has a state, or the client has heard of the group.
        var hasBegun = false
        /// Readers of the changes after a cursor, waiting until it is known whether this node has them.
        var waitingToBegin: [(reader: PendingReply, position: Position)] = []

        /// The cursor from which a reader resumes that has missed changes.
        var endOfLost: ChangeCursor { .end(of: lost.version, in: history) }
        var publishedEver: UInt64 { dropped + UInt64(kept.count) }
        /// The number of published changes that readers may see.
        var shownEver: UInt64 { publishedEver - max(hidden, beyondLimit) }

        /// Takes the readers to notify of a change that concerns all clients, or the given clients. Their order is
        /// always the same, so that a simulation repeats.
        mutating func takeWaiting(for clients: Set<SessionKey>?) -> [PendingReply] {
            defer { waiting = [] }
            guard !waitingClients.isEmpty else { return waiting }
            let told = (clients ?? Set(waitingClients.keys)).sorted { $0.precedes($1) }
            return waiting + told.compactMap { waitingClients.removeValue(forKey: $0) }
        }
    }

    fileprivate struct Kept {
        let cursor: ChangeCursor
        let change: any Sendable
        let size: Int
        /// The clients that it concerns; nil if it concerns all.
        let clients: Set<SessionKey>?

        func concerns(_ client: SessionKey?) -> Bool {
            guard let client, let clients else { return true }
            return clients.contains(client)
        }
    }

    /// The changes of the last update that published any. A replica's state includes this record, so that a new replica
    /// can tell a reader that has missed nothing from a reader that has.
    struct LastChanges: Codable, Sendable, Equatable {
        var version: UInt64 = 0
        /// The number of changes that the update published.
        var count = 0

        /// Returns the cursor of the last change.
        func cursor(in history: HistoryID?) -> ChangeCursor {
            ChangeCursor(version: version, index: count > 0 ? count - 1 : .max, history: history)
        }

        mutating func add(at version: UInt64) {
            self = LastChanges(version: version, count: version == self.version ? count + 1 : 1)
        }
    }

    /// A reader's position in the feed.
    package enum Position {
        /// After the change that a cursor names.
        case after(ChangeCursor)
        /// After this number of changes.
        case count(UInt64)

        /// The cursor that the position names; for a count, the cursor before all changes.
        var cursor: ChangeCursor { if case .after(let cursor) = self { cursor } else { .end(of: 0) } }
    }

    /// The result of a reader's request for the next change.
    package enum Finding {
        case change(any Sendable, cursor: ChangeCursor)
        case lagged(cursor: ChangeCursor)
        /// No change yet. When one may be available, the reply receives the position to read from.
        case wait(PendingReply)
    }

    package init(kept: Int) { keptMax = kept }

    /// True if a reader waits for the next change.
    var hasWaitingReaders: Bool { state.withLock { !$0.waiting.isEmpty || !$0.waitingClients.isEmpty } }

    /// The position after everything that was published so far.
    var end: Position { .count(state.withLock(\.shownEver)) }

    /// The end of the version up to which changes may be missing from this feed.
    var lost: ChangeCursor { state.withLock { $0.endOfLost } }

    /// Returns true if the feed goes on, and has not heard of the cursor's version in the cursor's history.
    func isUnknown(_ cursor: ChangeCursor) -> Bool {
        state.withLock { state in
            let latest = state.kept.last?.cursor ?? state.lost
            return state.failure == nil && !ChangeCursor.end(of: latest.version, in: state.history).covers(cursor)
        }
    }

    package var use: (changes: ResourceUse, bytes: ResourceUse) {
        let (count, bytes) = state.withLock { ($0.kept.count, $0.bytes) }
        return (ResourceUse(.keptChanges, count, of: keptMax), ResourceUse(.keptChangeBytes, bytes, of: Self.bytesMax))
    }

    // MARK: - The replica

    /// Notes the group's present history.
    package func enter(_ history: HistoryID) { state.withLock { $0.history = history } }

    /// Wakes the readers that wait for the feed to begin.
    private func begin(_ state: inout State) {
        state.hasBegun = true
        for (reader, position) in state.waitingToBegin { reader.succeed(position) }
        state.waitingToBegin = []
    }

    /// Adds a change of `size` bytes that concerns `clients`, or all clients if that is nil.
    package func append(_ change: any Sendable, size: Int, at cursor: ChangeCursor, for clients: Set<SessionKey>? = nil)
    {
        let (waiting, position) = state.withLock { state -> ([PendingReply], Position) in
            if !state.hasBegun { begin(&state) }
            let position = Position.count(state.shownEver)
            state.kept.append(Kept(cursor: cursor, change: change, size: size, clients: clients))
            state.bytes += size
            while state.kept.count > keptMax || state.bytes > Self.bytesMax && state.kept.count > 1 {
                let first = state.kept.removeFirst()
                state.lost = first.cursor
                state.bytes -= first.size
                state.dropped += 1
            }
            if state.limit != nil { state.beyondLimit = min(state.beyondLimit + 1, UInt64(state.kept.count)) }
            guard !isHeld.load(ordering: .relaxed) else {
                state.hidden = min(state.hidden + 1, UInt64(state.kept.count))
                state.hiddenClients = clients.flatMap { state.hiddenClients?.union($0) }
                isHiding.store(true, ordering: .relaxed)
                return ([], position)
            }
            return (state.limit == nil ? state.takeWaiting(for: clients) : [], position)
        }
        // Waiting readers have already been told of all earlier changes.
        for reader in waiting { reader.succeed(position) }
    }

    /// Hides new changes from readers until ``show()``.
    func hold() { isHeld.store(true, ordering: .relaxed) }

    /// Reveals the hidden changes. Runs on the replica's thread, like ``hold()``.
    func show() {
        isHeld.store(false, ordering: .relaxed)
        guard isHiding.load(ordering: .relaxed) else { return }
        isHiding.store(false, ordering: .relaxed)
        let (waiting, position) = state.withLock { state in
            let position = Position.count(state.shownEver)
            let clients = state.hiddenClients
            state.hidden = 0
            state.hiddenClients = []
            return (state.takeWaiting(for: clients), position)
        }
        for reader in waiting { reader.succeed(position) }
    }

    /// Hides the changes after a version, and reveals the earlier changes. Nil reveals all changes.
    func limit(to version: UInt64?) {
        let (waiting, position) = state.withLock { state in
            let shown = state.shownEver
            state.limit = version
            let last = version ?? .max
            let later = state.kept.suffix(Int(state.beyondLimit)).count { $0.cursor.version > last }
            state.beyondLimit = UInt64(later)
            return (state.shownEver > shown ? state.takeWaiting(for: nil) : [], Position.count(shown))
        }
        for reader in waiting { reader.succeed(position) }
    }

    /// Notes that the replica was given a state, without the changes up to `last`. If that is its first state, readers
    /// of new changes have missed nothing.
    func begin(after last: ChangeCursor) {
        let isFirst = state.withLock { state in
            state.history = last.history
            guard !state.hasBegun else { return false }
            state.lost = last
            begin(&state)
            return true
        }
        if !isFirst { skip(to: last) }
    }

    /// Notes that a client has asked only for the changes after `cursor`, so that a later reader of earlier changes is told of the gap.
    package func lack(upTo cursor: ChangeCursor) { state.withLock { $0.lost = cursor } }

    /// Notes that the changes up to `cursor` are missing on this node.
    package func skip(to cursor: ChangeCursor) {
        let waiting = state.withLock { state in
            begin(&state)
            // The gap counts as one change, so that readers notice.
            state.dropped = state.publishedEver + 1
            state.kept.removeAll()
            state.bytes = 0
            state.hidden = 0
            state.beyondLimit = 0
            state.lost = cursor
            return state.takeWaiting(for: nil)
        }
        for reader in waiting { reader.succeed(Position.count(0)) }
    }

    /// Lets the waiting readers look again, because the node has become a spare.
    func wakeReaders() {
        let readers = state.withLock { state in
            let end = Position.count(state.shownEver)
            return state.takeWaiting(for: nil).map { (reader: $0, position: end) }
                + exchange(&state.waitingToBegin, with: [])
        }
        for (reader, position) in readers { reader.succeed(position) }
    }

    /// Ends the feed. Readers still receive the retained changes.
    package func end(because error: LockstepError) {
        let (waiting, position) = state.withLock { state in
            state.failure = state.failure ?? error
            begin(&state)
            // The other replicas may never have run these updates.
            state.kept.removeLast(Int(max(state.hidden, state.beyondLimit)))
            state.beyondLimit = 0
            state.hidden = 0
            return (state.takeWaiting(for: nil), Position.count(state.publishedEver))
        }
        for reader in waiting { reader.succeed(position) }
    }

    // MARK: - Readers

    /// The number of readers that wait for a change.
    var waitingCount: Int { state.withLock { $0.waiting.count + $0.waitingClients.count + $0.waitingToBegin.count } }

    /// Returns a reader's next finding, and moves `position` past it. A client gets only the changes that concern it.
    ///
    /// - Parameter known: The reader has everything up to this cursor, though this replica may not have executed it yet.
    package func next(
        _ position: inout Position, after known: ChangeCursor = .end(of: 0), for client: SessionKey? = nil
    ) throws
        -> Finding
    {
        try state.withLock { state in
            if !state.hasBegun, position.cursor.version > 0, position.cursor >= state.lost {
                let reader = PendingReply(onCancel: .ends)
                state.waitingToBegin.removeAll(where: \.reader.isAnswered)
                state.waitingToBegin.append((reader, position))
                return .wait(reader)
            }
            guard var count = state.count(at: position) else {
                position = .after(state.endOfLost)
                return .lagged(cursor: position.cursor)
            }
            while count < state.shownEver {
                let next = state.kept[Int(count - state.dropped)]
                count += 1
                position = .count(count)
                if next.cursor > known, next.concerns(client) { return .change(next.change, cursor: next.cursor) }
            }
            position = .count(count)
            if let failure = state.failure { throw failure }
            return .wait(state.wait(as: client))
        }
    }

    /// Cancels the wait of a client's reader.
    package func endWait(_ reply: PendingReply, of client: SessionKey) {
        state.withLock { state in
            if state.waitingClients[client] === reply { state.waitingClients[client] = nil }
        }
        reply.fail(CancellationError())
    }
}

extension ChangeFeed.State {
    fileprivate mutating func wait(as client: SessionKey?) -> PendingReply {
        let reply = PendingReply(onCancel: .ends)
        if let client {
            // A client that has reconnected reads over its new connection.
            waitingClients.updateValue(reply, forKey: client)?.fail(CancellationError())
        } else {
            waiting.removeAll(where: \.isAnswered)
            waiting.append(reply)
        }
        return reply
    }

    /// Returns the number of changes that precede a position; nil if some of those after it are gone.
    fileprivate func count(at position: ChangeFeed.Position) -> UInt64? {
        switch position {
        case .count(let count):
            return count >= dropped ? count : nil
        case .after(let cursor):
            guard cursor >= lost else { return nil }
            // The cursors are in order.
            var low = 0
            var high = kept.count
            while low < high {
                let middle = (low + high) / 2
                if kept[middle].cursor > cursor { high = middle } else { low = middle + 1 }
            }
            return dropped + UInt64(low)
        }
    }
}
