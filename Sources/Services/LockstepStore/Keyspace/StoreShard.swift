@_spi(Services) import LockstepShards
import Synchronization

/// One shard of a namespace. It lends its state to a ``Keyspace`` for each call.
@Replicated
distributed actor StoreShard: ResultAware, GaugeReporting, ChecksBeforeChanging {
    // Each database is a property of its own, because snapshots and moves find keyed maps only as properties.
    private var database0 = KeyedMap<ByteString, Entry>()
    private var database1 = KeyedMap<ByteString, Entry>()
    private var database2 = KeyedMap<ByteString, Entry>()
    private var database3 = KeyedMap<ByteString, Entry>()
    private var database4 = KeyedMap<ByteString, Entry>()
    private var database5 = KeyedMap<ByteString, Entry>()
    private var database6 = KeyedMap<ByteString, Entry>()
    private var database7 = KeyedMap<ByteString, Entry>()
    private var database8 = KeyedMap<ByteString, Entry>()
    private var database9 = KeyedMap<ByteString, Entry>()
    private var database10 = KeyedMap<ByteString, Entry>()
    private var database11 = KeyedMap<ByteString, Entry>()
    private var database12 = KeyedMap<ByteString, Entry>()
    private var database13 = KeyedMap<ByteString, Entry>()
    private var database14 = KeyedMap<ByteString, Entry>()
    private var database15 = KeyedMap<ByteString, Entry>()
    private var pages = KeyedMap<PageKey, ValuePage>()
    private var marks = KeyedMap<Key, Mark>()
    private var history = KeyedMap<Key, ReplicatedArray<Revision>>()
    private var agenda = KeyedMap<Key, Int>()
    private var backlogs = KeyedMap<Key, Backlog>()
    private var positions = KeyedMap<ByteString, ByteString>()
    @PerShard private var lastVersion: Int64 = 0
    @PerShard private var cleanup: AgendaCleanup? = nil
    @PerShard private var settings: Settings? = nil
    @PerShard private var scripts = ReplicatedMap<ByteString, StoredScript>()
    /// The key of each change that this shard has sent to a subscription, and that has not arrived yet.
    @PerShard private var deliveries = ReplicatedMap<EffectID, Key>()
    /// The keys of the changes that have arrived while the shard was stopped, or had no room for a timer. A sweep counts them.
    @PerShard private var uncountedArrivals: [Key] = []
    @Local private var interpreter: Interpreter
    @Local private var reportViolation: ViolationReporter?

    typealias ViolationReporter = @Sendable (InvariantViolation) -> Void

    /// - Parameter reportViolation: If a test passes this, the shard checks its invariants after each update of its keys.
    init(
        actorSystem: LockstepSystem, statistics: ReplicaStatistics = ReplicaStatistics(),
        reportViolation: ViolationReporter? = nil
    ) throws {
        self.actorSystem = actorSystem
        self.reportViolation = reportViolation
        interpreter = try Interpreter(statistics: statistics)
    }

    // MARK: - Redis commands

    /// Runs the commands whose keys are in this shard.
    distributed func run(_ requests: [Request]) throws -> [Response] { try interpret(requests, .update) }

    /// Runs commands as ``run(_:)`` does, but refuses those that take more memory.
    distributed func free(_ requests: [Request]) throws -> [Response] { try interpret(requests, .updateAtMemoryLimit) }

    @Query
    distributed func read(_ requests: [Request], _ reading: Reading) throws -> [Response] {
        try interpret(requests, .query(reading))
    }

    @Keyed(by: "keys")
    distributed func run(_ requests: [Request], with keys: [KeyPosition]) throws -> [Response] {
        try interpret(requests, .update)
    }

    @Keyed(by: "keys")
    distributed func free(_ requests: [Request], with keys: [KeyPosition]) throws -> [Response] {
        try interpret(requests, .updateAtMemoryLimit)
    }

    @Keyed(by: "keys") @Query
    distributed func read(_ requests: [Request], _ reading: Reading, with keys: [KeyPosition]) throws -> [Response] {
        try interpret(requests, .query(reading))
    }

    private func interpret(_ requests: [Request], _ mode: Interpreter.Mode) throws -> [Response] {
        let seed = mode.reading?.seed ?? context.random.next()
        var responses = try withKeyspace(mode.reading) { _, local in interpreter.run(requests, mode, local, seed: seed)
        }
        for index in responses.indices where responses[index].notices != nil {
            guard let publisher = requests[index].publisher, canReturnBorrowedEntries() else { continue }
            sendMessages(of: &responses[index], to: publisher)
        }
        return responses
    }

    /// Sends the messages that a script or a transaction has published to the node of its client.
    private func sendMessages(of response: inout Response, to publisher: Publisher) {
        let delivery = Publisher.Delivery(
            ticket: publisher.ticket, messages: response.notices?.filter(\.isMessage) ?? [])
        guard !delivery.messages.isEmpty else { return }
        // The messages belong to no key. If the outbox is full, they stay in the response, and the node publishes them itself.
        let sent = try? withLocalKeys { _ in try checkingLimits { call(publisher.receiver, with: delivery) } }
        guard sent != nil else { return }
        response.notices?.removeAll(where: \.isMessage)
        response.hasPublished = true
    }

    // MARK: - The typed interface

    @Keyed(by: "key")
    distributed func put(_ value: ByteString, for key: Key, lifetime: Int?, if condition: Condition) throws -> Version {
        try withKeyspace(nil, in: key.database) { keys, _ in
            guard !keys.isImporting else { throw StoreError.importRunning }
            defer { keys.notifyChanges(by: lifetime == nil ? "set" : "setex", []) }
            try condition.check(keys.entry(key.name))
            try keys.set(key.name, to: Value(value), deadline: lifetime.map { keys.now &+ $0 })
            return Version(rawValue: keys.state.lastVersion)
        }
    }

    @Keyed(by: "key")
    distributed func remove(_ key: Key, if condition: Condition) throws -> Bool {
        try withKeyspace(nil, in: key.database) { keys, _ in
            guard !keys.isImporting else { throw StoreError.importRunning }
            defer { keys.notifyChanges(by: "del", []) }
            try condition.check(keys.entry(key.name))
            return try keys.remove(key.name)
        }
    }

    @Keyed(by: "key") @Query
    distributed func get(_ key: Key, asOf version: Version?, _ reading: Reading) throws -> Item? {
        try item(key, asOf: version, reading)
    }

    /// Answers a ``get(_:asOf:_:)`` that has thrown ``Keyspace/NeedsUpdate``.
    @Keyed(by: "key")
    distributed func getInOrder(_ key: Key, asOf version: Version?) throws -> Item? {
        try item(key, asOf: version, nil)
    }

    private func item(_ key: Key, asOf version: Version?, _ reading: Reading?) throws -> Item? {
        try withKeyspace(reading, in: key.database) { keys, _ in
            guard !keys.isLoading else { throw StoreError.importRunning }
            guard let revision = try keys.revision(of: key.name, asOf: version, lastUpdate: context.now) else {
                return nil
            }
            let time = version?.time.milliseconds ?? keys.now
            let hasExpired = revision.deadline != Entry.noDeadline && revision.deadline <= time
            return hasExpired ? nil : Item(key.name, revision)
        }
    }

    /// Returns the keys with a prefix among some thousand keys from a position on.
    @Keyed(by: "cursor") @Query
    distributed func list(_ prefix: Key, from cursor: KeyPosition, withValues: Bool, _ reading: Reading) throws -> Page
    {
        try withKeyspace(reading, in: prefix.database) { keys, local in
            guard !keys.isLoading else { throw StoreError.importRunning }
            var page = Page()
            var bytes = 0
            func hasRoom(afterVisiting count: Int) -> Bool { count < Page.visitedKeysMax && bytes < Page.bytesMax }
            page.next = keys.scan(from: cursor, local, while: hasRoom) { name, entry in
                guard name.starts(with: prefix.name) else { return }
                page.items.append(Item(name, Revision(entry), withValue: withValues))
                bytes += name.count + (page.items.last?.value?.count ?? 0)
            }
            return page
        }
    }

    // MARK: - Settings

    @Query distributed func currentSettings() -> Settings? { settings }

    /// Takes a copy of shard 0's settings, unless this shard has a later copy.
    distributed func adopt(_ copy: Settings) { if copy.isLater(than: settings) { settings = copy } }

    /// Changes the settings of shard 0, and returns them.
    distributed func change(_ change: Settings.Change) throws -> Settings {
        var changed = settings ?? Settings()
        try changed.apply(change, at: context.now)
        settings = changed
        return changed
    }

    /// Replaces the servers' settings in shard 0, and returns all settings; nil if another change has come first.
    distributed func configure(_ server: ServerSettings) -> Settings? {
        var changed = settings ?? Settings()
        let revision = changed.server?.revision ?? 0
        guard server.revision == revision + 1 else { return nil }
        changed.server = server
        changed.number += 1
        settings = changed
        return changed
    }

    // MARK: - Imports and exports

    /// Stores the parts whose keys this shard has, and returns the other parts. Storing parts again does no harm.
    @Keyed(by: "position")
    distributed func load(_ parts: [KeyRecord], at position: KeyPosition, by importer: UInt64) throws -> [KeyRecord] {
        try withKeyspace(nil) { keys, local in
            guard keys.importer == importer else { throw StoreError.importRunning }
            return try parts.filter { part in
                guard local.containsAll || local.contains(part.name.keyPosition) else { return true }
                guard (0..<Key.databaseCount).contains(part.database) else {
                    throw StoreError.noSuchDatabase(part.database)
                }
                guard part.value.isWhole else {
                    throw LockstepError(.notExecuted, "\(part.key.title) has a malformed value.")
                }
                keys.database = part.database
                if part.offset == nil {
                    try keys.set(part.name, to: part.value, deadline: part.deadline)
                } else if var value = try keys.entry(part.name)?.value, value.count == part.offset {
                    value.append(part.value)
                    try keys.update(part.name, to: value)
                } else if let offset = part.offset, case let count = try keys.entry(part.name)?.value.count ?? 0,
                    count < offset
                {
                    throw LockstepError(.notExecuted, "\(part.key.title) lacks a part of its value. Import again.")
                }
                return false
            }
        }
    }

    /// Keeps a copy of the consecutive slots that this shard has from a position on.
    @Keyed(by: "position")
    distributed func freeze(from position: KeyPosition, as export: UInt64) throws -> FrozenKeys.Extent {
        try withKeyspace(nil) { keys, local in
            let slots = local.slots(from: position.slot)
            interpreter.frozenKeys.freeze(keys, in: slots, as: export)
            return FrozenKeys.Extent(shard: local.shardIndex, slots: slots)
        }
    }

    @Query distributed func frozenPage(of export: UInt64, at cursor: FrozenKeys.Cursor) throws -> FrozenKeys.Page? {
        try withLocalKeys { interpreter.frozenKeys.page(of: export, at: cursor, $0) }
    }

    @Query distributed func lastWrite() -> Int64 { interpreter.keys.lastWrite ?? lastVersion }

    distributed func thaw(_ export: UInt64) { interpreter.frozenKeys.thaw(export) }

    // MARK: - Eviction

    @Query distributed func evictionCandidates(needingDeadline: Bool, _ reading: Reading) throws -> [EvictionCandidate]
    {
        try withKeyspace(reading) { $0.evictionCandidates(needingDeadline: needingDeadline, seed: reading.seed, $1) }
    }

    distributed func evict(_ candidates: [EvictionCandidate]) throws {
        try withKeyspace(nil) { keys, local in
            for candidate in candidates where !keys.isImporting && local.contains(candidate.key.keyPosition) {
                guard (0..<Key.databaseCount).contains(candidate.key.database) else { continue }
                keys.database = candidate.key.database
                guard try keys.entry(candidate.key.name)?.version == candidate.version else { continue }
                try keys.remove(candidate.key.name)
                keys.nameLastChange(("evicted", "e"))
                interpreter.statistics.evictedKeys.add(1, ordering: .relaxed)
            }
        }
    }

    // MARK: - Expiry

    /// Returns the keys of which something has expired, among some thousand from a rank of the agenda on.
    @Query
    distributed func dueKeys(from rank: Int, _ reading: Reading) -> DueKeys {
        let start = (0..<agenda.count).contains(rank) ? rank : 0
        let ranks = start..<min(start + DueKeys.sampleCount, agenda.count)
        let keys = agenda.entries(from: ReplicatedIndex(rank: start)).prefix(ranks.count).filter {
            $0.value <= reading.time.milliseconds && settings?.server?.importer == nil
        }
        let stuck = backlogs.entries(from: backlogs.startIndex).prefix(DueKeys.sampleCount).filter {
            $0.value.inFlight == 0
        }
        return DueKeys(
            keys: keys.map(\.key).map(AgendaOrder(numbers: settings?.agendaNumbers).key) + stuck.map(\.key)
                + Array(uncountedArrivals.prefix(1)),
            next: ranks.upperBound - keys.count, total: agenda.count, needsCleanup: cleanup != nil)
    }

    distributed func sweep(_ due: [Key]) throws {
        for key in exchange(&uncountedArrivals, with: []) { countArrival(of: key) }
        try withKeyspace(nil) { keys, local in
            keys.continueAgendaCleanup(local)
            for key in due where local.contains(key.keyPosition) {
                try keys.sweep(key)
                sendBacklog(of: key, from: local.shardIndex)
            }
        }
    }

    // MARK: - Monitoring

    func gauges() -> [NodeStatus.GaugeTable] {
        let databases = [
            database0, database1, database2, database3, database4, database5, database6, database7, database8,
            database9, database10, database11, database12, database13, database14, database15,
        ]
        var table = NodeStatus.GaugeTable(
            "Store", labels: [],
            columns: [
                .init("lockstep_store_keys", heading: "Keys", help: "The keys of a shard, in all databases."),
                .init(
                    "lockstep_store_importing", heading: "Importing",
                    help: "1 while a shard refuses writers because of an import or an undo."),
            ])
        let isImporting = settings?.server?.importer != nil
        table.add([], values: [Double(databases.reduce(0) { $0 + $1.count }), isImporting ? 1 : 0])
        return [table]
    }

    // MARK: - Lending the state

    /// Runs `body` with the shard's state, and then sends the changes to their subscriptions.
    ///
    /// - Parameter reading: The inputs of a query; nil for an update.
    private func withKeyspace<Result>(
        _ reading: Reading?, in database: Int = 0, _ body: (Keyspace, LocalKeys) throws -> Result
    ) throws -> Result {
        guard let settings else { throw SettingsMissing() }
        guard (0..<Key.databaseCount).contains(database) else { throw StoreError.noSuchDatabase(database) }
        let keys = interpreter.keys
        keys.settings = settings
        keys.database = database
        keys.state.order = AgendaOrder(numbers: settings.agendaNumbers)
        keys.isQuery = reading != nil
        keys.lacksPage = false
        if keys.lastWrite == nil { keys.lastWrite = lastVersion }
        return try withLocalKeys { local in
            let lastUpdate = local.timeOfPassedUpdates ?? context.now
            keys.time = max(lastUpdate, reading?.time ?? lastUpdate)
            exchangeState(with: &keys.state)
            defer {
                if let reportViolation, reading == nil {
                    do throws(InvariantViolation) {
                        try keys.checkInvariants(ofKeysWhere: local.contains)
                    } catch {
                        reportViolation(error)
                    }
                }
                exchangeState(with: &keys.state)
                passOn(exchange(&keys.consequences, with: .init()), from: local.shardIndex)
                interpreter.frozenKeys.dropIdleCopies()
                if keys.state.order.numbers != settings.agendaNumbers {
                    self.settings?.agendaNumbers = keys.state.order.numbers
                    self.settings?.number += 1
                }
            }
            return try body(keys, local)
        }
    }

    private func passOn(_ consequences: Keyspace.Consequences, from shard: Int) {
        if consequences.expiredCount > 0 {
            interpreter.statistics.expiredKeys.add(consequences.expiredCount, ordering: .relaxed)
        }
        guard !consequences.changes.isEmpty || !consequences.notifications.isEmpty, canReturnBorrowedEntries() else {
            return
        }
        for change in consequences.changes { send(change, from: shard) }
        guard !consequences.notifications.isEmpty, let receiver = settings?.server?.notifications?.receiver else {
            return
        }
        // Writers wait long before the outbox is full, unless the servers' group is out of service. It then has no subscribers either.
        _ = try? checkingLimits {
            call(receiver, with: Publisher.Delivery(ticket: Publisher.noTicket, messages: consequences.notifications))
        }
    }

    private func exchangeState(with state: inout Keyspace.State) {
        swap(&database0, &state.databases[0])
        swap(&database1, &state.databases[1])
        swap(&database2, &state.databases[2])
        swap(&database3, &state.databases[3])
        swap(&database4, &state.databases[4])
        swap(&database5, &state.databases[5])
        swap(&database6, &state.databases[6])
        swap(&database7, &state.databases[7])
        swap(&database8, &state.databases[8])
        swap(&database9, &state.databases[9])
        swap(&database10, &state.databases[10])
        swap(&database11, &state.databases[11])
        swap(&database12, &state.databases[12])
        swap(&database13, &state.databases[13])
        swap(&database14, &state.databases[14])
        swap(&database15, &state.databases[15])
        swap(&pages, &state.pages)
        swap(&marks, &state.marks)
        swap(&history, &state.history)
        swap(&agenda, &state.agenda)
        swap(&positions, &state.positions)
        swap(&cleanup, &state.cleanup)
        swap(&lastVersion, &state.lastVersion)
        swap(&scripts, &interpreter.scripts)
    }

    /// Returns the entry of a key for a ``LocalReader``; nil if that would need the disk.
    static func entry(of key: Key, in shard: isolated StoreShard) -> Entry?? {
        guard shard.settings?.server?.isLoading != true else { return nil }
        return switch key.database {
        case 0: shard.database0.cachedValue(for: key.name)
        case 1: shard.database1.cachedValue(for: key.name)
        case 2: shard.database2.cachedValue(for: key.name)
        case 3: shard.database3.cachedValue(for: key.name)
        case 4: shard.database4.cachedValue(for: key.name)
        case 5: shard.database5.cachedValue(for: key.name)
        case 6: shard.database6.cachedValue(for: key.name)
        case 7: shard.database7.cachedValue(for: key.name)
        case 8: shard.database8.cachedValue(for: key.name)
        case 9: shard.database9.cachedValue(for: key.name)
        case 10: shard.database10.cachedValue(for: key.name)
        case 11: shard.database11.cachedValue(for: key.name)
        case 12: shard.database12.cachedValue(for: key.name)
        case 13: shard.database13.cachedValue(for: key.name)
        case 14: shard.database14.cachedValue(for: key.name)
        case 15: shard.database15.cachedValue(for: key.name)
        default: nil
        }
    }

    // MARK: - Subscriptions

    private func send(_ change: KeyChange, from shard: Int) {
        var callbacks: [Callback<KeyChange>] = []
        for subscription in settings?.subscriptions ?? [] where subscription.covers(change.storedKey) {
            if !callbacks.contains(subscription.callback) { callbacks.append(subscription.callback) }
        }
        for callback in callbacks {
            backlogs[change.storedKey, default: Backlog()].waiting.append(
                Backlog.Delivery(callback: callback, change: change))
        }
        sendBacklog(of: change.storedKey, from: shard)
    }

    /// Sends the waiting changes of a key, unless another shard's changes of that key are still on their way.
    private func sendBacklog(of key: Key, from shard: Int) {
        guard var backlog = backlogs[key], backlog.inFlight == 0 || backlog.sender == shard else { return }
        // After a full outbox, an arrival or a sweep tries again.
        while let next = backlog.waiting.first, let id = try? checkingLimits({ call(next.callback, with: next.change) })
        {
            _ = backlog.waiting.popFirst()
            backlog.inFlight += 1
            backlog.sender = shard
            deliveries[id] = key
        }
        backlogs[key] = backlog.inFlight == 0 && backlog.waiting.isEmpty ? nil : backlog
    }

    func effectSucceeded(_ result: EffectResult) { finishDelivery(result.id) }

    func effectFailed(_ failure: EffectFailure) { finishDelivery(failure.id) }

    private func finishDelivery(_ id: EffectID) {
        guard let key = deliveries.removeValue(forKey: id) else { return }
        countArrival(of: key)
    }

    private func countArrival(of key: Key) {
        do {
            try withLocalKeys { local in
                // A timer finds a key that has moved, or is lent.
                if local.contains(key.keyPosition) {
                    try noteArrival(of: key)
                } else {
                    try checkingLimits { timer(after: .zero).noteArrival(of: key) }
                }
            }
        } catch {
            uncountedArrivals.append(key)
        }
    }

    @Keyed(by: "key")
    distributed func noteArrival(of key: Key) throws {
        try withLocalKeys { local in
            if let count = backlogs[key]?.inFlight { backlogs[key]?.inFlight = max(0, count - 1) }
            sendBacklog(of: key, from: local.shardIndex)
        }
    }
}

