import Dispatch
@_spi(Services) import LockstepShards
import Synchronization

/// Runs Redis commands on the keys of one shard. Each command is a method, which reads ``arguments`` and writes one ``reply``.
///
/// Every replica runs the same commands, so a command must not trap on any input: that would end all nodes at once.
final class Interpreter {
    enum Mode {
        case update
        case updateAtMemoryLimit
        case query(Reading)

        var reading: Reading? { if case .query(let reading) = self { reading } else { nil } }
    }

    /// The ``Keyspace/work`` from which the later commands of a call are left to the next call. Replies of 4 MiB count as much.
    static let usualWork = 4 << 20
    /// The work, of about a minute, at which a command is refused. Only a single command or a transaction can get that far.
    private static let workMax = 1 << 32
    /// The most elements that a command with a negative count may repeat. Each takes memory before the reply's limit applies.
    private static let repeatedElementsMax = 10_000_000
    static let table = CommandTable(Command.all + Command.ofStore)

    let keys = Keyspace()
    /// The shard's scripts by their hashes, which the shard lends together with its keys.
    @exclusivity(unchecked) var scripts = ReplicatedMap<ByteString, StoredScript>()
    @exclusivity(unchecked) var arguments = Arguments([])
    @exclusivity(unchecked) var reply = Reply()
    @exclusivity(unchecked) var response = Response()
    @exclusivity(unchecked) private(set) var request = Request([])
    @exclusivity(unchecked) var table = Interpreter.table
    @exclusivity(unchecked) var random = UpdateContext.Random(seed: 0)
    /// Nil only between two calls.
    @exclusivity(unchecked) var local: LocalKeys!
    /// True if the call has the present state of all keys and scripts, so that no command needs a check.
    @exclusivity(unchecked) private var hasEverything = false
    @exclusivity(unchecked) private(set) var isAtMemoryLimit = false
    /// True inside a transaction or a script, where no command may wait.
    @exclusivity(unchecked) var isNested = false
    @exclusivity(unchecked) var isInScript = false
    /// True while the parts of a split request run for good, and so must not be refused.
    @exclusivity(unchecked) var isCommitting = false
    /// The slots for which a split command for all keys runs; nil for any other command.
    @exclusivity(unchecked) var splitSlots: RangeSet<Int>?
    /// The ``Request/readBytesMax`` of the running commands.
    @exclusivity(unchecked) var readBytesMax: Int?
    /// The channels on which the scripts of the running request have published, and which ``Request/receivers`` lacks.
    var uncountedChannels: [Receivers.Channel] = []
    let lua: LuaSandbox

    let statistics: ReplicaStatistics
    let frozenKeys = FrozenKeys()

    init(statistics: ReplicaStatistics = ReplicaStatistics()) throws(StoreError) {
        lua = try LuaSandbox()
        self.statistics = statistics
    }

    /// The time in nanoseconds, only for ``statistics``.
    private var clock: Int { Int(DispatchTime.now().uptimeNanoseconds) }

    func run(_ requests: [Request], _ mode: Mode, _ local: LocalKeys, seed: UInt64) -> [Response] {
        self.local = local
        hasEverything = local.containsAll && local.shardIndex == 0 && !local.passesUpdates
        random = UpdateContext.Random(seed: seed)
        isAtMemoryLimit = if case .updateAtMemoryLimit = mode { true } else { false }
        defer {
            self.local = nil
            isAtMemoryLimit = false
        }
        keys.work = 0
        let start = clock
        defer { if !keys.isQuery { noteReplayCost(of: requests, since: start) } }
        return requests.map { request in
            let mayRun = keys.work < Self.usualWork && (0..<Key.databaseCount).contains(request.database)
            return mayRun ? runWithKnownReceivers(request) : Response()
        }
    }

