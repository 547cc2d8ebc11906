import LockstepShards
import Synchronization

/// The entries of a keyed map on disk. The key of a row is the digest and the encoding of the entry's key, so a slot is a range of rows.
struct SlotRows<Key: ShardKey, Value: Codable & Sendable>: KeyedRows {
    typealias Entry = (digest: UInt64, key: Key, value: Value)

    /// The part that the runtime takes for a stored map.
    fileprivate struct Property: RowsOwner {
        var box = RowsBox(Rows(isCounted: true))
        /// The values that stay in memory. Their rows are empty.
        var residents = ReplicatedMap<Key, Value>()

        static var keyForm: String { "ShardKey" }

        /// The residents are a property of their own, and are counted there.
        var knownCount: Int? { box.rows.withLock { $0.counts?.total }.map { $0 - residents.count } }

        func decode(_ row: RowKey, _ value: RowValue) throws -> (key: Key, value: Value) {
            let key: Key = try row.shardKey()
            return (key, try decode(value, of: key))
        }

        func decode(_ value: RowValue, of key: Key) throws -> Value {
            if case .encoded(let bytes) = value, bytes.isEmpty, let resident = residents[key] {
                resident
            } else {
                try value.decoded()
            }
        }
    }

    private var map = Property()
    private let isSized = Value.self is any RowSized.Type

    var count: Int { map.box.rows.withLock { $0.counts?.total ?? 0 } }

    // MARK: - One key

    func value(for key: Key, digest: UInt64) -> Value? {
        let rows = map.box.value
        guard rows.hasSlot(of: digest) else { return nil }
        return rows.orAbandon {
            try rows.value(for: rowKey(of: key, digest), caching: cachedForm).flatMap { try map.decode($0, of: key) }
        }
    }

    /// Returns the key of the row that an equal key has, or else a new row's key.
    private func rowKey(of key: Key, _ digest: UInt64) -> RowKey {
        guard !Key.hasOneEncoding else { return RowKey(key, digest) }
        let rows = map.box.value
        let row = SlotScan(rows, in: digest...digest).first { row in rows.orAbandon { try row.key.shardKey() == key } }
        return row?.key ?? RowKey(key, digest)
    }

    private func cachedForm(of bytes: [UInt8]) throws -> RowValue {
        guard isSized, !bytes.isEmpty else { return .encoded(bytes) }
        return Self.unencoded(try RowValue.encoded(bytes).decoded()) ?? .encoded(bytes)
    }

    /// Returns nil for a value that stays in memory.
    private static func unencoded(_ value: Value) -> RowValue? {
        (value as? any RowSized)?.rowBytes.map { .unencoded(Unencoded(value, byteCount: $0)) }
    }

    func cachedValue(for key: Key, digest: UInt64) -> Value?? {
        guard Key.hasOneEncoding else { return nil }
        let rowKey = RowKey(key, digest)
        guard let row = map.box.rows.withLock({ $0.hasSlot(of: digest) ? $0.cachedValue(for: rowKey) : .some(nil) })
        else { return nil }
        do {
            return .some(try row.map { try map.decode($0, of: key) })
        } catch {
            // The actor's own thread meets the error again, and can stop the replica.
            return nil
        }
    }

    mutating func set(_ value: Value?, for key: Key, digest: UInt64, wasPresent: Bool) {
        let rowKey = wasPresent ? rowKey(of: key, digest) : RowKey(key, digest)
        let growth = (value == nil ? 0 : 1) - (wasPresent ? 1 : 0)
        var value = value
        let row = store(&value, for: key)
        let hash = rowKey.hash(with: value)
        RowsBox.change(&map.box) { rows in
            rows.set(row, for: rowKey, hash: hash)
            rows.counts?.add(growth, toSlot: KeyPosition(rawValue: digest).slot)
            if let bookmark = rows.bookmark, rowKey < bookmark.key { rows.bookmark?.rank += growth }
        }
    }

    /// Returns the row for a value, and leaves the value as another replica would decode it.
    private mutating func store(_ value: inout Value?, for key: Key) -> RowValue? {
        guard isSized else {
            let stored = value.map(RowValue.encode)
            value = stored.map { $0.decoded }
            return stored?.row
        }
        if let value, let row = Self.unencoded(value) {
            if map.residents.endIndex.rank > 0 { map.residents[key] = nil }
            return row
        }
        map.residents[key] = value
        return value == nil ? nil : .encoded([])
    }

    // MARK: - Many keys

    func count(in digests: ClosedRange<UInt64>) -> Int { map.box.value.count(in: digests) }

    func entries(in digests: ClosedRange<UInt64>) -> AnyIterator<Entry> {
        entries(of: SlotScan(map.box.value, in: digests))
    }

    func entries(fromRank rank: Int) -> AnyIterator<Entry> {
        let rows = map.box.value
        guard let key = rows.key(atRank: rank) else { return AnyIterator { nil } }
        map.box.rows.withLock { $0.bookmark = (rank, key) }
        return entries(of: SlotScan(rows, from: key))
    }

    private func entries(of scan: SlotScan) -> AnyIterator<Entry> {
        var scan = scan
        return AnyIterator {
            guard let row = scan.next() else { return nil }
            let (key, value) = scan.rows.orAbandon { try map.decode(row.key, row.value) }
            return (row.key.digest, key, value)
        }
    }

    mutating func removeAll() { map = Property() }

    mutating func showOnly(slots: RangeSet<Int>) {
        RowsBox.change(&map.box) { rows in
            guard let all = rows.counts, all.total > 0 else { return }
            rows.bookmark = nil
            rows.counts = slots.ranges.joined().reduce(into: SlotCounts()) { $0.add(all[$1], toSlot: $1) }
        }
    }

    // MARK: - As state of the replica

    private static func residentsName(_ name: String) -> String { "\(name).residents" }

    func hash(into hasher: inout StateHasher, named name: String) {
        map.hash(into: &hasher, named: name)
        if isSized { hasher.combine(map.residents, named: Self.residentsName(name)) }
    }

    func write(to writer: inout StateWriter, named name: String) {
        writer.write(stored: map, named: name)
        if isSized, !writer.takesOnlyStoredMaps { writer.write(map.residents, named: Self.residentsName(name)) }
    }

    mutating func read(_ name: String, from reader: StateReader) throws {
        var new = Self()
        func add(_ entry: inout WireReader) throws {
            let key = try entry.read(Key.self)
            new.set(
                .some(try entry.read(Value.self)), for: key, digest: try key.keyPosition.rawValue, wasPresent: false)
            try reader.writeIfLarge(new.map.box)
        }
        let migration = reader.rowMigrations[name]
        let isPresent = try reader.readStored(migration?.storedName ?? name, entry: add) { reference in
            guard let migration else {
                new.map.box = RowsBox(try reader.rows(at: reference, as: new.map.form))
                if new.isSized { new.map.residents = try reader.read(Self.residentsName(name), or: new.map.residents) }
                return
            }
            try reader.rows(at: reference, as: nil).forEach { key, value in
                let entry = try migration.steps.reduce(key.encodedKey + (value.bytes ?? [])) { try $1($0) }
                try WireReader.readAll(of: entry, add)
            }
        }
        if isPresent { self = new }
        reader.finish(&map.box)
    }
}
