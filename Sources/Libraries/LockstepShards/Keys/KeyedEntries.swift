/// The entries of a ``KeyedMap`` by their digests, in memory or on disk.
@usableFromInline
struct KeyedEntries<Key: ShardKey, Value: Codable & Sendable>: Sendable {
    @usableFromInline typealias Entry = (digest: UInt64, key: Key, value: Value)

    /// Keeps a map in memory as small as it is without rows.
    ///
    /// `@unchecked Sendable`: only the holder of the last reference changes the rows.
    @usableFromInline
    final class Disk: @unchecked Sendable {
        var rows: any KeyedRows<Key, Value>

        init(_ rows: any KeyedRows<Key, Value>) { self.rows = rows }

        // Code that is inlined into other modules cannot name the protocol.
        @usableFromInline var count: Int { rows.count }
        @usableFromInline func count(in digests: ClosedRange<UInt64>) -> Int { rows.count(in: digests) }
        @usableFromInline func value(for key: Key, _ digest: UInt64) -> Value? { rows.value(for: key, digest: digest) }
        @usableFromInline func cachedValue(for key: Key, _ digest: UInt64) -> Value?? {
            rows.cachedValue(for: key, digest: digest)
        }
        @usableFromInline func entries(in digests: ClosedRange<UInt64>) -> AnyIterator<Entry> {
            rows.entries(in: digests)
        }
        @usableFromInline func entries(fromRank rank: Int) -> AnyIterator<Entry> { rows.entries(fromRank: rank) }
        @usableFromInline func write(to writer: inout StateWriter, named name: String) {
            rows.write(to: &writer, named: name)
        }
    }

    /// Empty if the entries are on disk.
    @usableFromInline var memory = ReplicatedMap<Key, Value>()
    @usableFromInline var disk: Disk?
    /// Empty unless the entries are actors with indexed variables, which are always in memory.
    @usableFromInline var indexes = ActorIndexes<Value>.declared()

    @inlinable init() {}

    @inlinable var count: Int { disk?.count ?? memory.count }

    @inlinable
    func count(in digests: ClosedRange<UInt64>) -> Int {
        disk?.count(in: digests) ?? memory.ranks(ofDigests: digests).count
    }

    /// The hash that the entries have in memory. On disk, only a copy of a map inside another value is hashed this way.
    @usableFromInline var digest: UInt64 {
        guard let disk else { return memory.digest }
        return disk.entries(fromRank: 0).reduce(0) { sum, entry in
            sum &+ StateHasher.digest(seed: entry.digest) { try $0.write(entry.value) }
        }
    }

    // MARK: - One key

    @inlinable
    subscript(key: Key, digest digest: UInt64) -> Value? {
        get { if let disk { disk.value(for: key, digest) } else { memory[key, digest: digest] } }
        set { put(newValue, at: take(key, digest: digest).place) }
    }

    /// Nil if the entries are on disk.
    @usableFromInline typealias Finding = ReplicatedMap<Key, Value>.Finding?

    /// Returns the value of a key, and a finding with which ``set(_:for:digest:after:)`` needs no second search.
    @inlinable
    func find(_ key: Key, digest: UInt64) -> (value: Value?, finding: Finding) {
        if let disk { return (disk.value(for: key, digest), nil) }
        let (value, finding) = memory.find(key, digest: digest)
        return (value, finding)
    }

    @inlinable
    mutating func set(_ value: consuming Value, for key: Key, digest: UInt64, after finding: Finding) {
        guard let finding else { return self[key, digest: digest] = .some(value) }
        if !indexes.isEmpty { indexes.replace(memory[key, digest: digest], by: copy value, digest: digest) }
        memory.set(value, for: key, digest: digest, after: finding)
    }

    @usableFromInline
    enum Place {
        case memory(ReplicatedMap<Key, Value>.Place)
        case indexed(Key, digest: UInt64)
        case disk(Key, digest: UInt64, isPresent: Bool)
    }

    /// Takes a value for a change, which ``put(_:at:)`` must end.
    @inlinable
    mutating func take(_ key: Key, digest: UInt64) -> (place: Place, value: Value?) {
        if let disk {
            let value = disk.value(for: key, digest)
            return (.disk(key, digest: digest, isPresent: value != nil), value)
        }
        guard indexes.isEmpty else { return (.indexed(key, digest: digest), memory[key, digest: digest]) }
        let (place, value) = memory.take(key, digest: digest)
        return (.memory(place), value)
    }

    @inlinable
    mutating func put(_ value: consuming Value?, at place: Place) {
        switch place {
        case .memory(let place): memory.put(value, at: place)
        case .indexed(let key, let digest): setIndexed(value, for: key, digest)
        case .disk(let key, let digest, let isPresent): setRow(value, for: key, digest, wasPresent: isPresent)
        }
    }

