/// Encoded entries of one ``KeyedMap``: keys and values in turn.
@Wire
struct MapEntries: Codable, Sendable {
    /// The name of the property.
    let name: String
    let bytes: [UInt8]
}

/// One piece of work on all keyed maps of an actor. The code that `@Replicated` generates passes each map to it.
///
/// The work has the types of the entries only here, where the compiler can specialize it.
@_documentation(visibility: internal)
public struct KeyedMapVisit {
    @usableFromInline
    enum Work {
        /// Counts the chosen entries.
        case count
        /// Encodes the chosen entries, up to the limits.
        case copy
        /// Encodes and removes the chosen entries, up to the limits.
        case take
        /// Removes the chosen entries, up to the limits.
        case remove
        /// Replaces each map by one with only the chosen entries, until ``Work/showAll``.
        case show
        /// Puts back the maps that ``Work/show`` or ``Work/save`` has kept.
        case showAll
        /// Keeps each map as it is, so that ``Work/showAll`` can undo later changes.
        case save
        /// Encodes and decodes the chosen entries, up to the first entry that could not travel.
        case check
        /// Moves the maps to their ``KeyedMapVisit/storage``, and lets only keyed methods change them from now on.
        case protect
        /// Keeps each map as it is, for work on another thread.
        case capture
        /// Empties each map, so that ``KeyedMapVisit/decoded`` has only the additions.
        case decode
        /// Adds the entries of ``KeyedMapVisit/decoded``, and counts those whose keys are new.
        case insert
    }

    /// The treatment of an entry with a long encoding.
    @usableFromInline
    enum SizeLimit {
        /// The entry fails if no message could carry it.
        case message
        /// The work stops before the entry, and gives up its encoding early.
        case stopAbove(Int)
        case unlimited
    }

    /// A function that does some work on a copy of one map.
    @usableFromInline typealias CapturedMap = @Sendable (inout KeyedMapVisit) -> Void
    @usableFromInline typealias DecodedMap = (name: String, entries: any Sendable)

    @usableFromInline var work: Work
    /// The digests of the chosen entries, in ascending order.
    @usableFromInline var chosen: [ClosedRange<UInt64>]
    /// The number of further entries that the work may handle.
    @usableFromInline var entriesLeft = Int.max
    /// The size of the further entries after which the work stops.
    @usableFromInline var bytesLeft = Int.max
    @usableFromInline var sizeLimit = SizeLimit.message
    /// True if an entry that cannot be decoded counts as one that cannot be encoded. The entry's own shard would lose it otherwise.
    @usableFromInline var checksDecoding = false
    /// The most entries of each map that the work takes, by the map's name; nil for no such limit.
    @usableFromInline var entriesByMap: [String: Int]?
    /// True if the work chooses the entries of some keys, instead of whole slots.
    private(set) var isOfLoan = false
    /// The memory that ``Work/check`` allows for the move of one entry.
    @usableFromInline var spareMemoryBytes = Int.max
    /// The entries that are added after the work.
    var additions: [MapEntries] = []
    /// The log that ``Work/protect`` gives to each map.
    @usableFromInline var shardLog: ShardLog?
    @usableFromInline var storage = GroupOptions.KeyedStorage.memory
    /// The maps as they were before ``Work/show``.
    @usableFromInline var hidden: [Any] = []

    /// The number of chosen entries, after ``Work/count``.
    @usableFromInline var count = 0
    /// The number of all entries, after ``Work/count``.
    @usableFromInline var total = 0
    /// The entries that ``Work/copy`` or ``Work/take`` has encoded.
    var copied: [MapEntries] = []
    /// The number of entries in each element of ``copied``.
    var copiedCounts: [Int] = []
    /// False if a limit has stopped the work.
    @usableFromInline var isComplete = true
    /// The digest of the entry of a keyed map at which a limit has stopped the work.
    @usableFromInline var stopDigest: UInt64?
    /// The maps, after ``Work/capture``.
    @usableFromInline var captured: [CapturedMap] = []
    /// The map that ``Work/decode`` has filled.
    @usableFromInline var decoded: DecodedMap?
    /// The error of an entry that could not be encoded, and so was neither copied nor removed.
    @usableFromInline var failure: (any Error)?
    /// True if ``Work/check`` has met a map of ``AlwaysDecodable`` values, which only Lockstep's own services have.
    @usableFromInline var isOfService = false
    /// The entry at which ``Work/check`` has stopped.
    var obstacle: MoveCheck.Obstacle?
    /// The checked entry whose move needs the most memory, unless that is negligible.
    var largest: MoveCheck.MemoryNeed?
    /// The additions that could not be decoded.
    var unreadable: [MapEntries] = []
    /// The additions with a key that the map had already. The map keeps its own entry of that key.
    var conflicting: [MapEntries] = []

