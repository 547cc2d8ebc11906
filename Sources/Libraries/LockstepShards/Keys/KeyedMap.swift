/// A dictionary whose entries move between the shards of an actor with their keys.
///
/// ```swift
/// private var balances = KeyedMap<String, Int>()
///
/// @Keyed(by: "account")
/// distributed func deposit(_ amount: Int, to account: String) { balances[account, default: 0] += amount }
///
/// @Query distributed func total() -> Int { balances.values.reduce(0, +) }
/// ```
///
/// A method sees only the keys that it names in ``Keyed(by:)``, wherever the other keys are. Any other access does nothing, and the
/// call throws `keyNotNamed`. A query without keys may read all entries of its shard.
///
/// In all other respects the type is a `ReplicatedMap`, whose entries are in the order of their slots. With `GroupOptions.keyedStorage`, a shard keeps the
/// entries on disk. Only services use this type: see `docs/internals/keyed-maps.md`.
@_documentation(visibility: internal)
public struct KeyedMap<Key: ShardKey, Value: Codable & Sendable>: ReplicatedMapProtocol {
    /// A key and its value.
    public typealias Element = (key: Key, value: Value)

    @usableFromInline var entries = KeyedEntries<Key, Value>()
    /// The log for refused writes; nil unless the map is in a shard, where only keyed methods may change entries.
    @usableFromInline var shardLog: ShardLog?

    /// The entries that the running method has replaced, the oldest first. A copy of the map would cost each update a path of its tree.
    @usableFromInline var undoLog: [(key: Key, digest: UInt64, value: Value?)] = []
    /// The keys of the undo log beyond its first ``searchedEntriesMax`` entries, by their digests.
    @usableFromInline var furtherLoggedKeys: [UInt64: Set<Key>] = [:]
    @usableFromInline var keepsUndoLog = false
    /// The most entries of the undo log that are searched one by one.
    @inlinable static var searchedEntriesMax: Int { 16 }

    /// Creates an empty map. Only services can, because programs write an actor by key instead.
    @_spi(Services) public init() {}

    /// Returns the digest of a key; nil if the running code may not use the key.
    @inlinable
    func permitted(_ key: Key, toChange: Bool) -> UInt64? {
        // The scope fails the call for a key that cannot be encoded.
        let digest = try? key.digest
        if let isPermitted = KeyScope.permits(digest, toChange: toChange, name: { String(reflecting: key) }) {
            return isPermitted ? digest : nil
        }
        guard toChange, let shardLog else { return digest }
        shardLog.noteRefusedWrite(of: String(reflecting: key))
        return nil
    }

    /// The value of a key; nil if there is none. Assigning nil removes the key.
    @inlinable
    public subscript(key: Key) -> Value? {
        get { permitted(key, toChange: false).flatMap { entries[key, digest: $0] } }
        // An accessor that yields allocates its frame unless it is inlined. Accessors that yielded through each other were not.
        @inline(__always) _modify {
            var (place, value) = take(key)
            defer { put(value.take(), at: place) }
            yield &value
        }
    }

    /// The value of a key, or `value` if there is none. A change through this subscript adds the key.
    @inlinable
    public subscript(key: Key, default value: @autoclosure () -> Value) -> Value {
        get { self[key] ?? value() }
        @inline(__always) _modify {
            var (place, taken) = take(key)
            var changed = taken.take() ?? value()
            defer { put(changed, at: place) }
            yield &changed
        }
    }

    @usableFromInline typealias Place = KeyedEntries<Key, Value>.Place

    /// Takes a value out of the map until ``put(_:at:)``. The place is nil if the running code may not change the key.
    @inlinable
    mutating func take(_ key: Key) -> (Place?, Value?) {
        guard let digest = permitted(key, toChange: true) else { return (nil, nil) }
        let (place, value) = entries.take(key, digest: digest)
        if keepsUndoLog, !hasLogged(key, digest) { undoLog.append((key, digest, value)) }
        return (place, value)
    }

    /// Returns true if the undo log has a key's first value. Keeping each later value would make each change copy that value.
    @inlinable
    mutating func hasLogged(_ key: Key, _ digest: UInt64) -> Bool {
        if undoLog.prefix(Self.searchedEntriesMax).contains(where: { $0.digest == digest && $0.key == key }) {
            return true
        }
        return undoLog.count >= Self.searchedEntriesMax && !furtherLoggedKeys[digest, default: []].insert(key).inserted
    }

    /// Lets ``rollBack()`` take back the changes from now on. Only generated code calls this method.
    @_documentation(visibility: internal)
    @inlinable public mutating func beginUndoLog() { keepsUndoLog = true }

    /// Takes back the changes since ``beginUndoLog()``.
    @_documentation(visibility: internal)
    public mutating func rollBack() {
        while let (key, digest, value) = undoLog.popLast() { entries[key, digest: digest] = value }
    }