// Requests of several shards. `docs/internals/store.md` says which commands are split.
extension StoreShard: CallSplitter {
    func split(_ call: inout Delivery) throws -> SplitCall? {
        let method = Self.methodNames[call.method]
        let isQuery = method == "read(_:_:with:)"
        let isAtMemoryLimit = method == "free(_:with:)"
        guard isQuery || isAtMemoryLimit || method == "run(_:with:)",
            case let requests = try call.argument() as [Request], requests.count == 1,
            let split = SplitRequest(requests[0], isAtMemoryLimit: isAtMemoryLimit)
        else { return nil }
        guard var settings else { throw SettingsMissing() }
        if !split.isForAllSlots { settings.subscriptions.removeAll { !split.keys.contains(where: $0.covers) } }
        settings.server?.users = []
        settings.server?.libraries = []
        var request = requests[0]
        if !split.isForAllSlots { request.commands = CommandList([]) }
        request.watched?.removeAll()
        let reading = isQuery ? try call.argument() as Reading : nil
        let header = SplitRequest.Header(
            request: request, seed: reading?.seed ?? context.random.next(), reading: reading,
            isNested: request.watched != nil || split.rule.count > 1, settings: settings,
            start: isQuery ? nil : context.now)
        return try SplitCall(
            header: WireWriter.bytes(of: header), rule: WireWriter.bytes(of: split.rule), parts: split.parts)
    }

