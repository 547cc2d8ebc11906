@_spi(Services) import LockstepShards

/// The keys of one shard during one call. All changes pass through this type, which gives them versions, and records them for the
/// history, the subscriptions and the blocked clients.
final class Keyspace {
    /// The replicated state, which the shard lends to this type for the duration of a call.
    struct State {
        var databases = Array(repeating: KeyedMap<ByteString, Entry>(), count: Key.databaseCount)
        var pages = KeyedMap<PageKey, ValuePage>()
        var marks = KeyedMap<Key, Mark>()
        /// The former states of each key, oldest first.
        var history = KeyedMap<Key, ReplicatedArray<Revision>>()
        /// For each key of which anything expires, the first such time.
        var agenda = KeyedMap<Key, Int>()
        var order = AgendaOrder()
        var cleanup: AgendaCleanup?
        /// The place in the replication stream that an import has reached. It has a key, so that it can join any transaction.
        var positions = KeyedMap<ByteString, ByteString>()
        /// The last version that the shard has assigned.
        var lastVersion: Int64 = 0
    }

    /// The consequences of the changes, which the shard passes on after the call.
    struct Consequences {
        var changes: [KeyChange] = []
        /// The changed keys for which clients wait.
        var awaited: [Key] = []
        /// The changes of the running command, and the messages about earlier changes, while keyspace notifications are on.
        var unnamed: [Notifications.Change] = []
        var notifications: [Notice] = []
        var expiredCount = 0
    }

    /// The error of a query that would have to change the state. The caller repeats the query as an update.
    struct NeedsUpdate: Error, Codable {}

    /// The ``work`` of passing a change to a subscription, without the bytes of its value.
    private static let workPerSubscribedChange = 500
    /// The number of entries above which a map is freed on another thread. Freeing a million entries takes a tenth of a second.
    private static let freedInPlaceMax = 4096

    @exclusivity(unchecked) var state = State()
    /// The entries that commands read in place of ``state``; nil in a shard.
    @exclusivity(unchecked) var fetched: FetchedEntries?
    @exclusivity(unchecked) var consequences = Consequences()
    @exclusivity(unchecked) var settings = Settings() {
        didSet {
            importer = settings.server?.importer
            isNotifying = settings.server?.notifications != nil && importer == nil
        }
    }
    @exclusivity(unchecked) private(set) var importer: UInt64?
    @exclusivity(unchecked) private(set) var isNotifying = false
    /// The numbers of the lookups that have found a key, and of those that have not.
    @exclusivity(unchecked) var lookups = (hits: 0, misses: 0)
    /// The database of the keys that the methods take.
    @exclusivity(unchecked) var database = 0
    /// The time of the call, which stands still while the call runs.
    @exclusivity(unchecked) var time = Timestamp(nanoseconds: 0)
    @exclusivity(unchecked) var isQuery = false
    /// The version of the last change other than an expiry. It is not replicated, and may be too high.
    @exclusivity(unchecked) var lastWrite: Int64?
    /// The work of the call so far, in instructions of a script, which take about 10 ns each. Only work that can be much larger than
    /// the arguments of a command is counted. The count is the same on every replica.
    @exclusivity(unchecked) var work = 0
    /// The first time, in milliseconds, at which anything expires that ``entry(_:)`` has returned. Only a rehearsal resets and reads it.
    @exclusivity(unchecked) var firstDue = Int.max
    /// True if the running command has read a page that is not there. A ``LocalReader`` has no pages, and a repair may have lost some.
    @exclusivity(unchecked) var lacksPage = false
    /// True if ``now`` was read. Only a rehearsal resets and reads it.
    @exclusivity(unchecked) var wasTimeRead = false

    /// The time of the call in milliseconds since 1970.
    var now: Int {
        wasTimeRead = true
        return time.milliseconds
    }

    var entries: KeyedMap<ByteString, Entry> { _read { yield state.databases[database] } }

    var isImporting: Bool { importer != nil }
    var isLoading: Bool { isImporting && settings.server?.isLoading == true }
    var keyCount: Int { state.databases.reduce(0) { $0 + $1.count } }

    /// Returns whether a deadline has passed. Nothing expires during an import, because the primary may still renew it.
    func hasPassed(_ deadline: Int) -> Bool { !isImporting && deadline <= now }

    /// Runs `body` with another database.
    func inDatabase<Value>(_ other: Int, _ body: () throws -> Value) rethrows -> Value {
        let former = exchange(&database, with: other)
        defer { database = former }
        return try body()
    }

