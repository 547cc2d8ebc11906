/// Values that the runtime keeps for keys. They travel between shards as the entries of a ``KeyedMap`` do.
typealias KeyTable<Value: Codable & Sendable> = ReplicatedSortedMap<KeyItem, Value>

/// The names of the tables, in snapshots and in messages between shards.
enum KeyTableName: String, CaseIterable {
    case timers = "lockstep.keyTimers"
    case lastCalls = "lockstep.lastCalls"
    case lastChanges = "lockstep.lastChanges"
    case changes = "lockstep.keyChanges"
}

extension ReplicatedSortedMap where Key == KeyItem {
    /// Returns the items of the keys at some positions.
    func items(of owners: ClosedRange<UInt64>) -> Slice<Self> {
        self[KeyItem(owner: owners.lowerBound, number: 0)...KeyItem(owner: owners.upperBound, number: .max)]
    }
}

extension KeyedMapVisit {
    /// The number of items of each table that a part of a move has room for, beside its entries.
    private static let itemsPerPart = 32

    /// The items that have left a table, and then those that have entered it.
    typealias TableChanges<Value> = (removed: [(KeyItem, Value)], added: [(KeyItem, Value)])

    /// Does the work on a table, if the work copies, removes or adds entries.
    @discardableResult
    mutating func visit<Value>(_ table: inout KeyTable<Value>, named name: KeyTableName) -> TableChanges<Value> {
        var changes: TableChanges<Value> = ([], [])
        if !table.isEmpty, [.copy, .take, .remove].contains(work) {
            let items = choose(from: table, named: name.rawValue)
            if work != .copy { changes.removed = items }
        }
        for (item, _) in changes.removed { table.removeValue(forKey: item) }
        add(named: name.rawValue) { reader in
            let item: KeyItem = try reader.read()
            let value: Value = try reader.read()
            guard table[item] == nil else { return false }
            table[item] = value
            changes.added.append((item, value))
            return true
        }
        return changes
    }

    /// Returns the chosen items up to the limits, and encodes them unless the work only removes them.
    private mutating func choose<Value>(from table: KeyTable<Value>, named name: String) -> [(KeyItem, Value)] {
        // Items are small and many, so a part that is full of entries still takes some along. Otherwise a move needs many more parts.
        let itemsMax = entriesByMap.map { $0[name, default: 0] } ?? max(entriesLeft, Self.itemsPerPart)
        var items: [(KeyItem, Value)] = []
        var bytes: [UInt8] = []
        for (item, value) in chosen.map(table.items(of:)).joined() {
            guard items.count < itemsMax, bytes.count < bytesLeft else {
                isComplete = false
                break
            }
            if work != .remove { bytes += WireWriter.bytes(ofPlain: item) + WireWriter.bytes(ofPlain: value) }
            items.append((item, value))
        }
        if !bytes.isEmpty { note(bytes, count: items.count, named: name) }
        return items
    }
}