    func loanBytesMax(of call: inout Delivery) throws -> Int? {
        guard Self.methodNames[call.method]?.hasSuffix("with:)") == true else { return nil }
        return try (call.argument() as [Request]).first?.loanBytesMax
    }

    func prepare(_ parts: SlotBytes, header: [UInt8]) throws -> SlotBytes {
        try withKeyspace(for: WireReader.value(in: header)) { try interpreter.rehearse(parts, $0) }
    }

    func decide(_ rule: [UInt8], reports: SlotBytes, header: [UInt8]) throws -> SplitCall.Decision {
        let header: SplitRequest.Header = try WireReader.value(in: header)
        let decision = try SplitDecision(reports, header, interpreter)
        var response = try withKeyspace(for: header) { _ in decision.response(by: try WireReader.value(in: rule)) }
        if let publisher = header.request.publisher { sendMessages(of: &response, to: publisher) }
        return try SplitCall.Decision(returning: [response], replacing: decision.replacements)
    }

    func commit(_ parts: SlotBytes, header: [UInt8]) throws {
        let header: SplitRequest.Header = try WireReader.value(in: header)
        let own = settings
        settings = own ?? header.settings
        defer { settings = own }
        try withKeyspace(for: header) { interpreter.perform(parts, $0) }
    }

