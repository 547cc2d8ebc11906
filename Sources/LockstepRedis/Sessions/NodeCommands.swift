import Lockstep
import LockstepStore

/// The commands that concern a connection or a node, and no key.
enum NodeCommands {
    /// The commands that no shard knows. ``Command/all`` has further commands of the node, which scripts may use too.
    static let all = [
        ("auth", -2), ("hello", -1), ("quit", -1), ("reset", 1), ("client", -2), ("command", -1), ("config", -2), ("cluster", -2),
        ("multi", 1), ("exec", 1), ("discard", 1), ("unwatch", 1), ("wait", 3), ("waitaof", 4), ("role", 1), ("function", -2),
        ("readonly", 1), ("readwrite", 1), ("asking", 1), ("pubsub", -2), ("subscribe", -2), ("psubscribe", -2), ("ssubscribe", -2),
        ("unsubscribe", -1), ("punsubscribe", -1), ("sunsubscribe", -1),
    ].map { Command(atNode: $0, $1) }

    /// The commands of Valkey 9 that the store does not have.
    static let absent: Set<String> = [
        "acl", "bgrewriteaof", "bgsave", "commandlog", "debug", "dump", "failover", "fcall", "fcall_ro", "geoadd", "geodist", "geohash",
        "geopos", "georadius", "georadius_ro", "georadiusbymember", "georadiusbymember_ro", "geosearch", "geosearchstore", "lastsave",
        "latency", "lolwut", "migrate", "module", "monitor", "object", "pfdebug", "pfselftest", "psync", "replconf", "replicaof",
        "restore", "restore-asking", "save", "shutdown", "slaveof", "slowlog", "swapdb", "sync",
    ]
}

extension Session {
    /// Runs a command that this node answers.
    ///
    /// - Parameter isNested: True inside a transaction.
    func runAtNode(_ command: Command, _ words: [ByteString], isNested: Bool = false) async throws {
        var arguments = Arguments(words)
        switch command.name {
        case "ping": try ping(&arguments)
        case "echo": reply.string(words[1])
        case "select":
            database = try arguments.database()
            reply.ok()
        case "auth":
            try authenticate(&arguments)
            reply.ok()
        case "hello": try await greet(&arguments)
        case "quit":
            isLeaving = true
            reply.ok()
        case "reset": await reset()
        case "multi": beginTransaction()
        case "exec": try await execute()
        case "discard" where transaction == nil: throw CommandError("DISCARD without MULTI")
        case "discard", "unwatch":
            endTransaction()
            reply.ok()
        case "publish", "spublish": await publish(command, words, isNested: isNested)
        case "pubsub": try await describeSubscriptions(&arguments)
        case "client": try manageClients(&arguments)
        case "command": try describeCommands(&arguments)
        case "config": try await configure(&arguments)
        case "info": try await describeServer(&arguments, as: command)
        case "cluster": try await describeCluster(&arguments)
        case "wait", "waitaof": try await countCopies(&arguments)
        case "role":
            reply.array(3)
            reply.field("master", number: 0)
            reply.array(0)
        case "function":
            // The store has no functions, so there are none to list or to flush.
            if arguments.accept("LIST") { return reply.array(0) }
            guard arguments.accept("FLUSH") else { throw CommandError.absent("function \(words[1].excerpt)") }
            reply.ok()
        case "readonly", "readwrite", "asking": reply.ok()
        default:
            let adds = !command.name.hasSuffix("unsubscribe")
            let kind = Topic.Kind.allCases.first { command.name == "\($0.prefix)\(adds ? "" : "un")subscribe" } ?? .channel
            await changeSubscriptions(of: kind, named: arguments.rest(), adding: adds)
        }
    }

    private func ping(_ arguments: inout Arguments) throws {
        guard arguments.count <= 1 else { throw CommandError.arity(of: "ping") }
        let text = arguments.rest().first
        if isInSubscribedMode { reply.strings(["pong", text ?? ""]) } else if text == nil { reply.status("PONG") } else { reply.string(text) }
    }

    private func authenticate(_ arguments: inout Arguments) throws(CommandError) {
        guard arguments.count <= 2 else { throw .syntax }
        let hasUser = arguments.count == 2
        try authenticate(user: hasUser ? arguments.next() : nil, password: arguments.next())
    }

    private func authenticate(user: ByteString?, password: ByteString) throws(CommandError) {
        guard user != nil || server.configuration.password != nil else {
            throw CommandError(
                "AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
        }
        let expected = server.configuration.password.map { Array($0.utf8) }
        // The time of the comparison depends on the length of the guess alone.
        let difference = expected.map { expected in
            password.enumerated().reduce(password.count ^ expected.count) { $0 | Int($1.element ^ expected[$1.offset % expected.count]) }
        }
        guard difference ?? 0 == 0, user ?? "default" == "default" else {
            throw CommandError(code: "WRONGPASS", "invalid username-password pair or user is disabled.")
        }
        isAuthenticated = true
    }

    private func greet(_ arguments: inout Arguments) async throws {
        let notInteger = CommandError("Protocol version is not an integer or out of range")
        let version = arguments.isEmpty ? reply.usesRESP3 ? 3 : 2 : try arguments.integer(or: notInteger)
        guard version == 2 || version == 3 else { throw CommandError(code: "NOPROTO", "unsupported protocol version") }
        var name: ByteString?
        while let option = arguments.option() {
            switch option {
            case "AUTH" where arguments.count >= 2: try authenticate(user: arguments.next(), password: arguments.next())
            case "SETNAME" where !arguments.isEmpty: name = try arguments.next()
            default: throw CommandError("Syntax error in HELLO option '\(arguments.all[arguments.index - 1].excerpt)'")
            }
        }
        guard isAuthenticated else {
            throw CommandError(
                code: "NOAUTH",
                "HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
            )
        }
        if let name { try setLabel("name", to: name) }
        reply.usesRESP3 = version == 3
        reply.map(7)
        reply.field("server", "redis")
        reply.field("version", ByteString(Self.redisVersion))
        reply.field("proto", number: version)
        reply.field("id", number: id)
        reply.field("mode", server.dispatcher.hasSeveralShards ? "cluster" : "standalone")
        reply.field("role", "master")
        reply.string("modules")
        reply.array(0)
    }

    private func reset() async {
        endTransaction()
        await unsubscribeFromAll()
        mute(false)
        (database, reply.usesRESP3, labels["name"], isAuthenticated) = (0, false, nil, server.configuration.password == nil)
        reply.status("RESET")
    }

    /// Answers `WAIT` and `WAITAOF` at once: a write is answered only when every replica has it.
    private func countCopies(_ arguments: inout Arguments) async throws {
        while arguments.count > 1 { _ = try arguments.integer() }
        guard try arguments.integer(or: CommandError("timeout is not an integer or out of range")) >= 0 else {
            throw CommandError("timeout is negative")
        }
        var copies = Int.max
        for shard in server.dispatcher.activeShards {
            copies = min(copies, try await server.dispatcher.shard(shard).replicas.count { $0.role == .member })
        }
        guard arguments.commandName == "waitaof" else { return reply.integer(max(0, copies - 1)) }
        reply.integers(server.dispatcher.runner.isDurable ? [1, max(0, copies - 1)] : [0, 0])
    }
}
