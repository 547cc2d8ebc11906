@_spi(Services) import LockstepShards

/// The changes of the keys with a prefix. A watch never skips a change without saying so.
///
/// ```swift
/// for try await event in try await store.watch(prefix: "user:") {
///     switch event {
///     case .change(let change): print(change.key, change.kind)
///     case .missed: print("read the keys again")
///     }
/// }
/// ```
///
/// The sequence ends with an error when this node is out of the cluster for good, or this client cannot reach the cluster any more.
/// The watch itself ends when the sequence and its iterators are released.
public struct Watch: AsyncSequence, Sendable {
    /// An element of a watch.
    public enum Event: Sendable {
        /// A key has changed. The changes of one key arrive in their order. With one shard, all changes do.
        case change(KeyChange)
        /// Changes may be missing, because the reader was too slow or was cut off, or all members have restarted.
        /// A read after this event sees their effects.
        case missed
    }

    /// Renews the subscription of a watch, until the watch is released. So the subscription of a process that has died ends too.
    fileprivate final class Registration: Sendable {
        /// The time after which the subscription of a dead process ends.
        private static let lifetime = Duration.seconds(60)
        /// The time between two renewals. Several renewals may fail before the subscription ends.
        private static let renewalInterval = lifetime / 6
        /// The time after a failed renewal until the next attempt.
        private static let retryPause = Duration.milliseconds(200)

        private let renewing: Task<Void, Never>

        init(_ subscription: Settings.Subscription, in namespace: Namespace) async throws {
            let name = subscription.name
            let lifetime = Self.lifetime.wholeMilliseconds
            try await namespace.change(.subscribe(subscription, lifetime: lifetime))
            renewing = Task {
                var hasLapsed = false
                var pause = Self.renewalInterval
                // A sleep fails only if the task is cancelled, which ends the loop.
                while (try? await Task.sleep(for: pause)) != nil {
                    do {
                        if hasLapsed {
                            // The first note precedes the next change. A read after the second note misses nothing.
                            let feed = try await namespace.openFeed()
                            try await feed.noteGap(in: name)
                            try await namespace.change(.subscribe(subscription, lifetime: lifetime))
                            try await feed.noteGap(in: name)
                        } else {
                            try await namespace.change(.renew(name: name, lifetime: lifetime))
                        }
                        hasLapsed = false
                        pause = Self.renewalInterval
                    } catch {
                        hasLapsed = hasLapsed || error is Settings.SubscriptionEnded
                        pause = Self.retryPause
                    }
                }
                // If this call fails, the subscription ends with its lifetime.
                Task { try await namespace.change(.unsubscribe(name: name)) }
            }
        }

        deinit { renewing.cancel() }
    }

    fileprivate let namespace: Namespace
    fileprivate let changes: Changes<Feed.Change>
    fileprivate let subscription: Settings.Subscription
    fileprivate let registration: Registration

    /// Returns an iterator that begins at the start of the watch.
    public func makeAsyncIterator() -> Iterator {
        Iterator(watch: self, changes: changes.makeAsyncIterator())
    }

    /// An iterator over the events of a watch.
    public struct Iterator: AsyncIteratorProtocol {
        fileprivate let watch: Watch
        fileprivate var changes: Changes<Feed.Change>.Iterator

        /// Waits for the next event. Never returns nil.
        ///
        /// - Throws: A `LockstepError` or `CancellationError`.
        public nonisolated(nonsending) mutating func next() async throws -> Event? {
            do {
                return try await nextOfFeed()
            } catch let error as LockstepError where error.code == .sessionExpired {
                // The feed is in memory, so a restart of all members ends its sessions.
                changes = try await watch.namespace.openFeed().group.changes.makeAsyncIterator()
                return .missed
            }
        }

        private nonisolated(nonsending) mutating func nextOfFeed() async throws -> Event {
            while true {
                switch try await changes.next() {
                case .change(.key(let change), _):
                    if watch.subscription.covers(change.storedKey) { return .change(change) }
                case .change(.gap(let name), _): if name == watch.subscription.name { return .missed }
                case .lagged, nil: return .missed
                }
            }
        }
    }
}

extension Namespace {
    /// Returns the later changes of the keys with a prefix, whichever client makes them.
    ///
    /// To follow some keys, create the watch first and read the keys afterwards. A change that the read has seen already has a version
    /// that is not greater than the value's.
    ///
    /// - Throws: ``StoreError/tooManySubscriptions``.
    public func watch(prefix: String = "") async throws -> Watch {
        let feed = try await openFeed()
        let name = "watch \(UInt128.random(in: 0 ... .max))"
        let changes = feed.group.changes
        let callback = try Callback<KeyChange>(Feed.self, in: feed.group.id, method: "note(_:)")
        let subscription = Settings.Subscription(name: name, prefix: key(prefix), callback: callback)
        return Watch(
            namespace: self, changes: changes, subscription: subscription,
            registration: try await Watch.Registration(subscription, in: self))
    }
}
