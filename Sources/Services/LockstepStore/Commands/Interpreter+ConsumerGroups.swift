import LockstepShards

extension Command {
    static let consumerGroups = [
        Command(
            "xgroup", -2, .write, keys: .second,
            subcommands: ["CREATE": -5, "SETID": -5, "DESTROY": 4, "CREATECONSUMER": 5, "DELCONSUMER": 5]
        ) { try $0.manageGroup() },
        Command("xreadgroup", -7, .write, keys: .found(StreamRead.keys), awaits: .stream) { try $0.readAsGroup() },
        Command("xack", -4, .write) { try $0.acknowledge() },
        Command("xpending", -3) { try $0.listPending() },
        Command("xclaim", -6, .write) { try $0.claim() },
        Command("xautoclaim", -6, .write) { try $0.claimIdle() },
        Command("xinfo", -2, keys: .second, subcommands: ["STREAM": -3, "GROUPS": 3, "CONSUMERS": 4]) {
            try $0.describeStream()
        },
    ]
}

extension CommandError {
    fileprivate static func noGroup(_ group: ByteString, orKey key: ByteString, suffix: String = "") -> CommandError {
        CommandError(code: "NOGROUP", "No such key '\(key.excerpt)' or consumer group '\(group.excerpt)'\(suffix)")
    }

    fileprivate static func noGroup(_ group: ByteString, of key: ByteString) -> CommandError {
        CommandError(code: "NOGROUP", "No such consumer group '\(group.excerpt)' for key name '\(key.excerpt)'")
    }
}

extension Interpreter {
    /// Changes a group in place. `body` also gets the stream, which lacks that group meanwhile.
    @discardableResult
    private func changeGroup<Result>(
        _ name: ByteString, of key: ByteString, or missing: @autoclosure () -> CommandError,
        _ body: (inout ConsumerGroup, Stream) throws -> Result
    ) throws -> Result {
        try keys.change(key, Stream.self) { stream in
            guard var group = stream.groups.removeValue(forKey: name) else { throw missing() }
            let consumerCount = group.consumers.count
            defer {
                stream.groups[name] = group
                if group.consumers.count != consumerCount {
                    keys.notify(
                        (group.consumers.count > consumerCount ? "xgroup-createconsumer" : "xgroup-delconsumer", "t"),
                        of: Key(key, in: keys.database))
                }
            }
            return try body(&group, stream)
        }
    }

    private var badSubcommand: CommandError {
        CommandError(
            "unknown subcommand or wrong number of arguments for '\(arguments.all[1].excerpt)'. Try \(arguments.commandName.uppercased()) HELP."
        )
    }

    fileprivate func manageGroup() throws {
        let action = try arguments.next().uppercased
        if isAtMemoryLimit, !isNested, action.starts(with: "CREATE".utf8) { throw request.growthError }
        let key = try arguments.next()
        let name = try arguments.next()
        let operand = arguments.isEmpty ? "" : try arguments.next()
        var createsStream = false
        var readCount: Int?
        while let option = arguments.option() {
            if option == "MKSTREAM", action == "CREATE" {
                createsStream = true
            } else if option == "ENTRIESREAD", !arguments.isEmpty {
                let count = try arguments.integer()
                guard count >= -1 else { throw CommandError("value for ENTRIESREAD must be positive or -1") }
                readCount = count < 0 ? nil : min(count, Self.statedCountMax)
            } else {
                throw badSubcommand
            }
        }
        guard try keys.container(key, Stream.self) != nil || createsStream else {
            throw CommandError(
                "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."
            )
        }
        switch action {
        case "CREATE":
            try keys.change(key, Stream.self) { stream in
                let last = operand == "$" ? stream.lastID : try StreamID(operand)
                guard stream.groups[name] == nil else {
                    throw CommandError(code: "BUSYGROUP", "Consumer Group name already exists")
                }
                stream.groups[name] = ConsumerGroup(lastID: last, readCount: readCount)
            }
            reply.ok()
        case "DESTROY": reply.flag(try keys.change(key, Stream.self) { $0.groups.removeValue(forKey: name) != nil })
        default:
            try changeGroup(name, of: key, or: .noGroup(name, of: key)) { group, stream in
                try change(&group, of: stream, by: action, operand, readCount: readCount)
            }
            if action == "SETID" { keys.ensureEvent(of: key) }
        }
    }