    /// Runs a request, and undoes it if its scripts have published on channels whose receivers the request lacks.
    private func runWithKnownReceivers(_ request: Request) -> Response {
        guard request.receivers != nil else { return run(request) }
        let before = (state: keys.state, consequences: keys.consequences, scripts: scripts)
        let response = run(request)
        let channels = exchange(&uncountedChannels, with: [])
        if channels.isEmpty { return response }
        keys.state = before.state
        keys.consequences = before.consequences
        scripts = before.scripts
        var undone = Response()
        undone.stop = .needsReceivers(channels)
        return undone
    }

    /// Notes the time of an update whose work is out of proportion to its size. The size of the log accounts for all other updates.
    private func noteReplayCost(of requests: [Request], since start: Int) {
        guard keys.work > requests.reduce(1000, { $0 + 4 * $1.commands.byteCount }) else { return }
        statistics.replayCosts.withLock {
            $0[local.shardIndex] = (($0[local.shardIndex]?.nanoseconds ?? 0) + clock - start, keys.keyCount)
        }
    }

    private func run(_ request: Request) -> Response {
        begin(request)
        do {
            if !keys.isQuery { for source in request.scripts ?? [] { cache(source) } }
            if let watched = request.watched {
                let commands = Array(request.commands)
                if try mayBegin(commands, watching: watched) {
                    response.ends = try runTransaction(commands, watching: watched)
                    response.count = 1
                }
            } else {
                try runPipeline()
            }
        } catch {
            response.stop = error as? Response.Stop ?? .needsUpdate
        }
        return endRequest()
    }

    /// Begins an empty response to a request.
    func begin(_ request: Request) {
        keys.database = request.database
        reply = Reply(usesRESP3: request.usesRESP3)
        reply.bytes.reserveCapacity(128)
        response = Response()
        self.request = request
        readBytesMax = request.readBytesMax.map { min(max($0, 0), Reply.bytesMax) }
    }

    /// Returns the response to the request that has begun last.
    func endRequest() -> Response {
        for key in exchange(&keys.consequences.awaited, with: []) {
            let value = keys.state.databases[key.database][key.name]?.value
            announce(.changed(key, kind: value?.kind, count: value?.count ?? 0))
        }
        request.commands = CommandList([])
        arguments = Arguments([])
        response.replies = exchange(&reply.bytes, with: [])
        return exchange(&response, with: Response())
    }

    private func runPipeline() throws {
        var commands = request.commands.makeIterator()
        while keys.work < Self.usualWork, let command = commands.next() {
            guard command.count == 1, command == CommandList.multi else {
                if mustWait(command) { return }
                try checkPresence(for: command)
                try run(command)
                response.count += 1
                continue
            }
            var queued: [[ByteString]] = []
            while let next = commands.next(), next != CommandList.exec { queued.append(next) }
            guard try mayBegin(queued, watching: []) else { return }
            let start = reply.bytes.count
            do {
                reply.queued(queued.count)
                _ = try runTransaction(queued, watching: [])
            } catch {
                reply.truncate(to: start)
                throw error
            }
            response.count += queued.count + 2
        }
    }

    /// Returns false if a transaction of a query has to wait for a pending write. Throws if the transaction cannot run in this call.
    private func mayBegin(_ commands: [[ByteString]], watching watched: [WatchedKey]) throws -> Bool {
        guard watched.isEmpty || !keys.isQuery else { throw Keyspace.NeedsUpdate() }
        guard watched.allSatisfy({ local.contains($0.key.keyPosition) }) else { throw Response.Stop.elsewhere }
        if commands.contains(where: mustWait) { return false }
        for command in commands { try checkPresence(for: command) }
        return true
    }

