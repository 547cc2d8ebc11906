@_spi(Services) import LockstepShards

/// The settings of a namespace that decide what an update does. They are replicated state, because all replicas must agree on them.
///
/// Shard 0 has the original. Each other shard has a copy, and refuses calls until it has one.
@Wire
struct Settings: Codable, Sendable {
    /// A trigger or a watch.
    struct Subscription: Codable, Sendable {
        let name: String
        let prefix: Key
        let callback: Callback<KeyChange>
        /// The time at which a watch ends unless it is renewed, in milliseconds since 1970; nil for a trigger.
        var deadline: Int?

        func covers(_ key: Key) -> Bool { key.database == prefix.database && key.name.starts(with: prefix.name) }
    }

    enum Change: Codable, Sendable {
        case retention(milliseconds: Int)
        /// Adds or replaces a subscription, which ends after `lifetime` milliseconds unless that is nil.
        case subscribe(Subscription, lifetime: Int?)
        /// Throws ``SubscriptionEnded`` if the subscription has ended.
        case renew(name: String, lifetime: Int)
        case unsubscribe(name: String)
    }

    struct SubscriptionEnded: Error, Codable {}

    /// The most triggers and watches together. Each change of a key is compared with all of them.
    static let subscriptionsMax = 1024

    /// The number of changes, by which a shard knows a later copy.
    var number = 0
    /// The milliseconds for which former values are kept.
    var retention = 0
    /// The first version as of which the history is complete, even if the retention would reach further back.
    var historyStart: Int64 = 0
    var subscriptions: [Subscription] = []
    var server: ServerSettings?
    /// The ``AgendaOrder``, which all shards need because keys move with their listings.
    var agendaNumbers: [Int]?

    mutating func apply(_ change: Change, at time: Timestamp) throws {
        let now = time.milliseconds
        var kept = subscriptions.filter { subscription in
            guard let deadline = subscription.deadline else { return true }
            return deadline > now
        }
        switch change {
        case .retention(let milliseconds):
            historyStart = firstVersion(at: time)
            retention = max(0, min(milliseconds, now))
        case .subscribe(var subscription, let lifetime):
            kept.removeAll { $0.name == subscription.name }
            guard kept.count < Self.subscriptionsMax else { throw StoreError.tooManySubscriptions }
            subscription.deadline = lifetime.map { now &+ $0 }
            kept.append(subscription)
        case .renew(let name, let lifetime):
            guard let index = kept.firstIndex(where: { $0.name == name }) else { throw SubscriptionEnded() }
            kept[index].deadline = now &+ lifetime
        case .unsubscribe(let name): kept.removeAll { $0.name == name }
        }
        subscriptions = kept
        number += 1
    }

    /// Returns true if a shard with another copy, or with none, should adopt these settings.
    func isLater(than other: Settings?) -> Bool {
        guard let other else { return true }
        return number > other.number
    }

    /// Returns the first version as of which a key can still be read.
    func firstVersion(at time: Timestamp) -> Int64 {
        max(historyStart, time.nanoseconds - Int64(retention) * 1_000_000)
    }
}

/// The error of a shard that has no copy of the settings yet. The call has done nothing.
struct SettingsMissing: Error, Codable {}
