import LockstepShards
import LockstepStore
import Logging
import NIOCore

// The commands that run in shards. A session has one request on its way at a time, so its commands take effect in their order, even
// in different shards.
extension Session {
    /// The number of times that a request is sent again with the receivers of just the channels that its scripts have used.
    private static let missesOfReceiversMax = 2
    /// The most bytes of a command that holds all slots. A snapshot that is taken meanwhile has the command once for each slot.
    private static let allSlotsCommandBytesMax = 1024

    func request(_ commands: [[ByteString]]) -> Request {
        let bytesMax = server.replyMemory.remoteBytesMax(fromEachOf: 1)
        var commands = commands
        DumpPayload.decode(in: &commands, bytesMax: bytesMax)
        var request = Request(commands, database: database, usesRESP3: reply.usesRESP3)
        request.limitReads(to: bytesMax)
        if let rights, commands.contains(where: { table.command(named: $0[0])?.runsScript == true }) {
            request.rights = rights
        }
        return request
    }

    func runInShards(_ command: Command, _ words: [ByteString]) async throws {
        if let kind = command.awaits { return try await runBlocking(command, words, awaiting: kind) }
        if command.flags.contains(.samples) { return try await sampleAllShards(words) }
        if command.holdsAllSlots { return try await runInAllSlots(command, words) }
        if command.name == "script", words[1].uppercased == "FLUSH" {
            for shard in try await (0..<server.dispatcher.runner.shardCount).dropFirst() {
                _ = try await perform(request([words]), by: .shard(shard), asUpdate: true)
            }
        }
        let route = server.dispatcher.route(for: command.positions(in: words))
        if command.name == "watch", case .keys = route { return try await watchEach(words.dropFirst()) }
        let response = try await perform(request([words]), by: route, flags: command.flags).response
        noteWatched(response.watched ?? [])
        reply.bytes += response.replies
    }

    /// Watches keys of several shards. Their versions need not be of one moment, because `EXEC` compares each of them.
    private func watchEach(_ keys: ArraySlice<ByteString>) async throws {
        var watched: [WatchedKey] = []
        for (shard, keys) in Dictionary(grouping: keys, by: { server.dispatcher.reader.owner(of: $0.keyPosition) }) {
            watched += try await perform(request([["watch"] + keys]), by: .shard(shard), asUpdate: false).watched ?? []
        }
        noteWatched(watched)
        reply.ok()
    }

    /// Performs a request whose commands have some flags, and returns the number of receivers on each channel on which they have published.
    func perform(_ request: Request, by route: Dispatcher.Route, flags: Command.Flags, after attempt: Attempt? = nil)
        async throws -> (
            response: Response, receivers: [Topic: Int]
        )
    {
        var request = request
        let receipt = flags.contains(.publishes) ? server.broadcaster.newReceipt() : nil
        defer { receipt.map(server.broadcaster.discard) }
        request.publisher = receipt?.publisher
        if flags.includeScripts {
            request.receivers = .ofChannels([:])
            if let channels = server.scriptChannels.guess(for: scriptCalls(in: request)) {
                request.receivers = try await receivers(of: channels, for: Caller(connection: connection))
            }
        }
        let response = try await perform(request, by: route, asUpdate: flags.contains(.write), after: attempt)
        return (response, response.hasPublished == true ? await receipt?.wait() ?? [:] : [:])
    }

    /// Sends a request until at least one of its commands has run or blocks, and passes on the notices of the response.
    /// A pipeline whose keys have moved comes back without a command that has run.
    func perform(_ request: Request, by route: Dispatcher.Route, asUpdate: Bool, after attempt: Attempt? = nil)
        async throws -> Response
    {
        var request = request
        var route = route
        var asUpdate = asUpdate
        var earlier = attempt?.result
        var missCount = 0
        let caller = attempt?.caller ?? Caller(connection: connection)
        if !subscriber.holdsMessages { connection.flush() }
        while attempt == nil, server.isPaused, asUpdate || server.pause?.holdsReads == true {
            try await Task.sleep(for: .milliseconds(10))
            if caller.hasGivenUp || connection.isStopping { throw CancellationError() }
        }
        while true {
            let response = try await withinMemory(request, by: route, asUpdate: asUpdate, since: caller.start) {
                request in
                try await send(request, by: route, asUpdate: asUpdate, for: caller, after: earlier.take())
            }
            guard response.count == 0 else { return response }
            switch response.stop {
            case .blocked: return response
            case .needsUpdate: asUpdate = true
            case .needsScripts(let hashes):
                request.scripts = try await scripts(hashes)
                asUpdate = true
            case .needsReceivers(let channels):
                server.scriptChannels.note(channels, of: scriptCalls(in: request))
                missCount += 1
                // A script may choose other channels in each attempt, so the last attempt gets all subscriptions.
                let isLastAttempt = missCount > Self.missesOfReceiversMax
                let wanted = Set(channels).union(request.receivers?.listedChannels ?? [])
                request.receivers = try await receivers(of: isLastAttempt ? nil : wanted, for: caller)
            case .elsewhere:
                server.dispatcher.refreshLayout()
                if request.watched == nil, Array(request.commands.prefix(2)).count > 1 { return response }
                if case .keys = route { request.conflicts = (request.conflicts ?? 0) + 1 }
                route = .keys(request.commandForAllSlots == nil ? positions(of: request) : KeyPosition.ofAllSlots)
            // A query that names its keys waits for their pending writes, and holds up no other client.
            case nil: if !asUpdate { route = .keys(positions(of: request)) }
            }
            if caller.hasGivenUp { throw CancellationError() }
        }
    }