    // MARK: - Reading

    /// Returns the entry of a key, after removing all of it that has expired.
    ///
    /// Only an update removes anything. So a key expires at one position of the order, whatever the clocks of the readers say.
    func entry(_ key: ByteString) throws -> Entry? {
        guard let entry = try stored(key) else {
            lookups.misses += 1
            return nil
        }
        lookups.hits += 1
        guard let due = entry.due, hasPassed(due) else { return notingDue(of: entry) }
        guard !isQuery else { throw NeedsUpdate() }
        if !isLive(entry) {
            store(nil, for: key, as: .expired)
            nameLastChange(("expired", "x"))
            consequences.expiredCount += 1
            lookups = (lookups.hits - 1, lookups.misses + 1)
        } else {
            let now = now
            try change(key, former: Revision(consume entry)) { (hash: inout HashValue) in hash.removeFields(dueBy: now)
            }
            nameLastChange(("hexpired", "h"))
            if isNotifying, entries[key] == nil { notify(("del", "g"), of: Key(key, in: database)) }
        }
        return state.databases[database][key].map(notingDue)
    }

    /// Sends the event of a change that no command has asked for.
    func nameLastChange(_ event: Notifications.Event) {
        if let change = consequences.unnamed.popLast() { notify(event, of: change.key) }
    }

    private func notingDue(of entry: Entry) -> Entry {
        if !isImporting { firstDue = min(firstDue, entry.due ?? .max) }
        return entry
    }

    /// Returns the entry of a key, even if it has expired.
    func stored(_ key: ByteString) throws -> Entry? {
        var entry = if let fetched { try fetched.entry(key) } else { state.databases[database][key] }
        if entry?.value.hasPages == true { entry?.value.pageSource = source(of: key) }
        return entry
    }

    private func source(of key: ByteString) -> PageSource { PageSource(of: Key(key, in: database), in: self) }

    private func removePages(of value: Value, named key: ByteString) {
        value.pages.forEach(source(of: key).remove)
    }

    func string(_ key: ByteString) throws -> StringValue? {
        try entry(key).map { try StringValue($0.value) ?? CommandError.wrongType.thrown() }
    }

    /// Returns the bytes of a string, and counts the work of joining its pages.
    func bytes(of string: StringValue) -> ByteString {
        if case .paged = string { work += string.count / 8 }
        return string.whole
    }

    func bytes(_ key: ByteString) throws -> ByteString? { try string(key).map(bytes(of:)) }

    func container<Contents: Container>(_ key: ByteString, _ type: Contents.Type = Contents.self) throws -> Contents? {
        try entry(key).map { try Contents($0.value) ?? CommandError.wrongType.thrown() }
    }

    // MARK: - Changing

    /// Replaces the value of a key. A deadline that has passed removes the key instead.
    func set(_ key: ByteString, to value: Value, deadline: Int? = nil) throws {
        if isObserved { _ = try entry(key) }
        if let deadline, hasPassed(deadline) { return store(nil, for: key) }
        store(Entry(value: value, version: 0, deadline: deadline ?? Entry.noDeadline), for: key)
    }

    /// Replaces the value of a key, and keeps its deadline.
    func update(_ key: ByteString, to value: Value) throws {
        store(Entry(value: value, version: 0, deadline: try entry(key)?.deadline ?? Entry.noDeadline), for: key)
    }

    /// Replaces the value of a key by a container, or removes the key if the container is empty.
    func replace(_ key: ByteString, by contents: some Container) throws {
        if contents.isEmpty { try remove(key) } else { try set(key, to: contents.value) }
    }

    /// Returns true if the key was present.
    @discardableResult
    func remove(_ key: ByteString) throws -> Bool {
        guard try entry(key) != nil else { return false }
        store(nil, for: key)
        return true
    }

    /// Changes the container of a key in place. An absent key has an empty container. `body` must use no key.
    @discardableResult
    func change<Contents: Container, Result>(
        _ key: ByteString, _ type: Contents.Type = Contents.self, _ body: (inout Contents) throws -> Result
    ) throws -> Result {
        let former = try entry(key).map {
            Contents($0.value) != nil ? Revision($0) : try CommandError.wrongType.thrown()
        }
        return try change(key, former: former, body)
    }

