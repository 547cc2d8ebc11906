import Synchronization

/// A group's published changes as a client receives them: each once, through whichever members.
final class ClientChanges: Sendable {
    let feed: ChangeFeed
    private let decode: @Sendable ([UInt8]) throws -> any Sendable
    private let state = Mutex(State())

    private struct State {
        /// The version up to which the client knows the group.
        var version: UInt64 = 0
        /// The version of the last change received, and the number of changes received of that version.
        var last: (version: UInt64, count: Int)?
        /// The number of upcoming changes to skip because they were already received.
        var skipped = 0
    }

    init(_ feed: ChangeFeed, decode: @escaping @Sendable ([UInt8]) throws -> any Sendable) {
        self.feed = feed
        self.decode = decode
    }

    /// Records the version of an answer.
    func note(version: UInt64) { state.withLock { $0.version = max($0.version, version) } }

    /// Starts with the changes after `version`; nil means the version that the client knows.
    ///
    /// - Returns: False if the changes have been started before.
    func begin(after version: UInt64?) -> Bool {
        state.withLock { state in
            guard state.last == nil else { return false }
            state.last = (version ?? state.version, .max)
            feed.lack(upTo: version ?? state.version)
            return true
        }
    }

    /// Returns the version after which a member has to resume sending changes, and the number of changes of the next
    /// version that have arrived already.
    func resume() -> (version: UInt64, seen: Int) {
        state.withLock { state in
            guard let last = state.last, last.version > 0, last.count < .max else {
                return (state.last?.version ?? state.version, 0)
            }
            // The last version may have more changes than have arrived.
            state.skipped = last.count
            return (last.version - 1, last.count)
        }
    }

    /// Handles a received change. `bytes` is nil if changes up to `version` are missing.
    func take(_ version: UInt64, _ bytes: [UInt8]?) {
        // A change that this release cannot decode reaches the reader as `lagged`.
        guard let bytes, let change = try? decode(bytes) else {
            state.withLock { state in
                state.last = (version, .max)
                state.skipped = 0
            }
            return feed.skip(to: version)
        }
        let isNew = state.withLock { state in
            if let last = state.last, last.count < .max, version == last.version {
                if state.skipped > 0 {
                    state.skipped -= 1
                    return false
                }
                state.last = (version, last.count + 1)
            } else {
                state.last = (version, 1)
                state.skipped = 0
            }
            return true
        }
        if isNew { feed.append(change, size: bytes.count, version: version) }
    }
}
