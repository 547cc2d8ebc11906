import Glibc
import Lockstep
import LockstepServing
import LockstepStore
import Logging

/// The commands that concern a connection or a node, and no key.
enum NodeCommands {
    /// The commands that no shard knows. ``Command/all`` has further commands of the node, which scripts may use too.
    static let all =
        [
            ("auth", -2), ("hello", -1), ("quit", -1), ("reset", 1), ("multi", 1), ("exec", 1), ("discard", 1),
            ("unwatch", 1), ("wait", 3),
            ("waitaof", 4), ("role", 1), ("save", 1), ("bgsave", -1), ("lastsave", 1), ("readonly", 1),
            ("readwrite", 1), ("asking", 1),
            ("subscribe", -2), ("psubscribe", -2), ("ssubscribe", -2), ("unsubscribe", -1), ("punsubscribe", -1),
            ("sunsubscribe", -1), ("monitor", 1), ("replconf", -1), ("sync", 1),
        ].map { Command(atNode: $0, $1) } + containers

    /// All commands that a client can send.
    static let known = Command.all + all

    private static let containers = [
        Command(
            atNode: "sentinel", -2,
            subcommands: [
                "GET-MASTER-ADDR-BY-NAME": 3, "GET-PRIMARY-ADDR-BY-NAME": 3, "MASTER": 3, "PRIMARY": 3, "MASTERS": 2,
                "PRIMARIES": 2, "SENTINELS": 3, "REPLICAS": 3, "SLAVES": 3, "MYID": 2,
            ]),
        Command(
            atNode: "acl", -2,
            subcommands: [
                "WHOAMI": 2, "USERS": 2, "LIST": 2, "GETUSER": 3, "SETUSER": -3, "DELUSER": -3, "CAT": -2, "LOG": -2,
                "DRYRUN": -4, "GENPASS": -2, "SAVE": 2,
            ]),
        Command(
            atNode: "client", -2,
            subcommands: [
                "ID": 2, "GETNAME": 2, "SETNAME": 3, "SETINFO": 4, "INFO": 2, "LIST": -2, "KILL": -3, "UNBLOCK": -3,
                "REPLY": 3, "NO-EVICT": 3, "NO-TOUCH": 3, "PAUSE": -3, "UNPAUSE": 2, "GETREDIR": 2, "TRACKING": -3,
                "TRACKINGINFO": 2,
            ]),
        Command(atNode: "cluster", -2, subcommands: ["SLOTS": 2, "NODES": 2, "INFO": 2, "MYID": 2, "KEYSLOT": 3]),
        Command(atNode: "command", -1, subcommands: ["INFO": -2, "COUNT": 2, "LIST": 2, "GETKEYS": -3]),
        Command(atNode: "config", -2, subcommands: ["GET": -3, "SET": -4, "RESETSTAT": 2]),
        Command(
            atNode: "function", -2,
            subcommands: [
                "LIST": -2, "FLUSH": -2, "LOAD": -3, "DELETE": 3, "DUMP": 2, "RESTORE": -3, "KILL": 2, "STATS": 2,
            ]),
        Command(atNode: "latency", -2, subcommands: ["LATEST": 2, "HISTORY": 3, "RESET": -2]),
        Command(
            atNode: "pubsub", -2,
            subcommands: ["CHANNELS": -2, "SHARDCHANNELS": -2, "NUMSUB": -2, "SHARDNUMSUB": -2, "NUMPAT": 2]),
        Command(atNode: "slowlog", -2, subcommands: ["GET": -2, "LEN": 2, "RESET": 2]),
    ]

    /// The commands of Valkey 9 that the store does not have.
    static let absent: Set<String> = [
        "bgrewriteaof", "commandlog", "debug", "failover", "lolwut", "migrate", "module", "object", "pfdebug",
        "pfselftest", "psync", "replicaof", "shutdown", "slaveof",
    ]

    /// Commands and categories of Redis 8 that the store does not have.
    static let absentOfRedis = [String](
        words:
            "digest hotkeys xackdel xcfgset xdelex xnack @array @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk"
    )

    /// Subcommands of Valkey 9 that the store does not have, and that rules of users often name.
    static let absentSubcommands = [String](
        words:
            "caching capa debug docs doctor getkeysandflags graph help histogram import-source load malloc-stats purge replicas rewrite shards stats"
    )
}