    init(_ work: Work, _ chosen: [ClosedRange<UInt64>] = [], adding additions: [MapEntries] = []) {
        self.work = work
        self.chosen = chosen
        self.additions = additions
    }

    init(_ work: Work, keys: [UInt64], adding additions: [MapEntries] = []) {
        self.init(work, keys.map { $0...$0 }, adding: additions)
        isOfLoan = true
    }

    init(_ work: Work, slots: some Sequence<Range<Int>>) { self.init(work, slots.map(Slot.digests)) }

    /// Does the work on one map.
    ///
    /// - Parameter name: The name of the property in snapshots.
    @inlinable
    public mutating func visit<Key, Value>(_ map: inout KeyedMap<Key, Value>, named name: String) {
        switch work {
        case .count:
            count += chosen.reduce(0) { $0 + map.entries.count(in: $1) }
            total += map.entries.count
        case .copy, .take, .remove: extract(from: &map.entries, named: name)
        case .show:
            hidden.append(map.entries)
            map.entries.showOnly(chosen)
        case .showAll: if let all = hidden.removeFirst() as? KeyedEntries<Key, Value> { map.entries = all }
        case .save: hidden.append(map.entries)
        case .check: if isComplete { check(map.entries, named: name) }
        case .protect:
            map.shardLog = shardLog
            map.entries.move(to: storage)
        case .capture: capture(map, named: name)
        case .decode: map.entries = KeyedEntries()
        case .insert: if decoded?.name == name { insertDecoded(into: &map.entries) }
        }
        add(named: name) { try map.add(from: &$0) }
        if work == .decode, map.entries.count > 0 { decoded = (name, map.entries) }
    }

    @inlinable
    mutating func capture<Key, Value>(_ map: KeyedMap<Key, Value>, named name: String) {
        captured.append { work in
            var copy = map
            work.visit(&copy, named: name)
        }
    }

    @inlinable
    mutating func insertDecoded<Key, Value>(into map: inout KeyedEntries<Key, Value>) {
        guard let entries = decoded?.entries as? KeyedEntries<Key, Value> else { return }
        for (digest, key, value) in (0..<entries.count).map(entries.memory.entry) {
            if map.insert(value, for: key, digest: digest) { count += 1 }
        }
    }

    @inlinable
    mutating func extract<Key: ShardKey, Value>(from map: inout KeyedEntries<Key, Value>, named name: String) {
        if let entriesByMap { entriesLeft = entriesByMap[name, default: 0] }
        let entriesBefore = entriesLeft
        let stopBytes = if case .stopAbove(let bytes) = sizeLimit { bytes } else { Int.max }
        var writer = WireWriter(limit: stopBytes)
        for digests in chosen {
            var cursor = map.cursor(in: digests)
            while let (digest, key, value) = map.next(&cursor) {
                guard entriesLeft > 0, writer.count < bytesLeft else {
                    stop(at: digest)
                    break
                }
                let start = writer.count
                do {
                    if work != .remove { try KeyedMap<Key, Value>.write((key, value), to: &writer) }
                    try checkSize(ofEntryAt: start, in: writer)
                    if checksDecoding { try Self.decode((Key.self, Value.self), at: start, in: writer) }
                    entriesLeft -= 1
                    if work != .copy { map.remove(key, digest: digest, at: &cursor) }
                } catch {
                    writer.truncate(to: start)
                    // The encoding has failed at the limit. Or the entry cannot be encoded, which the work without a limit will tell.
                    guard stopBytes == .max else {
                        stop(at: digest)
                        bytesLeft = 0
                        break
                    }
                    failure = error
                }
            }
        }
        if writer.count > 0 { note(writer.bytes, count: entriesBefore - entriesLeft, named: name) }
    }