    private func change(
        _ group: inout ConsumerGroup, of stream: Stream, by action: ByteString, _ operand: ByteString, readCount: Int?
    ) throws {
        switch action {
        case "SETID":
            group.lastID =
                operand == "$" ? stream.lastID : operand == "-" ? .min : operand == "+" ? .max : try StreamID(operand)
            group.readCount = readCount
            reply.ok()
        case "CREATECONSUMER":
            reply.flag(group.consumers[operand] == nil)
            if group.consumers[operand] == nil { group.note(operand, at: keys.now) }
        default:
            let pending = group.consumers.removeValue(forKey: operand)?.pending ?? [:]
            for id in pending.keys { group.acknowledge(id) }
            reply.integer(pending.count)
        }
    }

    // MARK: - Reading and acknowledging

    fileprivate func readAsGroup() throws {
        let read = try StreamRead(arguments.all)
        guard let (name, consumer) = read.reader else { throw CommandError.syntax }
        let missing = { CommandError.noGroup(name, orKey: $0, suffix: " in XREADGROUP with GROUP option") }
        var pageBytes = 0
        let starts = try zip(read.keys, read.ids).map { key, text -> StreamID? in
            guard let stream = try keys.container(key, Stream.self), let group = stream.groups[name] else {
                throw missing(key)
            }
            guard text != "$", text != "+" else {
                throw CommandError(
                    "The \(text) ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The \(text) ID would just return an empty result set."
                )
            }
            let start = text == ">" ? nil : try StreamID(text)
            pageBytes += stream.pageBytes(for: consumer, of: group, after: start, count: read.count)
            return start
        }
        try checkRoom(forPageBytes: pageBytes)
        var found: [(key: ByteString, entries: [StreamEntry])] = []
        for (key, start) in zip(read.keys, starts) {
            let entries = try changeGroup(name, of: key, or: missing(key)) { group, stream in
                group.note(consumer, at: keys.now)
                return start.map { redeliver(after: $0, of: stream, to: consumer, in: &group, count: read.count) }
                    ?? deliver(from: stream, to: consumer, in: &group, read)
            }
            if start != nil || !entries.isEmpty { found.append((key, entries)) }
        }
        guard found.isEmpty else { return reply(streams: found) }
        if read.blocks { try block(on: read.keys, for: read.timeout) } else { reply.nullArray() }
    }

    private func deliver(
        from stream: Stream, to consumer: ByteString, in group: inout ConsumerGroup, _ read: StreamRead
    )
        -> [StreamEntry]
    {
        let unread = stream.entries[stream.entries.index(above: group.lastID)...]
        return unread.prefix(min(read.count, unread.count)).map { id, fields in
            let isCounted = group.lastID >= stream.firstID && !stream.hasGaps(from: group.lastID)
            group.readCount = (isCounted ? group.readCount.map { $0 + 1 } : nil) ?? stream.addedCount(through: id)
            group.lastID = id
            if !read.skipsAcknowledgment {
                group.assign(id, .init(consumer: consumer, time: keys.now, deliveries: 1), at: keys.now)
            }
            return (id, fields)
        }
    }

    private func redeliver(
        after start: StreamID, of stream: Stream, to consumer: ByteString, in group: inout ConsumerGroup, count: Int
    )
        -> [StreamEntry]
    {
        let own = group.consumers[consumer]?.pending ?? [:]
        let later = own[own.index(above: start)...]
        return later.prefix(min(count, later.count)).map { id, _ in
            if stream.entries[id] != nil, let former = group.pending[id] {
                group.pending[id] = .init(consumer: consumer, time: keys.now, deliveries: former.deliveries + 1)
            }
            return (id, stream.entries[id])
        }
    }

