@_spi(Services) import LockstepShards

/// A replicated map from keys to versioned values, with its own shards, placement and durability.
///
/// ```swift
/// let store = try await node.namespace()
/// let version = try await store.put("Ann", for: "user:1")
/// try await store.put("Anna", for: "user:1", if: .version(version))
/// print(try await store.get("user:1", as: String.self)?.value ?? "nobody")
/// ```
///
/// All calls are linearizable. Beside the errors that they name, they throw the `LockstepError` of any call of a group.
public struct Namespace: Sendable {
    /// The name of the namespace that `lockstep store` serves.
    public static let defaultName = "store"

    /// The name, which is also that of the namespace's groups in `lockstep status` and `lockstep shards`.
    public let name: String
    let shards: StoreShard.Sharded
    let openFeed: @Sendable () async throws -> Feed.Handle
    /// False in memory, and in a client, which does not know.
    var isDurable = false
    /// Returns the time against which queries compare deadlines. A member corrects a wrong clock of its host.
    var presentTime: @Sendable () -> Timestamp = { .present }
    package internal(set) var isOnDisk = false
    package internal(set) var statistics = ReplicaStatistics()
    private(set) var database = 0

    init(_ name: String, _ shards: StoreShard.Sharded, openFeed: @escaping @Sendable () async throws -> Feed.Handle) {
        self.name = name
        self.shards = shards
        self.openFeed = openFeed
    }

    /// Returns the keys that a Redis client sees after `SELECT number`. A namespace has the databases 0 to 15, and begins with 0.
    public func database(_ number: Int) -> Namespace {
        var namespace = self
        namespace.database = number
        return namespace
    }

    func key(_ name: String) -> Key { Key(ByteString(name), in: database) }

    // MARK: - Keys

    /// Stores a value, and returns the version of the change.
    ///
    /// - Parameters:
    ///   - value: The new value, of at most 128 MiB.
    ///   - key: The key.
    ///   - timeToLive: The time after which the key expires, rounded up to a millisecond; nil if it does not expire.
    ///   - condition: The state that the key must have.
    /// - Throws: ``StoreError/conflict(present:)`` or ``StoreError/valueTooLarge(bytes:)``.
    @discardableResult
    public func put(
        _ value: some StoreValue, for key: String, timeToLive: Duration? = nil, if condition: Condition = .always
    )
        async throws -> Version
    {
        let bytes = ByteString(try value.storedBytes)
        guard bytes.count <= StringValue.bytesMax else { throw StoreError.valueTooLarge(bytes: bytes.count) }
        return try await withSettings {
            try await shards.put(bytes, for: self.key(key), lifetime: timeToLive?.wholeMilliseconds, if: condition)
        }
    }

    /// Removes a key of any kind. Returns false if the key was absent.
    ///
    /// - Throws: ``StoreError/conflict(present:)``.
    @discardableResult
    public func remove(_ key: String, if condition: Condition = .always) async throws -> Bool {
        try await withSettings { try await shards.remove(self.key(key), if: condition) }
    }

    /// Returns the value of a key; nil if the key is absent.
    ///
    /// - Parameters:
    ///   - key: The key.
    ///   - type: The type of the value.
    ///   - version: A version or a time within the retention (``setRetention(_:)``), for the value that the key had then.
    /// - Throws: ``StoreError/wrongKind(key:_:)``, ``StoreError/undecodable(key:type:)``,
    ///   ``StoreError/historyUnavailable(earliest:)`` or ``StoreError/versionInFuture(_:)``.
    public func get<Value: StoreValue>(_ key: String, as type: Value.Type = Value.self, asOf version: Version? = nil)
        async throws
        -> Versioned<Value>?
    {
        let item = try await withSettings {
            do {
                return try await shards.get(self.key(key), asOf: version, Reading(at: presentTime()))
            } catch is Keyspace.NeedsUpdate {
                return try await shards.getInOrder(self.key(key), asOf: version)
            }
        }
        return try item?.decoded()
    }

    /// Returns the keys of any kind that begin with a prefix, in the order of their bytes.
    ///
    /// The call visits all keys of the namespace, some thousand at a time. So it is no snapshot: it returns each key that was present
    /// for its whole duration, and may or may not return a key that was added or removed meanwhile.
    public func keys(withPrefix prefix: String = "") async throws -> [String] {
        try await list(prefix, withValues: false).map(\.name.description)
    }