    /// Sends a request with the size of the replies for which this node has memory.
    private func withinMemory(
        _ request: Request, by route: Dispatcher.Route, asUpdate: Bool, since start: NIODeadline,
        send: @RedisLoop (Request) async throws -> Response
    ) async throws -> Response {
        let memory = server.replyMemory
        guard memory.isLimited else { return try await send(request) }
        var request = request
        let shards = server.dispatcher.shards(on: route)
        let takesTurns = !asUpdate && shards.count == 1
        request.limitReads(to: takesTurns ? memory.concurrentBytesMax : memory.remoteBytesMax(fromEachOf: shards.count))
        let deadline = start + ReplyMemory.waitMax
        if case .keys = route, !takesTurns {
            return try await borrowingWithinMemory(request, among: shards.count, until: deadline, send: send)
        }
        var response = try await send(request)
        guard takesTurns, response.hasLackedMemory == true else { return response }
        // A query can be repeated, so a long reply waits until it has the memory to itself.
        let isLocal = shards.allSatisfy(server.dispatcher.hasReplica)
        var mayWait = true
        while mayWait, response.hasLackedMemory == true,
            await memory.beginLargeQuery(for: connection, above: request.readBytesMax ?? 0, until: deadline)
        {
            defer { memory.endLargeQuery() }
            mayWait = isLocal && memory.isWorthWaiting
            request.limitReads(to: isLocal ? memory.localBytesMax : memory.remoteBytesMax(fromEachOf: shards.count))
            response = try await send(request)
            // The buffer still has the pages of the reply that was cut off, which each waiting client would keep.
            if response.hasLackedMemory == true { response.replies = response.replies.map(\.self) }
        }
        return response
    }

    /// Sends a request that may copy values between shards. Requests with large values take turns.
    private func borrowingWithinMemory(
        _ request: Request, among shards: Int, until deadline: NIODeadline,
        send: @RedisLoop (Request) async throws -> Response
    ) async throws -> Response {
        let memory = server.replyMemory
        var request = request
        request.loanBytesMax = memory.loanBytesMax(among: shards, hasTurn: false)
        do {
            return try await send(request)
        } catch let error as LockstepError where error.code == .messageTooLarge {
            // The request has not run.
            guard await memory.beginLargeQuery(for: connection, above: 0, until: deadline) else { throw error }
            defer { memory.endLargeQuery() }
            request.loanBytesMax = memory.loanBytesMax(among: shards, hasTurn: true)
            return try await send(request)
        }
    }

    private func send(
        _ request: Request, by route: Dispatcher.Route, asUpdate: Bool, for caller: Caller,
        after earlier: Result<Response, any Error>?
    ) async throws
        -> Response
    {
        let response: Response
        do {
            response = try await server.dispatcher.send(
                request, by: route, asUpdate: asUpdate, for: caller, after: earlier)
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            server.broadcaster.postInBackground([.wakeAll])
            throw error
        }
        server.statistics.note(response)
        if let denial = response.denial { log(denial, context: "lua") }
        // The commands have run, so no failure from here on may take their replies.
        if let notices = response.notices, !notices.isEmpty {
            do {
                try await server.broadcaster.post(notices.map(Broadcasts.Post.notice))
            } catch {
                // A blocked client repeats its command by itself. A message is here only if the shard's outbox was full.
                if notices.contains(where: \.isMessage) {
                    server.node.logger.warning(
                        "the messages of a transaction or a script may not have reached their subscribers",
                        metadata: ["reason": "\(error)"])
                }
            }
        }
        if let sources = response.scripts {
            var registration = Request([])
            registration.scripts = sources
            // If shard 0 misses the scripts, `EVALSHA` gets `NOSCRIPT`, and the client sends the source again.
            _ = try? await server.dispatcher.send(
                registration, by: .shard(0), asUpdate: true, for: Caller(connection: nil))
        }
        return response
    }

    func positions(of request: Request) -> [KeyPosition] {
        if let slot = request.slot { return [KeyPosition(firstIn: slot)] }
        // A malformed command gets its error when it runs.
        return request.commands.flatMap { (try? table.command(of: $0))?.positions(in: $0) ?? [] }
            + (request.watched ?? []).map(\.key.keyPosition)
    }