    fileprivate func acknowledge() throws {
        let key = try arguments.next()
        let name = try arguments.next()
        guard try keys.container(key, Stream.self)?.groups[name] != nil else { return reply.integer(0) }
        let ids = try arguments.rest().map { try StreamID($0) }
        reply.integer(try changeGroup(name, of: key, or: .syntax) { group, _ in ids.count { group.acknowledge($0) } })
    }

    fileprivate func listPending() throws {
        let key = try arguments.next()
        let name = try arguments.next()
        guard arguments.isEmpty || (3...6).contains(arguments.count) else { throw CommandError.syntax }
        let group = {
            try self.keys.container(key, Stream.self)?.groups[name] ?? CommandError.noGroup(name, orKey: key).thrown()
        }
        guard !arguments.isEmpty else { return summarizePending(of: try group()) }
        let idle = arguments.accept("IDLE") ? try arguments.integer() : 0
        let first = try arguments.next()
        let last = try arguments.next()
        let count = max(0, try arguments.integer())
        let start = try StreamID(bound: first, isEnd: false)
        let end = try StreamID(bound: last, isEnd: true)
        let consumer = arguments.isEmpty ? nil : try arguments.next()
        var chosen: [(key: StreamID, value: ConsumerGroup.Pending)] = []
        let all = try group().pending
        func choose(among entries: Slice<ReplicatedSortedMap<StreamID, some Any>>) {
            for (id, _) in entries {
                guard chosen.count < count else { break }
                if let pending = all[id], idleTime(pending) >= idle { chosen.append((id, pending)) }
            }
        }
        if let consumer {
            choose(among: (try group().consumers[consumer]?.pending ?? [:]).range(start, through: end))
        } else {
            choose(among: all.range(start, through: end))
        }
        reply.array(chosen.count)
        for (id, pending) in chosen {
            reply.array(4)
            reply.field(id.text, pending.consumer)
            reply.integer(idleTime(pending))
            reply.integer(pending.deliveries)
        }
    }

    private func idleTime(_ pending: ConsumerGroup.Pending) -> Int { max(0, keys.now - pending.time) }

    private func summarizePending(of group: ConsumerGroup) {
        reply.array(4)
        reply.integer(group.pending.count)
        reply.string(group.pending.first?.key.text)
        reply.string(group.pending.last?.key.text)
        let busy = Array(group.consumers).filter { !$0.value.pending.isEmpty }
        if busy.isEmpty { reply.nullArray() } else { reply.array(busy.count) }
        for (name, consumer) in busy { reply.strings([name, ByteString(consumer.pending.count)]) }
    }

    // MARK: - Claiming

    private func reply(claimed ids: [StreamID], of stream: Stream, justIDs: Bool) {
        guard !justIDs else { return reply.strings(ids.map(\.text)) }
        reply.array(ids.count)
        for id in ids { reply(entry: (id, stream.entries[id])) }
    }