    /// Returns the values of the keys that ``keys(withPrefix:)`` returns, without the containers of the Redis commands.
    ///
    /// - Throws: ``StoreError/undecodable(key:type:)``.
    public func values<Value: StoreValue>(withPrefix prefix: String, as type: Value.Type = Value.self) async throws
        -> [Versioned<Value>]
    {
        try await list(prefix, withValues: true).filter { $0.kind == .string }.map { try $0.decoded() }
    }

    private func list(_ prefix: String, withValues: Bool) async throws -> [Item] {
        var items = [Item]()
        var next = Optional(KeyPosition(rawValue: 0))
        while let cursor = next {
            let page = try await withSettings {
                try await shards.list(key(prefix), from: cursor, withValues: withValues, Reading(at: presentTime()))
            }
            items += page.items
            next = page.next
        }
        return items.sorted { $0.name < $1.name }
    }

    // MARK: - Settings

    /// Keeps the former values of all keys for a time, for ``get(_:as:asOf:)``. A new namespace keeps none.
    ///
    /// The setting is part of the namespace's state, so one call is enough. Former values are kept in memory.
    public func setRetention(_ retention: Duration) async throws {
        try await change(.retention(milliseconds: retention.wholeMilliseconds))
    }

    /// Calls an actor once for each later change of a key with a prefix, or replaces the trigger of that name.
    ///
    /// ```swift
    /// try await store.addTrigger("index", prefix: "user:", calling: index)
    /// ```
    ///
    /// The trigger is part of the namespace's state, and outlives the process that has added it. The changes of one key arrive in their
    /// order. With one shard, all changes do. While the actor's group is not available, the changes wait in memory.
    ///
    /// - Throws: ``StoreError/tooManySubscriptions``.
    public func addTrigger<Handle: ReplicatedHandle>(_ name: String, prefix: String, calling receiver: Handle)
        async throws
    where Handle.Replica: KeyChangeReceiver {
        let callback = try Callback<KeyChange>(Handle.Replica.self, in: receiver.group.id, method: "receive(_:)")
        try await change(
            .subscribe(.init(name: "trigger \(name)", prefix: key(prefix), callback: callback), lifetime: nil))
    }

    /// Removes a trigger, if there is one of that name. Earlier changes still arrive.
    public func removeTrigger(_ name: String) async throws { try await change(.unsubscribe(name: "trigger \(name)")) }

    /// Changes the number of shards while calls go on, and returns when all keys have moved.
    public func resize(toShards count: Int) async throws { try await shards.shards.resize(to: count) }

    /// Changes the settings of shard 0, and gives them to all shards.
    func change(_ change: Settings.Change) async throws {
        try await shards.all.adopt(shards.shards.shard(0).change(change))
    }

    /// Gives the settings of shard 0 to all shards.
    func spreadSettings() async throws {
        try await shards.all.adopt(shards.shards.shard(0).currentSettings() ?? Settings())
    }

    /// Runs a call, and runs it again after giving a new shard its settings.
    nonisolated(nonsending) func withSettings<Result>(_ call: nonisolated(nonsending) () async throws -> Result)
        async throws -> Result
    {
        do {
            return try await call()
        } catch is SettingsMissing {
            try await spreadSettings()
            return try await call()
        }
    }
}

extension Item {
    fileprivate func decoded<Value: StoreValue>() throws(StoreError) -> Versioned<Value> {
        guard let bytes = value?.bytes else { throw .wrongKind(key: name.description, kind) }
        guard let value = Value(storedBytes: bytes) else {
            throw .undecodable(key: name.description, type: "\(Value.self)")
        }
        let deadline =
            deadline == Entry.noDeadline ? nil : Timestamp(nanoseconds: Int64(clamping: Int128(deadline) * 1_000_000))
        return Versioned(key: name.description, value: value, version: Version(rawValue: version), deadline: deadline)
    }
}

extension Duration {
    /// The milliseconds, rounded up, and kept far from overflowing.
    var wholeMilliseconds: Int { Int(max(0, min((self / .milliseconds(1)).rounded(.up), 0x1p60))) }
}
