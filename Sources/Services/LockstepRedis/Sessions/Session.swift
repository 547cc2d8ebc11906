import Lockstep
import LockstepServing
import LockstepStore
import NIOCore

/// One client: its settings, its transaction, and the loop that runs its commands in their order.
@RedisLoop
final class Session {
    /// The commands since `MULTI`.
    struct Transaction {
        var commands: [(command: Command, words: [ByteString])] = []
        /// True after a command that could not be queued.
        var isAborted = false
    }

    /// Commands that may have to wait, and so run in a task.
    enum Work {
        case command([ByteString])
        case pipeline(Pipeline, Attempt?)
    }

    private enum Activity {
        /// The session waits for input, or for the client to read its replies.
        case idle
        /// The session takes its next commands, or waits for its next turn.
        case serving
        /// The client waits for the reply to a command that has begun.
        case running
        case ended
    }

    /// The time after which a session lets the other clients have their turn.
    private static let turnTime = TimeAmount.milliseconds(1)
    /// The size of the replies that are sent although further commands wait.
    private static let unflushedBytesMax = 1 << 16
    private static let table = CommandTable(NodeCommands.known)

    let id: Int
    let connection: Connection
    let server: Server
    let subscriber: Subscribers.Subscriber
    let started = ContinuousClock.now
    @exclusivity(unchecked) var table = Session.table
    var database = 0
    var userName = User.defaultName
    var isDeletingUsers = false
    /// False after `CLIENT NO-TOUCH ON`.
    var touchesKeys = true
    /// True after `REPLCONF rdb-only 1`.
    var wantsOnlyDump = false
    /// The time at which the present commands have begun.
    @exclusivity(unchecked) var commandStart = NIODeadline.now()
    /// The values of `CLIENT SETNAME` and `CLIENT SETINFO`, by their names in `CLIENT LIST`.
    var labels: [String: String] = [:]
    @exclusivity(unchecked) var lastCommand: Command?
    var transaction: Transaction?
    var watched: [WatchedKey] = []
    var waiter: Waiters.Waiter?
    /// The number of the next commands that go to one shard at a time, because they are not fit for one transaction.
    @exclusivity(unchecked) var separateCount = 0
    /// The number of the next commands among which each read ends a transaction.
    @exclusivity(unchecked) var unmixedCount = 0
    /// True after `QUIT`.
    var isLeaving = false
    /// True after `CLIENT REPLY SKIP`.
    var skipsNextReply = false
    /// True after `CLIENT REPLY OFF`.
    var hasRepliesOff = false { didSet { mute(hasRepliesOff) } }
    /// The commands of the running read. The array only keeps its memory between two reads.
    @exclusivity(unchecked) var reads: [(command: Command, words: [ByteString])] = []
    /// The time until which the next read waits for the memory of its reply; nil if it has not waited yet.
    @exclusivity(unchecked) var memoryDeadline: NIODeadline?
    @exclusivity(unchecked) private var activity = Activity.idle
    @exclusivity(unchecked) private var turnEnd = NIODeadline.distantPast
    private var loginAlarm: Scheduled<Void>?

    init(id: Int, _ connection: Connection, _ server: Server) {
        self.id = id
        self.server = server
        subscriber = Subscribers.Subscriber(connection)
        self.connection = connection
        logOut()
    }

    var reply: Reply {
        _read { yield connection.reply }
        _modify { yield &connection.reply }
    }

    var isAuthenticated: Bool {
        get { connection.parser.isAuthenticated }
        set { connection.parser.isAuthenticated = newValue }
    }

    /// Serves the client until it leaves.
    func begin() {
        if !isAuthenticated {
            loginAlarm = RedisLoop.schedule(at: .now() + PortConfiguration.loginTimeout) {
                if !self.isAuthenticated { self.connection.close() }
            }
        }
        connection.onInput = { if self.activity == .idle { self.beginTurn() } }
    }

    /// Serves the commands that have arrived. No command may be running.
    func beginTurn() {
        commandStart = .now()
        turnEnd = commandStart + Self.turnTime
        if let work = serveUntilTaskIsNeeded() { start(work) }
    }

    /// Does some work in a task, and goes on with the next commands.
    func start(_ first: Work) {
        activity = .running
        RedisLoop.start { [self] in
            var next: Work? = first
            while let work = next {
                activity = .running
                switch work {
                case .command(let words): await run(words)
                case .pipeline(let pipeline, let attempt): await run(pipeline, after: attempt)
                }
                next = serveUntilTaskIsNeeded()
            }
        }
    }

    /// Serves commands until one of them needs a task. Returns nil if a later event lets the session go on.
    private func serveUntilTaskIsNeeded() -> Work? {
        activity = .serving
        while let words = nextCommandOfTurn() {
            // A malformed or forbidden command gets its error in the task.
            guard isInUsualMode, let command = try? table.command(of: words), mayRun(command, words) else {
                return .command(words)
            }
            lastCommand = command
            switch command.isPlainRead ? answerReads(beginningWith: command, words) : .needsQuery {
            case .answered: continue
            case .waitsForMemory: return nil
            case .needsQuery: break
            }
            guard let pipeline = Pipeline(beginningWith: words, of: self) else { return .command(words) }
            activity = .running
            return beginWrites(pipeline) ? nil : .pipeline(pipeline, nil)
        }
        return nil
    }

    /// True if the next commands need no check, and get their replies as the shards write them.
    private var isInUsualMode: Bool {
        let hasPlainReplies = !connection.isMuted && !skipsNextReply && !isInSubscribedMode
        return hasPlainReplies && isAuthenticated && transaction == nil && !server.isPaused
    }