    fileprivate func claim() throws {
        let key = try arguments.next()
        let name = try arguments.next()
        let consumer = try arguments.next()
        try changeGroup(name, of: key, or: .noGroup(name, orKey: key)) { group, stream in
            func number(_ name: String) throws -> Int {
                try arguments.integer(or: CommandError("Invalid \(name) argument for XCLAIM"))
            }
            let leastIdle = try number("min-idle-time")
            var ids = [StreamID]()
            var time = keys.now
            var deliveries = -1
            var lastID = StreamID.min
            var forces = false
            var justIDs = false
            // The first word that is no identifier begins the options, and an unknown option is refused.
            while !arguments.isEmpty, let id = try? StreamID(arguments.all[arguments.index]) {
                ids.append(id)
                _ = try arguments.next()
            }
            while let option = arguments.option() {
                switch option {
                case "FORCE": forces = true
                case "JUSTID": justIDs = true
                case "IDLE" where !arguments.isEmpty: time = try keys.now &- number("IDLE option")
                case "TIME" where !arguments.isEmpty: time = try number("TIME option")
                case "RETRYCOUNT" where !arguments.isEmpty:
                    deliveries = min(try number("RETRYCOUNT option"), Self.statedCountMax)
                case "LASTID" where !arguments.isEmpty: lastID = try StreamID(arguments.next())
                default:
                    throw CommandError("Unrecognized XCLAIM option '\(arguments.all[arguments.index - 1].excerpt)'")
                }
            }
            if !(0...keys.now).contains(time) { time = keys.now }
            group.lastID = max(group.lastID, lastID)
            group.note(consumer, at: keys.now)
            let claimed = ids.filter { id in
                guard stream.entries[id] != nil else {
                    group.acknowledge(id)
                    return false
                }
                let former = group.pending[id]
                let isClaimable = if let former { idleTime(former) >= leastIdle } else { forces }
                guard isClaimable else { return false }
                let count = deliveries >= 0 ? deliveries : (former?.deliveries ?? 1) + (justIDs ? 0 : 1)
                group.assign(id, .init(consumer: consumer, time: time, deliveries: count), at: keys.now)
                return true
            }
            reply(claimed: claimed, of: stream, justIDs: justIDs)
        }
    }

    fileprivate func claimIdle() throws {
        let key = try arguments.next()
        let name = try arguments.next()
        let consumer = try arguments.next()
        let leastIdle = try arguments.integer(or: CommandError("Invalid min-idle-time argument for XAUTOCLAIM"))
        let start = try StreamID(bound: arguments.next(), isEnd: false)
        var count = 100
        var justIDs = false
        while !arguments.isEmpty {
            if try arguments.choice("JUSTID", "COUNT") {
                justIDs = true
            } else {
                count = try arguments.next().integer ?? 0
            }
            guard (1...Int.max / 16).contains(count) else { throw CommandError("COUNT must be > 0") }
        }
        try changeGroup(name, of: key, or: .noGroup(name, orKey: key)) { group, stream in
            group.note(consumer, at: keys.now)
            var claimed = [StreamID]()
            var deleted = [StreamID]()
            var candidates = group.pending[start...]
            // As in Redis, one call looks at ten times as many entries as it may claim.
            for _ in 0..<10 * count {
                guard claimed.count + deleted.count < count, let (id, former) = candidates.popFirst() else { break }
                if stream.entries[id] == nil {
                    group.acknowledge(id)
                    deleted.append(id)
                } else if idleTime(former) >= leastIdle {
                    let deliveries = former.deliveries + (justIDs ? 0 : 1)
                    group.assign(id, .init(consumer: consumer, time: keys.now, deliveries: deliveries), at: keys.now)
                    claimed.append(id)
                }
            }
            reply.array(3)
            reply.string((candidates.first?.key ?? .min).text)
            reply(claimed: claimed, of: stream, justIDs: justIDs)
            reply.strings(deleted.map(\.text))
        }
    }

    // MARK: - XINFO

    fileprivate func describeStream() throws {
        let subject = try arguments.next().uppercased
        let key = try arguments.next()
        guard let stream = try keys.container(key, Stream.self) else { throw CommandError.noSuchKey }
        switch subject {
        case "GROUPS":
            reply.array(stream.groups.count)
            for (name, group) in stream.groups {
                reply.map(6)
                reply.field("name", name)
                reply.field("consumers", number: group.consumers.count)
                reply.field("pending", number: group.pending.count)
                describeProgress(of: group, in: stream)
            }
        case "CONSUMERS":
            let name = try arguments.next()
            guard let consumers = stream.groups[name]?.consumers else { throw CommandError.noGroup(name, of: key) }
            reply.array(consumers.count)
            for (name, consumer) in consumers {
                reply.map(4)
                reply.field("name", name)
                reply.field("pending", number: consumer.pending.count)
                reply.field("idle", number: max(0, keys.now - consumer.seenTime))
                reply.field("inactive", number: consumer.activeTime.map { max(0, keys.now - $0) } ?? -1)
            }
        default:
            let isFull = arguments.accept("FULL")
            let count = isFull && arguments.count == 2 && arguments.accept("COUNT") ? try arguments.integer() : 10
            guard arguments.isEmpty else { throw badSubcommand }
            // As in Redis, `COUNT 0` lists everything, and a negative count stands for the default. No stream is as long as
            // `everything`, which is far from overflowing.
            let everything = 1 << 40
            let listed =
                switch count {
                case 0: everything
                case ..<0: 10
                default: min(count, everything)
                }
            describe(stream, listing: isFull ? listed : nil)
        }
    }