    private func withKeyspace<Result>(for header: SplitRequest.Header, _ body: (SplitRequest.Header) throws -> Result)
        throws -> Result
    {
        try withKeyspace(header.reading, in: header.request.database) { _, local in
            interpreter.local = local
            defer { interpreter.local = nil }
            return try body(header)
        }
    }
}

/// The changes of one key on their way to subscriptions. The backlog moves with its key, so that the changes of one shard cannot
/// overtake those of another.
@Wire
struct Backlog: Codable, Sendable {
    @Wire
    struct Delivery: Codable, Sendable {
        let callback: Callback<KeyChange>
        let change: KeyChange
    }

    /// The number of changes that the shard `sender` has sent, and that have not arrived.
    var inFlight = 0
    var sender = 0
    var waiting = ReplicatedArray<Delivery>()
}

/// The inputs of a query that its group cannot supply: the group's own time and random numbers change only with updates.
@Wire
struct Reading: Codable, Sendable {
    let time: Timestamp
    let seed: UInt64

    init(at time: Timestamp) {
        self.time = time
        // The clock varies enough for `SRANDMEMBER`, and needs no system call.
        seed = StableHash.mix(UInt64(bitPattern: time.nanoseconds), 0)
    }
}

/// A key with its state, as the typed interface reads it.
@Wire
struct Item: Codable, Sendable {
    let name: ByteString
    let kind: ValueKind
    /// Nil unless the value is a string, and was asked for.
    let value: ByteString?
    let version: Int64
    let deadline: Int

    init(_ name: ByteString, _ revision: Revision, withValue: Bool = true) {
        self.name = name
        kind = revision.kind
        version = revision.version
        deadline = revision.deadline
        value = withValue ? revision.string.flatMap(StringValue.init)?.whole : nil
    }
}

/// A part of a list of keys.
@Wire
struct Page: Codable, Sendable {
    /// The number of visited keys after which a part ends, so that the shard's updates get their turn.
    static let visitedKeysMax = 2048
    /// The size after which a part ends, so that large values do not add up in one reply.
    static let bytesMax = 1 << 20

    var items: [Item] = []
    /// The position of the next part; nil after the last part.
    var next: KeyPosition?
}

/// The result of looking at a part of a shard's agenda.
@Wire
struct DueKeys: Codable, Sendable {
    /// The length of a part. It bounds the work of the query, and of the sweep that follows.
    static let sampleCount = 2048

    let keys: [Key]
    /// The rank at which the next part begins after `keys` have been swept.
    let next: Int
    /// The length of the agenda.
    let total: Int
    /// True if a sweep has work even without due keys.
    let needsCleanup: Bool
}