    /// Returns the next command, or ends the turn.
    private func nextCommandOfTurn() -> [ByteString]? {
        if isInUsualMode, !isLeaving { answerGets() }
        if connection.reply.bytes.count > Self.unflushedBytesMax { connection.flush() }
        switch isLeaving ? .end : connection.nextInput() {
        case .command(let words):
            commandStart = .now()
            if commandStart < turnEnd { return words }
            connection.putBack(CollectionOfOne(words))
            RedisLoop.afterReadingSockets { self.beginTurn() }
        case .nothingYet:
            activity = .idle
            separateCount = 0
            unmixedCount = 0
        case .end: end()
        }
        return nil
    }

    private func end() {
        activity = .ended
        connection.onInput = nil
        endTransaction()
        RedisLoop.start { [self] in
            await unsubscribeFromAll()
            await connection.finish()
            loginAlarm.take()?.cancel()
            server.remove(self)
        }
    }

    /// Runs one command of any kind.
    func run(_ words: [ByteString]) async {
        let isSkipped = exchange(&skipsNextReply, with: false)
        if isSkipped { mute(true) }
        noteAnswered(1)
        await answering { try await handle(words) }
        if isAuthenticated { loginAlarm.take()?.cancel() }
        if isSkipped { mute(hasRepliesOff) }
    }

    /// Closes the connection without waiting for the outcome of the present command.
    func abandon(because reason: String) {
        if activity == .running {
            reply.error(
                CommandError(code: "UNKNOWN", "The command may have run, or may still run, at most once. \(reason)"))
            connection.flush()
        }
        connection.close()
    }

    private func mute(_ isMuted: Bool) {
        connection.flush()
        connection.isMuted = isMuted
    }

    /// Runs `body`, and makes its error the reply to `count` commands.
    func answering(_ count: Int = 1, _ body: @RedisLoop () async throws -> Void) async {
        do {
            try await body()
        } catch {
            guard let error = CommandError(replyingTo: error) else { return isLeaving = true }
            for _ in 0..<count { reply.error(error) }
            server.statistics.note(error, times: count)
        }
    }

    private func handle(_ words: [ByteString]) async throws {
        let command: Command
        do {
            command = try admit(words)
        } catch {
            guard transaction != nil else { throw error }
            transaction?.isAborted = true
            guard words[0].uppercased == "EXEC" else { throw error }
            endTransaction()
            throw CommandError(
                code: "EXECABORT", "Transaction discarded because of: \(error.text.drop { $0 != " " }.dropFirst())")
        }
        if transaction != nil, !["exec", "discard", "quit", "reset"].contains(command.name) {
            return try enqueue(command, words)
        }
        defer { noteRun(command, words, wait: elapsed) }
        do {
            try await command.flags.contains(.atNode) ? runAtNode(command, words) : runInShards(command, words)
        } catch {
            server.statistics.counters(of: command, words).failedCalls += 1
            throw error
        }
    }

    private func admit(_ words: [ByteString]) throws(CommandError) -> Command {
        let command: Command
        do {
            command = try table.command(of: words)
        } catch {
            throw NodeCommands.absent.contains(words[0].excerpt.lowercased()) ? .absent(words[0].excerpt) : error
        }
        lastCommand = command
        do {
            try checkAdmission(of: command, words)
        } catch {
            server.statistics.counters(of: command, words).rejectedCalls += 1
            throw error
        }
        return command
    }

    private func checkAdmission(of command: Command, _ words: [ByteString]) throws(CommandError) {
        guard server.settings.areKnown else {
            throw CommandError(code: "LOADING", "This node has not read the users yet, because no shard is in service.")
        }
        if !["auth", "hello", "quit", "reset"].contains(command.name) {
            guard isAuthenticated else { throw CommandError(code: "NOAUTH", "Authentication required.") }
            try checkRights(to: command, words)
        }
        guard
            !isInSubscribedMode || command.name.hasSuffix("subscribe")
                || ["ping", "quit", "reset"].contains(command.name)
        else {
            throw CommandError(
                "Can't execute '\(command.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            )
        }
    }

    /// True if the client reads only messages. In RESP3 a subscriber may send any command.
    var isInSubscribedMode: Bool { !subscriber.topics.isEmpty && !reply.usesRESP3 }
}

extension CommandError {
    /// Creates the reply for any error. Returns nil if the client has given up or the node is leaving: a client that finds its connection
    /// closed tries another node.
    init?(replyingTo error: any Error) {
        let ofDump = (error as? DumpError).map { CommandError($0.description) }
        guard let reply = error as? CommandError ?? ofDump ?? (error as? LockstepError).flatMap({ CommandError($0) })
        else {
            return nil
        }
        self = reply
    }

    /// Creates the reply for a failure of the cluster; nil if the node is leaving, and so has not run the command.
    private init?(_ error: LockstepError) {
        switch error.code {
        case .notMember, .storageFailed: return nil
        case .outcomeUnknown:
            self.init(code: "UNKNOWN", "The command may have run, or may still run, at most once. \(error.message)")
        // Not CLUSTERDOWN, at which cluster clients repeat the commands that other shards have run.
        case _ where error.isTemporaryRefusal:
            self.init(code: "UNAVAILABLE", "The command has not run. \(error.message)")
        default: self.init(error.description)
        }
    }

    /// Returns the error for a command of Valkey that the store does not have.
    static func absent(_ name: String) -> CommandError {
        CommandError(
            "unknown command '\(name)'. Lockstep's store does not have this command: see docs/store/commands.md.")
    }
}