extension Session {
    /// Runs a command that this node answers.
    func runAtNode(_ command: Command, _ words: [ByteString]) async throws {
        var arguments = Arguments(words)
        switch command.name {
        case "ping": try ping(&arguments)
        case "echo": reply.string(words[1])
        case "select":
            database = try arguments.database()
            reply.ok()
        case "auth":
            try await authenticate(&arguments)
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
        case "publish", "spublish": await publish(command, words)
        case "pubsub": try await describeSubscriptions(&arguments)
        case "client": try manageClients(&arguments)
        case "command": try describeCommands(&arguments)
        case "config": try await configure(&arguments)
        case "info": try await describeServer(&arguments)
        case "cluster": try await describeCluster(&arguments)
        case "wait", "waitaof": try await countCopies(&arguments)
        case "save":
            try await server.dispatcher.takeSnapshots(on: server.node)
            reply.ok()
        case "bgsave":
            _ = arguments.accept("SCHEDULE")
            try arguments.finish()
            Task { await saveInBackground() }
            reply.status("Background saving started")
        // All answered writes are on the disk at any time.
        case "lastsave": reply.integer(server.dispatcher.runner.isDurable ? time(nil) : 0)
        case "acl": try await manageUsers(&arguments)
        case "sentinel": try await answerAsSentinel(&arguments)
        case "function": try await manageFunctions(&arguments)
        case "slowlog": try server.slowLog.answer(&arguments, to: &connection.reply)
        case "monitor":
            server.monitors[id] = subscriber
            reply.ok()
        case "replconf": try configureDump(&arguments)
        case "sync": try await sendDump()
        case "role":
            reply.array(3)
            reply.field("master", number: 0)
            reply.array(0)
        // The latency monitor is always off.
        case "latency": if arguments.accept("RESET") { reply.integer(0) } else { reply.array(0) }
        case "readonly", "readwrite", "asking":
            try checkClusterMode()
            reply.ok()
        default:
            let adds = !command.name.hasSuffix("unsubscribe")
            let kind =
                Topic.Kind.allCases.first { command.name == "\($0.prefix)\(adds ? "" : "un")subscribe" } ?? .channel
            await changeSubscriptions(of: kind, named: arguments.rest(), adding: adds)
        }
    }

    private func saveInBackground() async {
        do {
            try await server.dispatcher.takeSnapshots(on: server.node)
        } catch {
            server.node.logger.warning("the snapshot of BGSAVE has failed", metadata: ["reason": "\(error)"])
        }
    }

    private func ping(_ arguments: inout Arguments) throws {
        guard arguments.count <= 1 else { throw CommandError.arity(of: "ping") }
        let text = arguments.rest().first
        if isInSubscribedMode {
            reply.strings(["pong", text ?? ""])
        } else if text == nil {
            reply.status("PONG")
        } else {
            reply.string(text)
        }
    }

    private func authenticate(_ arguments: inout Arguments) async throws(CommandError) {
        guard arguments.count <= 2 else { throw .syntax }
        let hasUser = arguments.count == 2
        try await authenticate(user: hasUser ? arguments.next() : nil, password: arguments.next())
    }

    private func greet(_ arguments: inout Arguments) async throws {
        let notInteger = CommandError("Protocol version is not an integer or out of range")
        let version = arguments.isEmpty ? reply.usesRESP3 ? 3 : 2 : try arguments.integer(or: notInteger)
        guard version == 2 || version == 3 else { throw CommandError(code: "NOPROTO", "unsupported protocol version") }
        var name: ByteString?
        while let option = arguments.option() {
            switch option {
            case "AUTH" where arguments.count >= 2:
                try await authenticate(user: arguments.next(), password: arguments.next())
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
        reply.field("mode", server.isCluster ? "cluster" : "standalone")
        reply.field("role", "master")
        reply.string("modules")
        reply.array(0)
    }

    private func reset() async {
        endTransaction()
        await unsubscribeFromAll()
        hasRepliesOff = false
        database = 0
        reply.usesRESP3 = false
        labels["name"] = nil
        server.monitors[id] = nil
        touchesKeys = true
        logOut()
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