    private func change<Contents: Container, Result>(
        _ key: ByteString, former: Revision?, _ body: (inout Contents) throws -> Result
    ) throws -> Result {
        var version: Int64?
        defer {
            if let version {
                noteChange(of: key, from: former, in: version, mayExpire: Contents.self == HashValue.self)
            }
        }
        func change(_ entry: inout Entry?) throws -> Result {
            // The entry must not keep a reference meanwhile, or the change would copy the container.
            var contents = entry.take().flatMap { Contents($0.value) } ?? Contents()
            contents.attach { source(of: key) }
            let digest = contents.digest
            defer {
                let isRemoved = former != nil && contents.isEmpty
                if contents.digest != digest || isRemoved {
                    version = nextVersion(after: former)
                }
                contents.settle { source(of: key) }
                if !contents.isEmpty, let version = version ?? former?.version {
                    entry = Entry(
                        value: contents.value, version: version, deadline: former?.deadline ?? Entry.noDeadline)
                }
            }
            return try body(&contents)
        }
        return try change(&state.databases[database][key])
    }

    private func store(_ new: Entry?, for key: ByteString, as removal: KeyChange.Kind = .removed) {
        var new = new
        var keepsPages = false
        if let kind = new?.value.kind, kind == .list || kind == .stream {
            // A value that has come from this key keeps its pages.
            keepsPages = new?.value.pageSource?.key == Key(key, in: database)
            new?.value.settle(under: Key(key, in: database), in: self)
        }
        var former: Revision?
        // The version stays 0 if an absent key is removed, which is no change.
        var version: Int64 = 0
        var mayExpire = false
        func replace(_ entry: inout Entry?) {
            // Hashing or freeing the former string takes time too.
            if case .string(let bytes) = entry?.value { work += bytes.count / 8 }
            if !keepsPages, let value = entry?.value, value.hasPages { removePages(of: value, named: key) }
            former = entry.map(Revision.init)
            mayExpire = entry?.due != nil || new?.due != nil
            version = nextVersion(after: former)
            entry = new
            entry?.version = version
            if former == nil, entry == nil { version = 0 }
        }
        replace(&state.databases[database][key])
        if version != 0 { noteChange(of: key, from: former, in: version, mayExpire: mayExpire, as: removal) }
    }

    /// Returns a version that is later than the time of the call. A key may come from a shard whose clock is ahead.
    func nextVersion(after former: Revision?) -> Int64 {
        state.lastVersion = max(state.lastVersion, time.nanoseconds, former?.version ?? 0) + 1
        return state.lastVersion
    }

    /// True if a change may have to be recorded for the history, a subscription or a notification.
    private var isObserved: Bool { settings.retention > 0 || !settings.subscriptions.isEmpty || isNotifying }

    /// Records a change for the key's mark, its history, the subscriptions and the agenda.
    private func noteChange(
        of name: ByteString, from former: Revision?, in version: Int64, mayExpire: Bool,
        as removal: KeyChange.Kind = .removed
    ) {
        let key = Key(name, in: database)
        if removal != .expired { lastWrite = version }
        if !state.marks.isEmpty { changeMark(of: key, to: version) }
        if isNotifying {
            consequences.unnamed.append(.init(key: key, former: former?.kind, present: entries[name]?.value.kind))
        }
        if settings.retention > 0, var former {
            former.end = version
            state.history[key, default: []].append(former)
        }
        if settings.subscriptions.contains(where: { $0.covers(key) }) {
            let value = entries[name]?.value
            work += Self.workPerSubscribedChange
            if let value, value.kind == .string { work += value.count }
            consequences.changes.append(KeyChange(key, to: value, in: Version(rawValue: version), removal: removal))
        }
        let hadDeadline = former != nil && former?.deadline != Entry.noDeadline
        let hasNewRevision = former != nil && settings.retention > 0
        if mayExpire || hadDeadline || hasNewRevision { schedule(key) }
    }

    private func changeMark(of key: Key, to version: Int64) {
        guard let mark = state.marks[key] else { return }
        state.marks[key]?.version = version
        if mark.awaitedUntil > now, consequences.awaited.last != key { consequences.awaited.append(key) }
    }