    @usableFromInline
    static func decode<Key: ShardKey, Value: Codable>(
        _ types: (Key.Type, Value.Type), at start: Int, in writer: borrowing WireWriter
    ) throws {
        guard !(Value.self is any AlwaysDecodable.Type) else { return }
        try writer.withBytes { bytes in
            var reader = WireReader(.init(rebasing: bytes[start...]))
            _ = try reader.read(Key.self)
            _ = try reader.read(Value.self)
        }
    }

    @usableFromInline
    mutating func stop(at digest: UInt64) {
        isComplete = false
        if stopDigest == nil { stopDigest = digest }
    }

    @inlinable
    mutating func check<Key: ShardKey, Value>(_ map: KeyedEntries<Key, Value>, named name: String) {
        let triesValues = !(Value.self is any AlwaysDecodable.Type)
        if !triesValues { isOfService = true }
        guard triesValues || spareMemoryBytes < .max else { return }
        for var cursor in chosen.map(map.cursor(in:)) {
            while isComplete, let (_, key, value) = map.next(&cursor) {
                checkEntry(of: "\(key)", in: name) { writer in
                    try KeyedMap<Key, Value>.write((key, value), to: &writer)
                } read: { reader in
                    _ = try reader.read(Key.self)
                    guard triesValues else { return }
                    _ = try reader.read(Value.self)
                    try reader.finish()
                }
            }
        }
    }

    @usableFromInline
    mutating func checkEntry(
        of key: @autoclosure () -> String, in map: String, write: (inout WireWriter) throws -> Void,
        read: (inout WireReader) throws -> Void
    ) {
        func quotedKey() -> String { String(key().prefix(ShardLog.quotedKeyLength)) }
        do {
            let memory = try MoveMemory.measure(within: spareMemoryBytes, write: write, read: read)
            let mostSoFar = largest?.memoryBytes ?? MoveMemory.negligibleBytes
            if memory > mostSoFar { largest = MoveCheck.MemoryNeed(map: map, key: quotedKey(), memoryBytes: memory) }
        } catch {
            let reason = (error as? LockstepError)?.message ?? "Encoding or decoding it throws \(error). Fix its type."
            obstacle = MoveCheck.Obstacle(map: map, key: quotedKey(), reason: reason)
            isComplete = false
        }
    }

    /// The most bytes of entries that one message between shards carries.
    private static let bytesMax = 512 << 20

    /// The error for copied entries that one message could not carry together; nil if they fit.
    var excess: (any Error)? {
        let bytes = copied.reduce(0) { $0 + $1.bytes.count }
        guard bytes > Self.bytesMax else { return nil }
        return LockstepError(
            .messageTooLarge,
            "The named entries of one slot take \(bytes) bytes, and only 512 MiB can travel between shards. Name fewer keys."
        )
    }

    /// The bytes as which an element counts against ``SizeLimit/stopAbove(_:)``. Decoding an element takes much longer than copying it.
    static let bytesPerElement = 64

    /// Throws for an entry beyond the ``sizeLimit``.
    @usableFromInline
    func checkSize(ofEntryAt start: Int, in writer: borrowing WireWriter) throws {
        let bytes = writer.count - start
        if case .stopAbove(let limit) = sizeLimit, bytes * Self.bytesPerElement > limit {
            let elements = try writer.withBytes { try MoveMemory.countElements(in: .init(rebasing: $0[start...])) }
            let excess = max(bytes, elements * Self.bytesPerElement) - limit
            if excess > 0 { throw WireError.tooLarge(excess: excess) }
        }
        guard case .message = sizeLimit, bytes > Self.bytesMax else { return }
        throw LockstepError(
            .messageTooLarge, "An entry takes \(bytes) bytes, and only 512 MiB can travel between shards. Split it.")
    }

    @usableFromInline
    mutating func note(_ bytes: [UInt8], count: Int, named name: String) {
        copiedCounts.append(count)
        copied.append(MapEntries(name: name, bytes: bytes))
        bytesLeft -= bytes.count
    }

    @usableFromInline
    mutating func add(named name: String, _ addOne: (inout WireReader) throws -> Bool) {
        for entries in additions where entries.name == name {
            do {
                var areAllNew = true
                try WireReader.readAll(of: entries.bytes) { if try !addOne(&$0) { areAllNew = false } }
                if !areAllNew { conflicting.append(entries) }
            } catch {
                unreadable.append(entries)
            }
        }
    }
}
