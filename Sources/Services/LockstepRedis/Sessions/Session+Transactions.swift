import LockstepStore

extension Session {
    func beginTransaction() {
        transaction = Transaction()
        reply.ok()
    }

    func enqueue(_ command: Command, _ words: [ByteString]) throws(CommandError) {
        guard !["multi", "watch", "save", "sync", "monitor"].contains(command.name) else {
            transaction?.isAborted = true
            throw CommandError("Command '\(command.name)' not allowed inside a transaction")
        }
        guard connection.heldBytes + words.byteCount <= CommandParser.commandBytesMax else {
            transaction?.isAborted = true
            throw CommandError("A transaction may have at most \(CommandParser.commandBytesMax >> 20) MiB.")
        }
        transaction?.commands.append((command, words))
        connection.heldBytes += words.byteCount
        reply.status("QUEUED")
    }

    func noteWatched(_ keys: [WatchedKey]) {
        guard !keys.isEmpty else { return }
        watched += keys
        connection.heldBytes += keys.map(\.key.name).byteCount
    }

    func endTransaction() {
        transaction = nil
        if !watched.isEmpty { server.endedWatches.add(exchange(&watched, with: [])) }
        connection.heldBytes = 0
    }

    /// Runs the commands of shards as one call, and then the commands of this node, such as `INFO`.
    func execute() async throws {
        guard let transaction else { throw CommandError("EXEC without MULTI") }
        let runsInShard = { (command: Command) in
            !command.flags.contains(.atNode) || command.name == "select" || command.flags.contains(.publishes)
        }
        var request = request(transaction.commands.filter { runsInShard($0.command) }.map(\.words))
        request.watched = watched
        let onlyReads = watched.isEmpty && transaction.commands.allSatisfy(\.command.isPlainRead)
        // The marks of the watched keys must outlast the transaction.
        let ended = exchange(&watched, with: [])
        defer { server.endedWatches.add(ended) }
        // The rights may have changed since the commands were queued.
        let permission = Result { for (command, words) in transaction.commands { try checkRights(to: command, words) } }
        endTransaction()
        try permission.get()
        guard !transaction.isAborted else {
            throw CommandError(code: "EXECABORT", "Transaction discarded because of previous errors.")
        }
        subscriber.holdsMessages = transaction.commands.contains { $0.command.flags.contains(.publishes) }
        defer { subscriber.holdsMessages = false }
        let (response, receivers) = try await perform(
            request, by: server.dispatcher.route(for: positions(of: request)),
            flags: transaction.commands.reduce(onlyReads ? [] : .write) { $0.union($1.command.flags) })
        guard let ends = response.ends else { return reply.bytes += response.replies }
        var ranges = zip([0] + ends, ends).map { $0..<$1 }.makeIterator()
        subscriber.holdsMessages = true
        reply.array(transaction.commands.count)
        let wait = elapsed
        for (command, words) in transaction.commands {
            noteRun(command, words, wait: wait, among: transaction.commands.count)
            let range = runsInShard(command) ? ranges.next() : nil
            if command.flags.isSuperset(of: [.atNode, .publishes]) {
                reply.integer(receivers[Topic(channel: words[1], isSharded: command.name == "spublish")] ?? 0)
            } else if command.flags.contains(.atNode) {
                await answering {
                    // An `AUTH` of this transaction may have changed the user.
                    try checkRights(to: command, words)
                    try await runAtNode(command, words)
                }
            } else {
                reply.bytes += response.replies[range ?? 0..<0]
            }
        }
    }
}