    /// Returns the end of each reply; nil if the transaction has not run.
    private func runTransaction(_ commands: [[ByteString]], watching watched: [WatchedKey]) throws -> [Int]? {
        if isAtMemoryLimit, commands.contains(where: { command(of: $0)?.flags.contains(.grow) == true }) {
            reply.error(.discarded(because: request.growthError))
            return nil
        }
        for key in watched {
            guard (0..<Key.databaseCount).contains(key.key.database),
                try keys.inDatabase(key.key.database, { try keys.watchedVersion(of: key.key.name) }) == key.version
            else {
                reply.nullArray()
                return nil
            }
        }
        isNested = true
        defer { isNested = false }
        let before = (state: keys.state, consequences: keys.consequences, scripts: scripts, response: response)
        let start = reply.bytes.count
        // Outside a pipeline, the node makes the array, and adds the replies of its own commands.
        if request.watched == nil { reply.array(commands.count) }
        do {
            return try commands.map { command in
                try run(command)
                return reply.bytes.count
            }
        } catch let limit as LimitReached {
            keys.state = before.state
            keys.consequences = before.consequences
            scripts = before.scripts
            let undone = exchange(&response, with: before.response)
            response.hasLackedMemory = undone.hasLackedMemory
            reply.truncate(to: start)
            reply.error(.discarded(because: limit.error))
            return nil
        }
    }

    /// The error that ends a transaction or a script, and undoes its changes.
    struct LimitReached: Error { let error: CommandError }

    /// Returns nil for a malformed command, which gets its error when it runs.
    private func command(of words: [ByteString]) -> Command? { try? table.command(of: words) }

    /// Returns true if a command of a query may use a key that has a pending write.
    private func mustWait(_ words: [ByteString]) -> Bool {
        guard !hasEverything, local.passesUpdates, let command = command(of: words) else { return false }
        return !command.declaresAllKeys || !command.positions(in: words).allSatisfy(local.isUpToDate)
    }

    /// Stops before a command whose keys or script this shard does not have.
    private func checkPresence(for words: [ByteString]) throws(Response.Stop) {
        guard !hasEverything, let command = command(of: words) else { return }
        guard command.positions(in: words).allSatisfy(local.contains) else { throw .elsewhere }
        if request.watched == nil, command.flags.contains(.allKeys), !local.containsAll {
            guard command.flags.contains(.samples), let slot = request.slot, !slots(from: slot).isEmpty else {
                throw .elsewhere
            }
        }
        if local.shardIndex != 0, request.scripts == nil, command.name.hasPrefix("evalsha"), script(words[1]) == nil {
            let named = request.commands.filter { self.command(of: $0)?.name.hasPrefix("evalsha") == true }
            throw .needsScripts(named.map { $0[1] })
        }
    }

    /// Runs a command, and writes its reply or its error. Throws only to undo a transaction or a script, or to stop the request
    /// before the command has had any effect.
    func run(_ words: [ByteString], check: (Command) throws -> Void = { _ in }) throws {
        let command: Command
        do { command = try table.command(of: words) } catch { return reply.error(error) }
        try run(command, words, check: check)
    }

