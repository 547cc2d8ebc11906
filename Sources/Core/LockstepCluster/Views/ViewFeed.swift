import Synchronization

/// Hands the views of a node to every watcher, from the current one on.
package final class ViewFeed: Sendable {
    /// The limit of unread views; a watcher that is further behind misses the oldest.
    private static let unreadMax = 1024

    /// The exclusions that all incarnations of the node have seen.
    package let exclusions = Mutex(ExclusionHistory())
    private let state: Mutex<State>

    private struct State {
        var current: ClusterView
        var watchers: [Int: AsyncStream<ClusterView>.Continuation] = [:]
        var watchersEver = 0
        /// The unread views of the slowest watcher, at the last view: a stream tells its fill only to its writer.
        var unread = 0
        var hasEnded = false
    }

    package init(_ first: ClusterView) { state = Mutex(State(current: first)) }

    package var current: ClusterView { state.withLock(\.current) }

    /// True once the node has left for good.
    package var hasEnded: Bool { state.withLock(\.hasEnded) }

    package var use: ResourceUse { ResourceUse(.unreadViews, state.withLock { $0.unread }, of: Self.unreadMax) }

    /// A stream of its own that begins with the current view and ends when the node has left.
    package func stream() -> AsyncStream<ClusterView> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: ClusterView.self, bufferingPolicy: .bufferingNewest(Self.unreadMax))
        let (number, hasEnded) = state.withLock { state in
            continuation.yield(state.current)
            state.watchersEver += 1
            if !state.hasEnded { state.watchers[state.watchersEver] = continuation }
            return (state.watchersEver, state.hasEnded)
        }
        continuation.onTermination = { [weak self] _ in
            self?.state.withLock { $0.watchers[number] = nil }
        }
        if hasEnded { continuation.finish() }
        return stream
    }

    /// Sends a new view to every watcher.
    package func publish(_ view: ClusterView) {
        let watchers = state.withLock { state in
            state.current = view
            return state.watchers
        }
        let unread = watchers.values.map { watcher in
            switch watcher.yield(view) {
            case .enqueued(let remaining): Self.unreadMax - remaining
            case .dropped: Self.unreadMax
            default: 0
            }
        }
        state.withLock { $0.unread = unread.max() ?? 0 }
    }

    /// Ends every stream.
    package func end() {
        let watchers = state.withLock { state in
            state.hasEnded = true
            defer { state.watchers = [:] }
            return state.watchers
        }
        watchers.values.forEach { $0.finish() }
    }
}