    /// Keeps the changes since ``beginUndoLog()``.
    @_documentation(visibility: internal)
    @inlinable public mutating func endUndoLog() {
        keepsUndoLog = false
        undoLog.removeAll(keepingCapacity: undoLog.count <= Self.searchedEntriesMax)
        if !furtherLoggedKeys.isEmpty { furtherLoggedKeys = [:] }
    }

    @inlinable
    mutating func put(_ value: consuming Value?, at place: Place?) {
        if let place { entries.put(value, at: place) }
    }

    /// Removes a key, and returns its value; nil if there was none.
    @inlinable @discardableResult
    public mutating func removeValue(forKey key: Key) -> Value? { self[key].take() }

    /// Removes all entries. A method of a sharded actor may do that only while it can use every key of its shard.
    public mutating func removeAll() {
        KeyScope.noteWriteOfAllKeys()
        if KeyScope.reachesAll, !keepsUndoLog { entries.removeAll() } else { removeAll { _ in true } }
    }

    /// Returns the index of the first entry whose key is not before a position.
    @inlinable
    public func index(from position: KeyPosition) -> ReplicatedIndex {
        guard KeyScope.permitsAll() else { return startIndex }
        let digest = position.rawValue
        return ReplicatedIndex(rank: digest == 0 ? 0 : entries.count(in: 0...digest - 1))
    }

    /// Returns the entries whose keys are not before a position.
    @inlinable
    public func entries(from position: KeyPosition) -> some Sequence<Element> {
        walk(entries.cursor(in: position.rawValue ... .max))
    }

    /// Returns the entries from an index on. On disk, this is much faster than a walk by indices.
    @inlinable
    public func entries(from index: ReplicatedIndex) -> some Sequence<Element> {
        walk(entries.cursor(fromRank: index.rank))
    }

    @inlinable
    func walk(_ cursor: KeyedEntries<Key, Value>.Cursor) -> AnyIterator<Element> {
        var cursor = KeyScope.permitsAll() ? cursor : .ranks(0..<0)
        return AnyIterator { entries.next(&cursor).map { ($0.key, $0.value) } }
    }

    @inlinable var isOnDisk: Bool { entries.disk != nil }

    /// Returns the value of a key, as the subscript does; nil if that would need the disk.
    @_documentation(visibility: internal)
    @inlinable
    public func cachedValue(for key: Key) -> Value?? {
        guard let disk = entries.disk else { return .some(self[key]) }
        return permitted(key, toChange: false).flatMap { disk.cachedValue(for: key, $0) }
    }

    /// A hash of all entries, which is the same in every process for equal maps.
    @_documentation(visibility: internal)
    @inlinable public var digest: UInt64 { entries.digest }

    /// The present point in the map's history.
    @_documentation(visibility: internal)
    public var revision: ReplicatedRevision { entries.memory.revision }

    /// Returns the entries that have not changed since a revision; nil if the map does not descend from it.
    @_documentation(visibility: internal)
    public func unchangedRuns(since revision: ReplicatedRevision) -> [UnchangedRun]? {
        isOnDisk ? nil : entries.memory.unchangedRuns(since: revision)
    }

    /// Reads one entry of a snapshot and adds it. Returns false if its key was already present.
    @inlinable
    public mutating func add(from reader: inout WireReader) throws -> Bool {
        let key = try reader.read(Key.self)
        return entries.insert(try reader.read(Value.self), for: key, digest: try key.digest)
    }

    /// The position after the last entry.
    @inlinable public var endIndex: ReplicatedIndex {
        KeyScope.permitsAll() ? ReplicatedIndex(rank: entries.count) : startIndex
    }

    /// The entry at a position, which must be valid.
    @inlinable public subscript(position: ReplicatedIndex) -> Element {
        guard let disk = entries.disk else { return entries.memory[position] }
        guard let (_, key, value) = disk.entries(fromRank: position.rank).next() else {
            preconditionFailure("an index must be in range")
        }
        return (key, value)
    }

    /// Returns an iterator, which is faster than a walk by positions.
    @inlinable
    public func makeIterator() -> Iterator { Iterator(KeyScope.permitsAll() ? entries : KeyedEntries()) }

    /// Visits the entries that the map had when the iteration began.
    public struct Iterator: IteratorProtocol {
        @usableFromInline var inMemory: ReplicatedMap<Key, Value>.Iterator
        @usableFromInline let onDisk: AnyIterator<KeyedEntries<Key, Value>.Entry>?

        @inlinable init(_ entries: KeyedEntries<Key, Value>) {
            inMemory = entries.memory.makeIterator()
            onDisk = entries.disk?.entries(fromRank: 0)
        }

        /// Returns the next entry; nil at the end.
        @inlinable
        public mutating func next() -> (key: Key, value: Value)? {
            if let onDisk { onDisk.next().map { ($0.key, $0.value) } } else { inMemory.next() }
        }
    }
}

extension KeyedMap: Equatable where Value: Equatable {}