    /// Adds an entry; returns false, and changes nothing, if the key is present.
    @inlinable
    mutating func insert(_ value: Value, for key: Key, digest: UInt64) -> Bool {
        guard disk == nil else {
            guard self[key, digest: digest] == nil else { return false }
            setRow(value, for: key, digest, wasPresent: false)
            return true
        }
        guard memory.insert(value, for: key, digest: digest) else { return false }
        if !indexes.isEmpty { indexes.replace(nil, by: value, digest: digest) }
        return true
    }

    @usableFromInline
    mutating func setIndexed(_ value: Value?, for key: Key, _ digest: UInt64) {
        indexes.replace(memory[key, digest: digest], by: value, digest: digest)
        memory[key, digest: digest] = value
    }

    @usableFromInline
    mutating func setRow(_ value: Value?, for key: Key, _ digest: UInt64, wasPresent: Bool) {
        if wasPresent || value != nil { ownDisk()?.rows.set(value, for: key, digest: digest, wasPresent: wasPresent) }
    }

    /// Returns rows that no copy of the map shares; nil if the entries are in memory.
    mutating func ownDisk() -> Disk? {
        if !isKnownUniquelyReferenced(&disk) { disk = disk.map { Disk($0.rows) } }
        return disk
    }

    // MARK: - Many keys

    /// The entries that a walk has yet to visit. In memory it holds no copy of the map, so that a removal copies nothing.
    @usableFromInline
    enum Cursor {
        case ranks(Range<Int>)
        case rows(AnyIterator<Entry>)
    }

    @inlinable
    func cursor(in digests: ClosedRange<UInt64>) -> Cursor {
        if let disk { .rows(disk.entries(in: digests)) } else { .ranks(memory.ranks(ofDigests: digests)) }
    }

    @inlinable
    func cursor(fromRank rank: Int) -> Cursor {
        if let disk { .rows(disk.entries(fromRank: rank)) } else { .ranks((0..<memory.count).dropFirst(rank)) }
    }

    @inlinable
    func next(_ cursor: inout Cursor) -> Entry? {
        switch cursor {
        case .rows(let rows): return rows.next()
        case .ranks(let ranks):
            cursor = .ranks(ranks.dropFirst())
            return ranks.first.map(memory.entry)
        }
    }

    /// Removes the entry that a cursor has returned last.
    @inlinable
    mutating func remove(_ key: Key, digest: UInt64, at cursor: inout Cursor) {
        guard case .ranks(let ranks) = cursor else { return setRow(nil, for: key, digest, wasPresent: true) }
        self[key, digest: digest] = nil
        cursor = .ranks(ranks.lowerBound - 1..<ranks.upperBound - 1)
    }

    /// Returns the encoded array of the first rows that a query asks of an index.
    func encodedRows(for query: PageQuery) throws -> [UInt8] {
        try indexes.encodedRows(for: query) { digest in
            try memory.ranks(ofDigests: digest...digest).map(memory.entry).map {
                (try WireWriter.bytes(of: $0.key), $0.value)
            }
        }
    }

    mutating func removeAll() {
        memory = ReplicatedMap()
        if !indexes.isEmpty { indexes = .declared() }
        ownDisk()?.rows.removeAll()
    }

    /// Keeps the entries of some whole slots for a query, by adding those or by removing the others, whichever are fewer. The indexes stay whole.
    @inlinable
    mutating func showOnly(_ chosen: [ClosedRange<UInt64>]) {
        guard disk == nil else { return showOnlyRows(chosen) }
        let all = memory
        let shown = RangeSet(chosen.map(all.ranks(ofDigests:)))
        let isFew = shown.ranges.reduce(0) { $0 + $1.count } < all.count / 2
        if isFew { memory = ReplicatedMap() }
        for rank in (isFew ? shown : RangeSet(0..<all.count).subtracting(shown)).ranges.joined() {
            let (digest, key, value) = all.entry(at: rank)
            memory[key, digest: digest] = isFew ? .some(value) : nil
        }
    }

    @usableFromInline
    mutating func showOnlyRows(_ chosen: [ClosedRange<UInt64>]) {
        let slots = chosen.map { Slot.of(digest: $0.lowerBound)..<Slot.of(digest: $0.upperBound) + 1 }
        ownDisk()?.rows.showOnly(slots: RangeSet(slots))
    }

    /// Moves entries that are in memory to the place that a shard's options name.
    @usableFromInline
    mutating func move(to storage: GroupOptions.KeyedStorage) {
        guard disk == nil, let maker = storage.module?.server as? any KeyedRowsMaker else { return }
        disk = Disk(maker.makeRows())
        for (digest, key, value) in (0..<memory.count).map(memory.entry) {
            setRow(value, for: key, digest, wasPresent: false)
        }
        memory = ReplicatedMap()
    }
}