    /// Does the same as ``run(_:check:)`` for a command that was found already.
    func run(_ command: Command, _ words: [ByteString], check: (Command) throws -> Void = { _ in }) throws {
        let start = reply.bytes.count
        let startTime = isInScript ? nil : clock
        keys.lookups = (0, 0)
        do {
            try check(command)
            if keys.isQuery, command.flags.contains(.write) { throw Keyspace.NeedsUpdate() }
            // A script is refused only when it writes.
            if keys.importer != request.importer, command.flags.contains(.write), !isCommitting,
                !CommandCategory.scripting.contains(command.name, of: command)
            {
                throw CommandError.importRunning
            }
            if keys.isLoading, keys.importer != request.importer, !isCommitting,
                command.flags.contains(.allKeys) || !command.keys(in: words).isEmpty
            {
                throw CommandError.loading
            }
            if isAtMemoryLimit, !isNested, command.flags.contains(.grow) { throw request.growthError }
            let work = try keys.work + expectedWork(of: command, words)
            guard work < Self.workMax else { throw CommandError.tooMuchWork }
            keys.work = work
            arguments = Arguments(words)
            defer { if keys.isNotifying { keys.notifyChanges(by: command.name, words) } }
            try runWithinMemory(command)
            if exchange(&keys.lacksPage, with: false) {
                throw keys.fetched == nil ? CommandError.lostPage : Keyspace.NeedsUpdate()
            }
            // A script pays for the replies of its commands as it reads them.
            if !isInScript { keys.work += reply.isTruncated ? Reply.bytesMax : reply.bytes.count - start }
            if reply.isTruncated { throw CommandError.replyTooLong }
        } catch {
            reply.truncate(to: start)
            // The error of a reader without pages may come from their stand-ins.
            if exchange(&keys.lacksPage, with: false), keys.fetched != nil { throw Keyspace.NeedsUpdate() }
            guard let error = error as? CommandError else { throw error }
            if request.importer != nil, isNested {
                throw LimitReached(
                    error: CommandError(
                        text: "\(error.text) (at \(words.prefix(2).map(\.excerpt).joined(separator: " ")))"))
            }
            if error.isLimit, isNested {
                throw LimitReached(error: error == .replyTooLong ? .replyTooLongToRun : error)
            }
            reply.error(error)
        }
        if let startTime, case let time = clock - startTime, time >= ReplicaStatistics.notedNanoseconds {
            statistics.noteSlow(words, nanoseconds: time)
        }
        count(command, withReplyAt: start)
    }

    /// Adds a command that has run to the figures of the response.
    private func count(_ command: Command, withReplyAt start: Int) {
        if command.isPlainRead {
            response.hits = (response.hits ?? 0) + keys.lookups.hits
            response.misses = (response.misses ?? 0) + keys.lookups.misses
        }
        guard !isInScript, start < reply.bytes.count, reply.bytes[start] == UInt8(ascii: "-") else { return }
        let code = String(
            decoding: reply.bytes[(start + 1)...].prefix(32).prefix { $0 > UInt8(ascii: " ") }, as: UTF8.self)
        response.failures = (response.failures.take() ?? []) + [.init(command: command.name, code: code)]
    }

    /// Throws unless the node has the memory for some bytes of pages. A command asks before it reads or removes their elements.
    func checkRoom(forPageBytes bytes: Int) throws(CommandError) {
        guard bytes <= Reply.bytesMax else { throw .replyTooLongToRun }
        guard let readBytesMax, bytes > readBytesMax else { return }
        response.hasLackedMemory = true
        throw .noMemoryForReply(above: readBytesMax)
    }

    /// Runs a command, and throws if the node has no memory for its reply. The reply of a write is never refused, because it may have the only copy of a value.
    private func runWithinMemory(_ command: Command) throws {
        guard let readBytesMax, command.isPlainRead else { return try command.run(self) }
        // The replies of a transaction are sent together.
        reply.limit = min(Reply.bytesMax, readBytesMax + (isNested ? 0 : reply.bytes.count))
        defer { reply.limit = Reply.bytesMax }
        try command.run(self)
        guard reply.isTruncated, reply.limit < Reply.bytesMax else { return }
        keys.work += readBytesMax
        response.hasLackedMemory = true
        throw CommandError.noMemoryForReply(above: readBytesMax)
    }

    /// Returns the work of a command that follows from the sizes of its values.
    private func expectedWork(of command: Command, _ words: [ByteString]) throws -> Int {
        guard command.flags.contains(.linear), !command.flags.contains(.searches) else {
            return command.flags.contains(.allKeys) && command.name == "keys" ? 4 * keys.entries.count : 0
        }
        return try command.keys(in: words).reduce(0) { work, key in
            guard let value = try keys.stored(key)?.value else { return work }
            return work + (value.kind == .string ? value.count / 4 : 16 * value.count)
        }
    }

    // MARK: - For commands

    func announce(_ notice: Notice) {
        if response.notices == nil { response.notices = [] }
        response.notices?.append(notice)
    }