    private func describeProgress(of group: ConsumerGroup, in stream: Stream) {
        reply.field("last-delivered-id", group.lastID.text)
        reply.field("entries-read", number: group.readCount)
        reply.field("lag", number: stream.lag(of: group))
    }

    /// - Parameter count: The most elements of each list in the full form; nil for the short form.
    private func describe(_ stream: Stream, listing count: Int?) {
        reply.map(count == nil ? 10 : 9)
        reply.field("length", number: stream.entries.count)
        // The store has no radix tree, but clients expect the fields. Valkey has a key for each 100 entries.
        reply.field("radix-tree-keys", number: (stream.entries.count + 99) / 100)
        reply.field("radix-tree-nodes", number: (stream.entries.count + 99) / 100 + 1)
        reply.field("last-generated-id", stream.lastID.text)
        reply.field("max-deleted-entry-id", stream.greatestDeletedID.text)
        reply.field("entries-added", number: stream.addedCount)
        reply.field("recorded-first-entry-id", stream.firstID.text)
        guard let count else {
            reply.field("groups", number: stream.groups.count)
            reply.string("first-entry")
            reply(entry: stream.entries.first.map { ($0, $1) })
            reply.string("last-entry")
            return reply(entry: stream.entries.last.map { ($0, $1) })
        }
        reply.string("entries")
        reply(entries: stream.entries.prefix(count))
        reply.string("groups")
        reply.array(stream.groups.count)
        for (name, group) in stream.groups {
            reply.map(7)
            reply.field("name", name)
            describeProgress(of: group, in: stream)
            describePending(group.pending.keys, of: group, count: count, withConsumers: true)
            reply.string("consumers")
            reply.array(group.consumers.count)
            for (name, consumer) in group.consumers {
                reply.map(5)
                reply.field("name", name)
                reply.field("seen-time", number: consumer.seenTime)
                reply.field("active-time", number: consumer.activeTime ?? -1)
                describePending(consumer.pending.keys, of: group, count: count, withConsumers: false)
            }
        }
    }

    private func describePending(
        _ ids: some Collection<StreamID>, of group: ConsumerGroup, count: Int, withConsumers: Bool
    ) {
        reply.field("pel-count", number: ids.count)
        reply.string("pending")
        reply.array(min(count, ids.count))
        for id in ids.prefix(count) {
            let pending = group.pending[id]
            reply.array(withConsumers ? 4 : 3)
            reply.string(id.text)
            if withConsumers { reply.string(pending?.consumer) }
            reply.integer(pending?.time)
            reply.integer(pending?.deliveries)
        }
    }
}

extension Stream {
    /// Returns the bytes that a consumer's read would take from pages: of its pending entries after an ID, or else of the unread entries.
    fileprivate func pageBytes(for consumer: ByteString, of group: ConsumerGroup, after start: StreamID?, count: Int)
        -> Int
    {
        guard entries.hasPages else { return 0 }
        guard let start else {
            return entries.pageBytes(in: entries.indices[entries.index(above: group.lastID)...].prefix(count))
        }
        let own = group.consumers[consumer]?.pending ?? [:]
        let later = own[own.index(above: start)...]
        return later.prefix(min(count, later.count)).reduce(0) {
            $0 + (entries[$1.key] ?? []).reduce(0) { $0 + $1.count }
        }
    }
}
