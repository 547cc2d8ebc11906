import Synchronization

/// A group's published changes as a client receives them: each once, through whichever members.
final class ClientChanges: Sendable {
    let feed: ChangeFeed
    private let decode: @Sendable ([UInt8]) throws -> any Sendable
    private let state = Mutex(State())

    private struct State {
        /// The version up to which the client knows the group.
        var version: UInt64 = 0
        /// The cursor up to which the client needs no more changes; nil until the changes are started.
        var last: ChangeCursor?
    }

    init(_ feed: ChangeFeed, decode: @escaping @Sendable ([UInt8]) throws -> any Sendable) {
        self.feed = feed
        self.decode = decode
    }

    /// Records the version of an answer.
    func note(version: UInt64) { state.withLock { $0.version = max($0.version, version) } }

    /// Starts with the changes after `cursor`, or after the version that the client knows if `cursor` is later or nil.
    ///
    /// - Returns: False if the changes have been started before.
    func begin(after cursor: ChangeCursor?) -> Bool {
        state.withLock { state in
            guard state.last == nil else { return false }
            // All readers share the feed, so it never starts at a version that the group may not have.
            let known = ChangeCursor.end(of: state.version)
            let start = min(cursor ?? known, known)
            state.last = start
            feed.lack(upTo: start)
            return true
        }
    }

    /// The cursor after which a member has to resume sending changes.
    var cursor: ChangeCursor { state.withLock { $0.last ?? .end(of: $0.version) } }

    /// Handles a received change. `bytes` is nil if changes up to `cursor` are missing.
    func take(_ cursor: ChangeCursor, _ bytes: [UInt8]?) {
        // A change that this release cannot decode reaches the reader as `lagged`.
        guard let bytes, let change = try? decode(bytes) else {
            let end = ChangeCursor.end(of: cursor.version)
            state.withLock { $0.last = end }
            return feed.skip(to: end)
        }
        let isNew = state.withLock { state in
            if let last = state.last, cursor <= last { return false }
            state.last = cursor
            return true
        }
        if isNew { feed.append(change, size: bytes.count, at: cursor) }
    }
}
