import Distributed
@_spi(Services) import Lockstep
import LockstepCollections

/// The replicated values of a cluster: counters, and entries with versions.
@Replicated
distributed actor Store: ChecksBeforeChanging {
    enum Change: Codable, Sendable, Equatable {
        /// An entry has another value, or none.
        case put(shelf: String, key: String, [UInt8]?, version: UInt64)
        case said(topic: String, [UInt8])
    }

    /// A value, and its version.
    struct Entry: Codable, Sendable, Equatable {
        let bytes: [UInt8]
        let version: UInt64
    }

    struct Item: Codable, Sendable, Equatable {
        let key: String
        let entry: Entry
    }

    /// The items of a shelf, and the version at which they were read.
    struct Listing: Codable, Sendable, Equatable {
        let items: [Item]
        let version: UInt64
    }

    private var counters = ReplicatedMap<String, Int>()
    private var shelves = ReplicatedMap<String, ReplicatedMap<String, Entry>>()
    /// An entry's version is this base plus the version of its update, so that it also grows across a restore.
    private var versionBase: UInt64 = 0
    /// The history that has set ``versionBase``.
    private var baseHistory: HistoryID?

    /// Adds to a counter, and returns its new value.
    distributed func add(_ amount: Int, to counter: String) throws -> Int {
        let (sum, isTooLarge) = counters[counter, default: 0].addingReportingOverflow(amount)
        guard !isTooLarge else {
            throw LockstepError(
                .invalid,
                """
                The counter "\(counter)" is \(counters[counter, default: 0]); adding \(amount) would overflow 64 bits.
                """)
        }
        counters[counter] = sum == 0 ? nil : sum
        return sum
    }

    @Query
    distributed func count(of counter: String) -> Int { counters[counter, default: 0] }

    /// Stores or removes a value if the current version is `version`: 0 means absent, and nil matches any. Returns the
    /// new version, or nil on a mismatch.
    distributed func put(_ bytes: [UInt8]?, at key: String, on shelf: String, replacing version: UInt64?) -> UInt64? {
        let present = shelves[shelf]?[key]?.version ?? 0
        guard version == nil || version == present else { return nil }
        let next = nextVersion()
        shelves[shelf, default: [:]][key] = bytes.map { Entry(bytes: $0, version: next) }
        if shelves[shelf]?.isEmpty == true { shelves[shelf] = nil }
        publish(.put(shelf: shelf, key: key, bytes, version: next))
        return next
    }

    private func nextVersion() -> UInt64 {
        if versionBase == 0 || baseHistory != context.history {
            versionBase = max(versionBase, context.timeBase)
            baseHistory = context.history
        }
        return versionBase + context.version
    }

    /// Removes a value as `put` does. It is an update of its own, so that a member at its memory limit can allow it.
    distributed func remove(at key: String, on shelf: String, replacing version: UInt64?) -> UInt64? {
        put(nil, at: key, on: shelf, replacing: version)
    }

    @Query
    distributed func entry(at key: String, on shelf: String) -> Entry? { shelves[shelf]?[key] }

    /// The entries whose keys begin with `prefix`, in the order of the keys.
    @Query
    distributed func entries(of shelf: String, prefix: String) -> Listing {
        let found = (shelves[shelf] ?? [:]).filter { $0.key.hasPrefix(prefix) }
        let items = found.map { Item(key: $0.key, entry: $0.value) }.sorted { $0.key < $1.key }
        return Listing(items: items, version: context.version)
    }

    /// Publishes a message to all subscribers of a topic.
    distributed func say(_ message: [UInt8], on topic: String) { publish(.said(topic: topic, message)) }
}