    /// Exchanges the keys of two databases. It takes time only for the keys that clients watch or await.
    func swapDatabases(_ one: Int, _ other: Int) throws(CommandError) {
        let both = [one, other]
        guard settings.retention == 0, !settings.subscriptions.contains(where: { both.contains($0.prefix.database) })
        else {
            throw .limit(
                "SWAPDB would hide changes from the history, the triggers or the watches of Swift programs. Use MOVE.")
        }
        state.databases.swapAt(one, other)
        state.order.swap(one, other)
        // Marks and former states stay with their databases.
        for key in state.marks.map(\.key) + state.history.map(\.key) where both.contains(key.database) { schedule(key) }
        for (key, _) in state.marks
        where both.contains(key.database) && both.contains(where: { state.databases[$0][key.name] != nil }) {
            changeMark(of: key, to: nextVersion(after: nil))
        }
    }

    /// Removes the keys of some databases in some slots.
    func removeAll(of databases: [Int], in slots: RangeSet<Int>, _ local: LocalKeys) throws {
        let filled = databases.filter { !state.databases[$0].isEmpty }
        guard !filled.isEmpty else { return }
        if settings.retention == 0, try local.ifWholeShard(slots, { try clear(filled) }) { return }
        for database in filled {
            try inDatabase(database) {
                for range in slots.ranges { for (key, _) in entries(at: indices(in: range)) { try remove(key) } }
            }
        }
    }

    private func clear(_ databases: [Int]) throws {
        let clearsAll = databases.count == state.databases.count { !$0.isEmpty }
        for database in databases where !clearsAll && !state.pages.isEmpty {
            for (key, entry) in state.databases[database] where entry.value.hasPages {
                try inDatabase(database) { _ = try remove(key) }
            }
        }
        for database in databases { try inDatabase(database, clear) }
        if clearsAll { Self.clearInBackground(&state.pages) }
        let takesLong = state.agenda.count > DueKeys.sampleCount && !state.databases.allSatisfy(\.isEmpty)
        if takesLong { planAgendaCleanup(of: databases) } else { clearAgenda(of: databases) }
    }

    /// Empties the database. Only the keys that a client watches, or that a subscription covers, are removed one by one.
    private func clear() throws {
        for (key, _) in state.marks where key.database == database { try remove(key.name) }
        let prefixes = settings.subscriptions.filter { $0.prefix.database == database }.map(\.prefix.name)
        if !prefixes.isEmpty {
            for (name, _) in entries where prefixes.contains(where: { name.starts(with: $0) }) { try remove(name) }
        }
        Self.clearInBackground(&state.databases[database])
    }

    /// Takes the keys of some emptied databases off the agenda.
    private func clearAgenda(of databases: [Int]) {
        work += state.agenda.count
        let databases = databases.map { state.order.listing(of: Key("", in: $0)).database }
        // An agenda on disk takes long to be read.
        let others = state.databases.allSatisfy(\.isEmpty) ? KeyedMap() : state.agenda
        // If most of the agenda belongs to these databases, building it anew is less work than removing those keys.
        guard 2 * others.count(where: { !databases.contains($0.key.database) }) < state.agenda.count else {
            for (key, _) in others where databases.contains(key.database) { schedule(state.order.key(listedAs: key)) }
            return
        }
        Self.clearInBackground(&state.agenda)
        for (key, due) in others where !databases.contains(key.database) { state.agenda[key] = due }
        for (key, _) in state.marks { schedule(key) }
        for (key, _) in state.history { schedule(key) }
    }

    /// Empties a map, and frees the entries of a large map on another thread.
    private static func clearInBackground<Key, Value>(_ map: inout KeyedMap<Key, Value>) {
        let former = map
        map.removeAll()
        if former.count > freedInPlaceMax { Task.detached(priority: .background) { withExtendedLifetime(former) {} } }
    }

    func entries(at indices: Range<ReplicatedIndex>) -> some Sequence<(key: ByteString, value: Entry)> {
        entries.entries(from: indices.lowerBound).prefix(indices.count)
    }

    /// Returns the indices of the database's entries in some slots.
    func indices(in slots: Range<Int>) -> Range<ReplicatedIndex> {
        func index(_ slot: Int) -> ReplicatedIndex {
            slot < KeyPosition.slotCount ? entries.index(from: KeyPosition(firstIn: slot)) : entries.endIndex
        }
        return index(slots.lowerBound)..<index(slots.upperBound)
    }

    // MARK: - Marks

    /// The milliseconds for which a client may watch an absent key. After that, its transaction fails as if the key had changed.
    private static let watchLifetime = 600_000

