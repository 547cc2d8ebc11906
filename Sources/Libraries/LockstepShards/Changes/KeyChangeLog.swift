/// A change that was published for a key.
@Wire
struct KeptChange: Codable, Sendable {
    /// The key's position, and the number of the change. A key's numbers grow, also through a deletion and a restore.
    let item: KeyItem
    /// The number of the key's change before this change; 0 if there was none, or if the shard had forgotten the key.
    let previous: UInt64
    /// The encoded key of a ``KeyedActor``, because two keys may share a position.
    let actorKey: [UInt8]?
    /// The encoded change; empty once the shard has needed the memory.
    var bytes: Unhashed<[UInt8]>
}

/// The latest changes of a shard's keys. They are replicated state, so a watcher can go on at any replica, and in the key's next shard.
struct KeyChangeLog {
    /// The most changes that a shard keeps.
    static let changesMax = 1 << 14
    /// The most bytes of the kept changes, apart from the last change.
    private static let bytesMax = 1 << 24

    @Wire
    struct Counters: Codable, Sendable {
        /// The sequence number of the last change that has entered this shard.
        var sequence: UInt64 = 0
        /// The highest number of a change whose key was deleted and then forgotten, here or in a shard that had the key's slot.
        var forgotten: UInt64 = 0
        /// The time at which the present epoch has begun, in nanoseconds. A new history or a repair may have lost earlier changes without a trace.
        var epochStart: UInt64 = 0
        /// The position after which the search for deleted keys goes on.
        var swept: UInt64 = 0
        var bytes: Unhashed<Int> = Unhashed(0)
        /// The sequence number up to which the changes have lost their bytes.
        var emptied: Unhashed<UInt64> = Unhashed(0)
    }

    /// The number of each key's last change, under the item 0 of the key.
    var last = KeyTable<UInt64>()
    private(set) var kept = KeyTable<KeptChange>()
    /// The changes by their sequence numbers. Some may have moved to another shard since.
    private(set) var journal = ReplicatedSortedMap<UInt64, KeyItem>()
    var counters = Counters()

    /// Returns the number after which the next change of a key follows. Messages between shards carry the time, so the number of a key
    /// without changes is below its later numbers in other shards too.
    func cursor(of owner: UInt64, at now: Timestamp) -> UInt64 {
        last[KeyItem(owner: owner, number: 0)] ?? cursorOfNewKey(at: now)
    }

    func cursorOfNewKey(at now: Timestamp) -> UInt64 {
        max(UInt64(clamping: now.nanoseconds), counters.forgotten, counters.epochStart)
    }

    /// Returns true if a watcher at a cursor has missed no change that precedes a key's first known change. The cursor 0 is of no epoch.
    func hasForgottenNothing(after cursor: UInt64) -> Bool {
        cursor >= counters.forgotten && (cursor == 0 || cursor >= counters.epochStart)
    }

    mutating func append(_ change: KeptChange) {
        kept[change.item] = change
        noteArrival(of: change)
    }

    mutating func noteForgotten(upTo number: UInt64) { counters.forgotten = max(counters.forgotten, number) }

    /// Lets the changes take part in a move. A loan takes only the number of the last change along.
    mutating func join(_ work: inout KeyedMapVisit) {
        work.visit(&last, named: .lastChanges)
        guard !work.isOfLoan else { return }
        let (removed, added) = work.visit(&kept, named: .changes)
        for (_, change) in removed { counters.bytes.value -= change.bytes.value.count }
        for (_, change) in added { noteArrival(of: change) }
    }

    private mutating func noteArrival(of change: KeptChange) {
        counters.sequence += 1
        counters.bytes.value += change.bytes.value.count
        journal[counters.sequence] = change.item
        if journal.count > Self.changesMax, let (sequence, item) = journal.first {
            journal.removeValue(forKey: sequence)
            counters.bytes.value -= kept.removeValue(forKey: item)?.bytes.value.count ?? 0
            counters.emptied.value = max(counters.emptied.value, sequence)
        }
        // Sizes may differ between releases, so they decide nothing that the audit compares.
        while counters.bytes.value > Self.bytesMax, counters.emptied.value + 1 < counters.sequence {
            counters.emptied.value += 1
            guard let item = journal[counters.emptied.value], let size = kept[item]?.bytes.value.count else { continue }
            kept[item]?.bytes.value = []
            counters.bytes.value -= size
        }
    }

    mutating func visitState<Visitor: StateVisitor & ~Copyable>(with visitor: inout Visitor) throws(Visitor.Failure) {
        try visitor.visit(collection: &last, named: KeyTableName.lastChanges.rawValue)
        try visitor.visit(collection: &kept, named: KeyTableName.changes.rawValue)
        try visitor.visit(collection: &journal, named: "lockstep.changeJournal")
        try visitor.visit(&counters, named: "lockstep.changeCounters")
    }
}