    /// The error that stops a script at a key of another shard.
    struct KeyElsewhere: Error { let key: ByteString }

    /// Throws for a key that the command has not declared, unless this shard has it.
    func checkLocal(_ key: ByteString) throws {
        guard !local.containsAll, !local.contains(key.keyPosition) else { return }
        throw isInScript ? KeyElsewhere(key: key) : CommandError.notLocal(key)
    }

    private func slots(from slot: Int) -> Range<Int> {
        (0..<KeyPosition.slotCount).contains(slot) ? local.slots(from: slot) : 0..<0
    }

    /// Throws in a transaction or a script, unless this shard has all keys.
    func checkHasAllKeys() throws(CommandError) {
        guard isNested, !local.containsAll else { return }
        throw .limit("A transaction or a script cannot use all keys of a store that has several shards.")
    }

    /// Returns the slots in which a command for all keys runs in this shard.
    func heldSlots() throws(CommandError) -> RangeSet<Int> {
        try checkHasAllKeys()
        return splitSlots ?? RangeSet(0..<KeyPosition.slotCount)
    }

    /// Returns the slots from which a command takes its samples in this shard, and tells the node where to continue.
    func sampledSlots() throws(CommandError) -> Range<Int> {
        try checkHasAllKeys()
        let slots = slots(from: request.slot ?? 0)
        response.nextSlot = slots.upperBound < KeyPosition.slotCount ? slots.upperBound : nil
        return slots
    }

    /// Returns a random number below a positive bound. The standard library may change its own algorithm with any release.
    func randomNumber(below bound: Int) -> Int { Int(random.next() % UInt64(bound)) }

    /// Returns random ranks below `size`: `count` different ranks, or `-count` ranks that may repeat.
    func randomRanks(_ count: Int, below size: Int) throws(CommandError) -> [Int] {
        guard count >= -Self.repeatedElementsMax else { throw .limit("value is out of range") }
        guard size > 0, count < size else { return Array(0..<size) }
        guard count >= 0 else { return (0 ..< -count).map { _ in randomNumber(below: size) } }
        // Floyd's algorithm.
        var chosen = Set<Int>()
        return (size - count..<size).map { last in
            let rank = randomNumber(below: last + 1)
            return chosen.insert(chosen.contains(rank) ? last : rank).memberAfterInsert
        }
    }

    /// Returns the first of some keys that has a container of a type; nil if none has.
    func firstPresent<Contents: Container>(_ names: some Sequence<ByteString>, _ type: Contents.Type) throws
        -> ByteString?
    {
        try names.first { key in
            guard let value = try keys.entry(key)?.value else { return false }
            guard Contents(value) != nil || request.hasBlocked == true else { throw CommandError.wrongType }
            return Contents(value) != nil
        }
    }

    /// Ends a command that has found nothing. It waits for its keys, except inside a transaction or a script.
    ///
    /// A query cannot mark the keys, so the node repeats the command as an update before it waits.
    func block(on names: some Sequence<ByteString>, for timeout: Int?, as words: [ByteString]? = nil) throws {
        guard !isNested else { return reply.nullArray() }
        if let timeout, timeout.addingReportingOverflow(keys.now).overflow {
            throw CommandError("timeout is out of range")
        }
        // The mark outlasts two late renewals.
        for key in names where !keys.isQuery { try keys.noteAwaited(key, for: 3 * Response.Stop.renewalMilliseconds) }
        // The reader of a group gets an error when its stream expires, and a sweep wakes no client.
        if !keys.isImporting {
            response.expiresIn = try names.compactMap { try keys.entry($0)?.due }.min().map { $0 - keys.now }
        }
        throw Response.Stop.blocked(arguments: words ?? arguments.all, timeout: timeout)
    }
}

extension Response.Stop {
    /// The milliseconds after which a blocked command must be repeated, so that its shard goes on announcing its keys.
    package static let renewalMilliseconds = 10_000
}