    private func scriptCalls(in request: Request) -> [[ByteString]] {
        // A malformed command gets its error when it runs.
        request.commands.filter { (try? table.command(of: $0))?.runsScript == true }
    }

    /// Returns the receivers of at least some channels, or of all channels for nil.
    private func receivers(of channels: Set<Receivers.Channel>?, for caller: Caller) async throws -> Receivers {
        let group = server.broadcaster.group
        return try await caller.hold(isRepeatable: true) { try await group.receivers(of: channels) }
    }

    /// Returns the sources of those scripts that shard 0 has.
    private func scripts(_ hashes: [ByteString]) async throws -> [ByteString] {
        var sources: [ByteString] = []
        for hash in Set(hashes) {
            let reply = try await perform(Request([["script", "show", hash]]), by: .shard(0), asUpdate: true).replies
            if reply.first == UInt8(ascii: "$") {
                sources.append(ByteString(reply).afterFirstLine.withoutLineEnd)
            }
        }
        return sources
    }

    // MARK: - Commands for all keys

    /// Runs a command that sees all keys at one moment.
    private func runInAllSlots(_ command: Command, _ words: [ByteString]) async throws {
        if server.dispatcher.hasSeveralShards, words.byteCount > Self.allSlotsCommandBytesMax {
            throw CommandError(
                "With several shards, a command for all keys may have at most \(Self.allSlotsCommandBytesMax) bytes. Use SCAN."
            )
        }
        let route = server.dispatcher.route(for: KeyPosition.ofAllSlots)
        reply.bytes += try await perform(request([words]), by: route, asUpdate: command.flags.contains(.write)).replies
    }

    /// Runs `RANDOMKEY` in one shard after the other, and writes one of the keys.
    private func sampleAllShards(_ words: [ByteString]) async throws {
        var replies: [ByteString] = []
        var request = request([words])
        request.slot = 0
        while request.slot != nil {
            let route = server.dispatcher.route(for: positions(of: request))
            let response = try await perform(request, by: route, asUpdate: false)
            replies.append(ByteString(response.replies))
            request.slot = response.nextSlot
        }
        let keys = replies.filter { !$0.afterFirstLine.isEmpty }
        reply.append(replies.first(where: \.isError) ?? keys.randomElement() ?? replies[0])
    }

    // MARK: - Blocking

    private func runBlocking(_ command: Command, _ words: [ByteString], awaiting kind: ValueKind) async throws {
        let waiter = server.waiters.add(
            for: Set(command.awaitedKeys(in: words).map { Key($0, in: database) }),
            .init(kind: kind, group: command.consumerGroup(in: words)))
        self.waiter = waiter
        defer { server.waiters.remove(self.waiter.take() ?? waiter) }
        let writes = command.flags.contains(.write)
        let start = NIODeadline.now()
        var request = request([words])
        var asUpdate = writes
        while true {
            try checkRights(to: command, words)
            waiter.isWoken = false
            waiter.signal.isPending = false
            let route = server.dispatcher.route(for: command.positions(in: words))
            let response = try await perform(request, by: route, asUpdate: asUpdate)
            guard case .blocked(let arguments, let timeout) = response.stop else {
                return reply.bytes += response.replies
            }
            request.commands = CommandList([arguments])
            request.hasBlocked = true
            let end = timeout.map { start + TimeAmount(clampingMilliseconds: $0) } ?? .distantFuture
            if asUpdate {
                waiter.isBlocked = true
                await wait(
                    for: waiter,
                    until: min(end, response.expiresIn.map { .now() + TimeAmount(clampingMilliseconds: $0) } ?? end))
                if connection.hasEnded { throw CancellationError() }
                if waiter.interruption == .error {
                    throw CommandError(code: "UNBLOCKED", "client unblocked via CLIENT UNBLOCK")
                }
            }
            // `XREAD` begins and ends with a query, so that a client that polls with `$` misses as few entries as possible.
            let isLate = NIODeadline.now() >= end
            let hasTimedOut = isLate && (writes || !asUpdate)
            if waiter.interruption != nil || hasTimedOut { return reply.nullArray() }
            asUpdate = !isLate
        }
    }

    private func wait(for waiter: Waiters.Waiter, until time: NIODeadline) async {
        let interval = TimeAmount.milliseconds(Int64(Response.Stop.renewalMilliseconds))
        while !waiter.isWoken, waiter.interruption == nil, !connection.hasEnded, .now() < time {
            let renewal = NIODeadline.now() + interval
            let alarm = RedisLoop.schedule(at: min(time, renewal)) { waiter.signal.send() }
            connection.onEnd = { waiter.signal.send() }
            await waiter.signal.wait()
            connection.onEnd = nil
            alarm.cancel()
            if .now() >= renewal { server.waiters.renew(waiter, every: interval) }
        }
    }
}
