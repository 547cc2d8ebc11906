import LockstepShards

/// The right to fill a namespace. While an import has it, the shards refuse all other writers, and nothing expires.
///
/// The right outlives its process, so that a later import can take it over. Each call can be repeated, and is repeated through an outage.
package struct Import: Sendable {
    /// The name of the position of the replication stream.
    private static let positionKey: ByteString = "import"
    private static let outageMax = Duration.seconds(120)
    private static let retryPause = Duration.milliseconds(100)

    private let namespace: Namespace
    private let token = UInt64.random(in: 0 ... .max)

    /// Takes the right, also from another import.
    ///
    /// - Parameter replacing: True if the namespace may have keys that no unfinished import has brought.
    package init(into namespace: Namespace, replacing: Bool) async throws {
        self.namespace = namespace
        let isResumed = try await namespace.serverSettings().importer != nil
        let mustBeEmpty = !replacing && !isResumed
        let notEmpty = DumpError(
            "The store has keys or functions already, and nothing was changed. Add --replace to delete them.")
        if mustBeEmpty, try await hasData() { throw notEmpty }
        try await outlastingOutages {
            _ = try await namespace.changeServerSettings { settings in
                // The other import may have finished meanwhile, and clients may have written.
                guard replacing || !isResumed || settings.importer != nil else { throw notEmpty }
                settings.importer = token
            }
        }
        if mustBeEmpty, try await hasData() {
            try await finish()
            throw notEmpty
        }
        if replacing || !isResumed { try await forgetPosition() }
    }

    /// Lets clients write again, and keys expire.
    package func finish() async throws {
        try await forgetPosition()
        try await outlastingOutages {
            _ = try await namespace.changeServerSettings { settings in
                guard settings.importer == token else { return }
                settings.importer = nil
                settings.isLoading = nil
            }
        }
    }

    package func change(_ body: (inout ServerSettings) throws -> Void) async throws {
        try await outlastingOutages {
            _ = try await namespace.changeServerSettings { settings in
                guard settings.importer == token else { throw StoreError.importRunning }
                try body(&settings)
            }
        }
    }

    private func outlastingOutages<Result>(_ call: () async throws -> Result) async throws -> Result {
        let deadline = ContinuousClock.now + Self.outageMax
        while true {
            do {
                return try await namespace.withSettings(call)
            } catch let error as LockstepError where error.isUnavailable && .now < deadline {
                try await Task.sleep(for: Self.retryPause)
            } catch let error as LockstepError where error.code == .overloaded && !error.isDiskNearlyFull {
                throw DumpError(
                    "The keys do not fit into the memory of the nodes. Raise LOCKSTEP_MEMORY_LIMIT_BYTES, or start the nodes with --on-disk."
                )
            }
        }
    }

    // MARK: - Keys

    /// Sends some keys to their shards, and returns when they are durable.
    package func load(_ records: [KeyRecord]) async throws {
        var parts: [KeyRecord] = []
        var size = 0
        for record in records {
            var next: Int? = 0
            while let offset = next {
                let part = record.part(from: offset)
                parts.append(part.record)
                size += part.bytes
                next = part.next
                guard size >= 8 * KeyRecord.partBytes else { continue }
                try await send(exchange(&parts, with: []))
                size = 0
            }
        }
        try await send(parts)
    }

    private func send(_ parts: [KeyRecord]) async throws {
        let layout = try await outlastingOutages { try await namespace.shards.shards.layout }
        let groups =
            layout.count == 1
            ? [0: parts]
            : Dictionary(grouping: parts) { part in
                let slot = part.name.keyPosition.slot
                return layout.first { $0.slots.contains(slot) }?.shard ?? 0
            }
        for var rest in groups.values {
            while let first = rest.first {
                rest = try await outlastingOutages {
                    try await namespace.shards.load(rest, at: first.name.keyPosition, by: token)
                }
            }
        }
    }

    // MARK: - Commands

    /// The text that ``apply(_:in:from:to:)`` has stored last; empty if there is none.
    package func position() async throws -> ByteString {
        try await run([["lockstep.position", Self.positionKey]]).afterFirstLine.withoutLineEnd
    }

    package func forgetPosition() async throws { try await apply([], in: 0, from: position(), to: "") }

    /// Runs commands and changes the position in one transaction, so that the commands run once. Any error undoes the transaction.
    package func apply(_ commands: [[ByteString]], in database: Int, from former: ByteString, to next: ByteString)
        async throws
    {
        do {
            try await run([["lockstep.advance", Self.positionKey, former, next]] + commands, in: database)
        } catch let error as CommandError {
            // An earlier attempt may have run.
            guard former != next, try await position() == next else { throw error }
        }
    }

    @discardableResult
    private func run(_ commands: [[ByteString]], in database: Int = 0) async throws -> ByteString {
        var table = Interpreter.table
        var commands = commands
        DumpPayload.decode(in: &commands, bytesMax: nil)
        var request = Request(commands, database: database)
        request.watched = []
        return ByteString(
            try await perform(request, with: commands.flatMap { try table.command(of: $0).positions(in: $0) }).replies)
    }

    /// Runs a command such as `FLUSHALL`, and returns its reply.
    @discardableResult
    package func runOnAllKeys(_ words: [ByteString], in database: Int = 0) async throws -> ByteString {
        ByteString(try await perform(Request([words], database: database), with: KeyPosition.ofAllSlots).replies)
    }

    /// Returns the first of some commands that can share a transaction of several shards in which no value is copied. Each command
    /// comes back as the commands that run in its place.
    ///
    /// - Parameter commands: The next commands of the primary. An empty command stands for a step that runs nothing.
    package func joinable(_ commands: [[ByteString]], in database: Int) async throws -> [[[ByteString]]] {
        var moves = ListMoves(commands)
        for (source, count) in moves.sources {
            var request = Request(ListMoves.queries(of: source, count: count), database: database)
            request.importer = token
            request.limitReads(to: ListMoves.bytesMax)
            let response = try await outlastingOutages {
                try await CommandRunner(namespace).read(request, with: [source.keyPosition])[0]
            }
            moves.learn(source, from: response.replies)
        }
        return moves.rewrite()
    }

    package func keyCount() async throws -> Int {
        var count = 0
        for database in 0..<Key.databaseCount { count += try await runOnAllKeys(["dbsize"], in: database).number }
        return count
    }

    private func hasData() async throws -> Bool {
        if try await keyCount() > 0 { return true }
        return try await !namespace.serverSettings().libraries.isEmpty
    }

    private func perform(_ request: Request, with keys: [KeyPosition]) async throws -> Response {
        var request = request
        request.importer = token
        let response = try await outlastingOutages {
            let response: Response
            do {
                response = try await CommandRunner(namespace).run(request, with: keys, after: nil)[0]
            } catch let error as LockstepError where error.code == .overloaded {
                response = try await CommandRunner(namespace).run(request, with: keys, after: error)[0]
            }
            guard response.count == 0 else { return response }
            request.conflicts = (request.conflicts ?? 0) + 1
            throw LockstepError(
                .notExecuted, "The keys of an import keep moving between shards. Import again after the resize.")
        }
        let reply = ByteString(response.replies)
        guard !reply.isError else { throw CommandError(text: String(reply.withoutLineEnd.description.dropFirst())) }
        return response
    }
}