    /// Returns the version of a key as `WATCH` and `EXEC` compare it; nil if the key is absent and unmarked.
    func watchedVersion(of key: ByteString) throws -> Int64? {
        try entry(key)?.version ?? state.marks[Key(key, in: database)]?.version
    }

    /// Returns the version of a key, and makes sure that any change of the key changes that version.
    ///
    /// For an absent key, the watcher must call ``unwatch(_:)`` later.
    func watch(_ name: ByteString) throws -> WatchedKey {
        let key = Key(name, in: database)
        if let entry = try entry(name) { return WatchedKey(key: key, version: entry.version) }
        let version = try mark(name, for: Self.watchLifetime, isAwaited: false)
        state.marks[key]?.watchCount += 1
        return WatchedKey(key: key, version: version, isMarked: true)
    }

    /// Removes the mark of a key with its last watch. A mark that ends too early can only fail a transaction.
    func unwatch(_ name: ByteString) {
        let key = Key(name, in: database)
        guard var mark = state.marks[key], mark.watchCount > 0 else { return }
        mark.watchCount -= 1
        if mark.watchCount == 0 { mark.deadline = mark.awaitedUntil }
        state.marks[key] = mark.deadline > now ? mark : nil
        schedule(key)
    }

    /// Announces the changes of a key to blocked clients for some time.
    func noteAwaited(_ key: ByteString, for milliseconds: Int) throws {
        _ = try mark(key, for: milliseconds, isAwaited: true)
    }

    private func mark(_ name: ByteString, for milliseconds: Int, isAwaited: Bool) throws -> Int64 {
        guard !isQuery else { throw NeedsUpdate() }
        let key = Key(name, in: database)
        var mark = state.marks[key] ?? Mark(version: nextVersion(after: nil))
        mark.deadline = max(mark.deadline, now + milliseconds)
        if isAwaited { mark.awaitedUntil = now + milliseconds }
        state.marks[key] = mark
        schedule(key)
        return mark.version
    }

    // MARK: - Expiry

    /// Removes all that has expired of a key: its entry, fields, mark and history.
    func sweep(_ key: Key) throws {
        _ = try inDatabase(key.database) { try entry(key.name) }
        if let mark = state.marks[key], mark.deadline <= now { state.marks[key] = nil }
        while let due = historyDue(of: key), due <= now { _ = state.history[key]?.popFirst() }
        if state.history[key]?.isEmpty == true { state.history[key] = nil }
        schedule(key)
    }

    /// Returns the time at which the oldest former state of a key leaves the retention; nil if the key has no history.
    private func historyDue(of key: Key) -> Int? {
        guard !state.history.isEmpty, let oldest = state.history[key]?.first else { return nil }
        return Timestamp(nanoseconds: oldest.end).milliseconds + settings.retention + 1
    }

    /// Puts a key on the agenda for the first time at which anything of it expires, or takes the key off the agenda.
    func schedule(_ key: Key) {
        let markDue = state.marks.isEmpty ? nil : state.marks[key]?.deadline
        let due = min(
            state.databases[key.database][key.name]?.due ?? .max, markDue ?? .max, historyDue(of: key) ?? .max)
        let scheduled = due == .max ? nil : due
        let listing = state.order.listing(of: key)
        if state.agenda[listing] != scheduled { state.agenda[listing] = scheduled }
    }

    // MARK: - The past

    /// Returns the state of a key as of a version, or its present state; nil if the key was absent.
    ///
    /// - Parameter lastUpdate: The time of the shard's last update. No later change gets a version up to that time.
    func revision(of name: ByteString, asOf version: Version?, lastUpdate: Timestamp) throws -> Revision? {
        let present = try entry(name).map(Revision.init)
        guard let version = version?.rawValue else { return present }
        let latest = max(state.lastVersion, lastUpdate.nanoseconds, present?.version ?? 0)
        guard version <= latest else {
            throw isQuery ? NeedsUpdate() : StoreError.versionInFuture(Version(rawValue: version))
        }
        // The present state has not changed since its own version, so it needs no history.
        if let present, present.version <= version { return present }
        let first = settings.firstVersion(at: lastUpdate)
        guard settings.retention > 0, version >= first else {
            throw StoreError.historyUnavailable(earliest: Version(rawValue: first))
        }
        let revisions = state.history[Key(name, in: database)] ?? []
        let index = revisions.indices.partitionPoint { revisions[$0].end > version }
        return index < revisions.count && revisions[index].version <= version ? revisions[index] : nil
    }
}
