import Lockstep

/// A map from keys to values that all members share and can watch.
///
/// ```swift
/// let settings = coordination.map("settings", of: String.self)
/// try await settings.set("blue", for: "theme/color")
/// for try await event in settings.watch(prefix: "theme/") { print(event) }
/// ```
///
/// Use a map for data that fits well into the memory of each member: settings, addresses, assignments.
public struct SharedMap<Value: Codable & Sendable>: Sendable {
    private let store: Store.Handle
    private let shelf: String

    init(_ store: Store.Handle, shelf: String) {
        self.store = store
        self.shelf = shelf
    }

    /// The value of a key, nil if there is none. It is linearizable.
    public func get(_ key: String) async throws -> Versioned<Value>? {
        try await store.entry(at: key, on: shelf).map(Self.decode)
    }

    /// Returns the values whose keys begin with `prefix`.
    public func all(prefix: String = "") async throws -> [String: Versioned<Value>] {
        try Self.decode(try await store.entries(of: shelf, prefix: prefix))
    }

    /// Replaces a value, or removes it with nil, and returns its version.
    ///
    /// - Throws: `LockstepError` with `messageTooLarge` if the value exceeds `NodeConfiguration.valueLimitBytes`.
    @discardableResult
    public func set(_ value: Value?, for key: String) async throws -> UInt64 {
        let version = try await put(value, at: key, replacing: nil)
        guard let version else { preconditionFailure("an unconditional put must succeed") }
        return version
    }

    /// Replaces a value that still has `version`, 0 for no value, and returns its new version; nil if it has another.
    public func set(_ value: Value?, for key: String, replacing version: UInt64) async throws -> UInt64? {
        try await put(value, at: key, replacing: version)
    }

    private func put(_ value: Value?, at key: String, replacing version: UInt64?) async throws -> UInt64? {
        guard let value else { return try await store.remove(at: key, on: shelf, replacing: version) }
        return try await store.put(WireWriter.bytes(of: value), at: key, on: shelf, replacing: version)
    }

    /// Watches the keys that begin with `prefix`: first their current values, then every change, in order.
    public func watch(prefix: String = "") -> Watch {
        Watch(store: store, shelf: shelf, prefix: prefix)
    }

    /// An event that a watcher receives.
    public enum Event: Sendable {
        /// All entries: at first, and again when changes were missed, because the reader was slow or its node has joined again.
        case all([String: Versioned<Value>])
        /// A key has another value.
        case set(String, Versioned<Value>)
        /// A key has no value any more.
        case removed(String)
    }

    /// The changes of a map, one after the other.
    public struct Watch: AsyncSequence, Sendable {
        let store: Store.Handle
        let shelf: String
        let prefix: String

        /// Returns an iterator that begins with the current contents.
        public func makeAsyncIterator() -> Iterator {
            Iterator(watch: self, changes: store.group.changes.makeAsyncIterator())
        }

        /// Reads the changes.
        public struct Iterator: AsyncIteratorProtocol {
            fileprivate let watch: Watch
            fileprivate var changes: Changes<Store.Change>.Iterator
            /// The version up to which the reader knows everything; nil before the first look.
            private var known: UInt64?

            fileprivate init(watch: Watch, changes: Changes<Store.Change>.Iterator) {
                self.watch = watch
                self.changes = changes
            }

            /// Waits for the next change. It is never nil.
            ///
            /// - Throws: `LockstepError` when this node is out of the cluster for good, or `CancellationError`.
            public mutating func next() async throws -> Event? {
                guard let known else { return try await look() }
                while true {
                    switch try await changes.next() {
                    case .change(.put(watch.shelf, let key, let bytes, let version), let cursor)?
                    where cursor.version > known:
                        guard key.hasPrefix(watch.prefix) else { continue }
                        guard let bytes else { return .removed(key) }
                        return .set(
                            key, Versioned(value: try WireReader.value(in: bytes), version: version))
                    case .lagged?:
                        return try await look()
                    default:
                        // The change concerns another map or a topic, or the last listing had it already.
                        continue
                    }
                }
            }

            private mutating func look() async throws -> Event {
                // If the query fails, the next call must ask again instead of passing over the gap.
                known = nil
                let listing = try await watch.store.group.outlivingInterruptions { [watch] in
                    try await watch.store.entries(of: watch.shelf, prefix: watch.prefix)
                }
                let entries = try SharedMap.decode(listing)
                known = listing.version
                return .all(entries)
            }
        }
    }

    fileprivate static func decode(_ entry: Store.Entry) throws -> Versioned<Value> {
        Versioned(value: try WireReader.value(in: entry.bytes), version: entry.version)
    }

    fileprivate static func decode(_ listing: Store.Listing) throws -> [String: Versioned<Value>] {
        var entries: [String: Versioned<Value>] = [:]
        for item in listing.items where entries.updateValue(try decode(item.entry), forKey: item.key) != nil {
            throw LockstepError(
                .decodingFailed,
                "The map has the key \"\(item.key)\" in two Unicode forms, which a `Dictionary` cannot hold. Remove one of the two keys."
            )
        }
        return entries
    }
}

extension Coordination {
    /// The map of a name, whose values are of one type on all members.
    public func map<Value>(_ name: String, of type: Value.Type) -> SharedMap<Value> {
        SharedMap(store, shelf: "map/\(name)")
    }
}
