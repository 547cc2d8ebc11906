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

    private static let table = CommandTable(Command.all + NodeCommands.all)

    let id: Int
    let connection: Connection
    let server: Server
    let subscriber: Subscribers.Subscriber
    let started = ContinuousClock.now
    @exclusivity(unchecked) var table = Session.table
    var database = 0
    /// The values of `CLIENT SETNAME` and `CLIENT SETINFO`, by their names in `CLIENT LIST`.
    var labels: [String: String] = [:]
    private(set) var lastCommand: Command?
    private(set) var lastActive = NIODeadline.now()
    var transaction: Transaction?
    var watched: [WatchedKey] = []
    var waiter: Waiters.Waiter?
    /// True after `QUIT`.
    var isLeaving = false
    /// True after `CLIENT REPLY SKIP`.
    var skipsNextReply = false
    @exclusivity(unchecked) private var isRunningCommand = false

    init(id: Int, _ connection: Connection, _ server: Server) {
        self.id = id
        self.server = server
        subscriber = Subscribers.Subscriber(connection)
        self.connection = connection
        isAuthenticated = server.configuration.password == nil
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
    func run() async {
        var loginAlarm =
            isAuthenticated
            ? nil : RedisLoop.schedule(at: .now() + PortConfiguration.loginTimeout) { self.connection.close() }
        defer { loginAlarm?.cancel() }
        while !isLeaving, let words = await connection.nextCommand() {
            let isSkipped = exchange(&skipsNextReply, with: false)
            if isSkipped { mute(true) }
            lastActive = .now()
            server.commandCount += 1
            isRunningCommand = true
            await answering { try await handle(words) }
            isRunningCommand = false
            if loginAlarm != nil, isAuthenticated { loginAlarm.take()?.cancel() }
            if isSkipped { mute(false) }
            if reply.bytes.count > 1 << 16 { connection.flush() }
        }
        await unsubscribeFromAll()
        await connection.finish()
    }

    /// Closes the connection without waiting for the outcome of the present command.
    func abandon(because reason: String) {
        if isRunningCommand {
            reply.error(
                CommandError(code: "UNKNOWN", "The command may have run, or may still run, at most once. \(reason)"))
            connection.flush()
        }
        connection.close()
    }

    func mute(_ isMuted: Bool) {
        connection.flush()
        connection.isMuted = isMuted
    }

    /// Runs `body`, and makes its error the reply to `count` commands.
    func answering(_ count: Int = 1, _ body: @RedisLoop () async throws -> Void) async {
        do {
            try await body()
        } catch {
            guard let error = error as? CommandError ?? (error as? LockstepError).flatMap(CommandError.init) else {
                // The client has given up, or the node is leaving. A client that finds its connection closed tries another node.
                return isLeaving = true
            }
            for _ in 0..<count { reply.error(error) }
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
        lastCommand = command
        if transaction != nil, !["exec", "discard", "quit", "reset"].contains(command.name) {
            try enqueue(command, words)
        } else if command.flags.contains(.atNode) {
            try await runAtNode(command, words)
        } else {
            try await runInShards(command, words)
        }
    }

    private func admit(_ words: [ByteString]) throws(CommandError) -> Command {
        let command: Command
        do {
            command = try table.command(of: words)
        } catch {
            throw NodeCommands.absent.contains(words[0].excerpt.lowercased()) ? .absent(words[0].excerpt) : error
        }
        guard isAuthenticated || ["auth", "hello", "quit", "reset"].contains(command.name) else {
            throw CommandError(code: "NOAUTH", "Authentication required.")
        }
        guard
            !isInSubscribedMode || command.name.hasSuffix("subscribe")
                || ["ping", "quit", "reset"].contains(command.name)
        else {
            throw CommandError(
                "Can't execute '\(command.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            )
        }
        return command
    }

    /// True if the client reads only messages. In RESP3 a subscriber may send any command.
    var isInSubscribedMode: Bool { !subscriber.topics.isEmpty && !reply.usesRESP3 }
}

extension CommandError {
    /// Creates the reply for a failure of the cluster; nil if the node is leaving, and so has not run the command.
    fileprivate init?(_ error: LockstepError) {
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
