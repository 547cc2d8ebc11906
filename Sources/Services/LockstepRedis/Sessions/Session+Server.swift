import Glibc
import Lockstep
import LockstepServing
import LockstepShards
import LockstepStore

// `INFO`, `CONFIG` and `COMMAND`.
extension Session {
    /// The version that Valkey reports too. Clients choose their commands by it.
    static let redisVersion = "7.2.4"

    // MARK: - INFO

    func describeServer(_ arguments: inout Arguments) async throws {
        let names = arguments.rest().map { $0.excerpt.lowercased() }
        var text = ""
        for section in [
            "Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "CPU", "Cluster", "Lockstep",
            "Keyspace",
        ] {
            guard
                names.isEmpty || names.contains(where: ["all", "default", "everything", section.lowercased()].contains)
            else { continue }
            let lines =
                section == "Keyspace"
                ? await databaseLines() : await fields(of: section).map { "\($0):\($1)" }
            text += (text.isEmpty ? "" : "\r\n") + (["# \(section)"] + lines).map { $0 + "\r\n" }.joined()
        }
        reply.text(text)
    }

    private func fields(of section: String) async -> KeyValuePairs<String, any CustomStringConvertible> {
        let sessions = server.sessions.values
        let hasShards = server.dispatcher.hasSeveralShards
        switch section {
        case "Server":
            let seconds = Int((ContinuousClock.now - server.started) / .seconds(1))
            return [
                "redis_version": Self.redisVersion, "server_name": "lockstep",
                "redis_mode": hasShards ? "cluster" : "standalone",
                "os": "Linux", "arch_bits": Int.bitWidth, "process_id": getpid(), "run_id": server.runID,
                "tcp_port": server.port,
                "uptime_in_seconds": seconds,
                "uptime_in_days": seconds / 86400,
            ]
        case "Clients":
            return [
                "connected_clients": sessions.count, "maxclients": server.configuration.connectionsMax,
                "blocked_clients": sessions.count { $0.waiter?.isBlocked == true },
                "pubsub_clients": sessions.count { !$0.subscriber.topics.isEmpty },
                "watching_clients": sessions.count { !$0.watched.isEmpty },
                "total_blocking_keys": server.waiters.keyCount,
                "total_blocking_keys_on_nokey": Set(
                    sessions.filter { $0.lastCommand?.name == "xreadgroup" }.flatMap { $0.waiter?.keys ?? [] }
                ).count,
            ]
        case "Memory":
            var usage = rusage()
            getrusage(RUSAGE_SELF.rawValue, &usage)
            let (used, limit) = await server.node.memory
            let peak = 1024 * usage.ru_maxrss
            return [
                "used_memory": used, "used_memory_human": "\(used >> 20)M", "used_memory_rss": used,
                "used_memory_peak": max(used, peak),
                "used_memory_peak_human": "\(max(used, peak) >> 20)M", "maxmemory": limit ?? 0,
                "maxmemory_policy": "noeviction",
                "mem_allocator": "libc",
            ]
        case "Persistence":
            return [
                "loading": 0, "rdb_bgsave_in_progress": server.dispatcher.isTakingSnapshots ? 1 : 0,
                "aof_enabled": server.dispatcher.runner.isDurable ? 1 : 0,
            ]
        case "Stats":
            return [
                "total_connections_received": server.connectionCount, "total_commands_processed": server.commandCount,
                "evicted_keys": 0,
            ]
        case "Replication": return ["role": "master", "connected_slaves": 0]
        case "CPU":
            var usage = rusage()
            getrusage(RUSAGE_SELF.rawValue, &usage)
            let seconds = { (time: timeval) in Double(time.tv_sec * 1000 + time.tv_usec / 1000) / 1000 }
            return ["used_cpu_sys": seconds(usage.ru_stime), "used_cpu_user": seconds(usage.ru_utime)]
        case "Cluster": return ["cluster_enabled": hasShards ? 1 : 0]
        default:
            let report = await server.node.report()
            return [
                "lockstep_cluster": report.cluster, "lockstep_node": report.node, "lockstep_view": report.view ?? 0,
                "lockstep_members": report.members.count, "lockstep_ready": report.notReady == nil ? 1 : 0,
                "lockstep_shards": server.dispatcher.activeShards.count,
            ]
        }
    }

    /// Returns a line for each database that has keys. Returns no lines if a shard does not answer soon, so that `INFO` works in an outage.
    private func databaseLines() async -> [String] {
        var request = Request([["info"]])
        var shards = [[Int]]()
        // Monitoring needs `INFO` most during an outage. So after an error or this deadline, the reply only lacks these lines.
        let deadline = ContinuousClock.now + .seconds(2)
        request.slot = 0
        while let slot = request.slot {
            guard server.dispatcher.isInContact, case let left = deadline - .now, left > .zero,
                let response = try? await server.dispatcher.runner.read(
                    request, with: [KeyPosition(firstIn: slot)], within: left)[0]
            else { return [] }
            guard response.count > 0 else { continue }
            shards.append(response.replies.split(separator: 10).dropFirst().map { ByteString(Array($0)).number })
            request.slot = response.nextSlot
        }
        return (0..<Key.databaseCount).compactMap { database in
            let sums = (0..<3).map { field in shards.reduce(0) { $0 &+ ($1.dropFirst(3 * database + field).first ?? 0) }
            }
            return sums[0] == 0
                ? nil : "db\(database):keys=\(sums[0]),expires=\(sums[1]),avg_ttl=\(sums[2] / max(1, sums[1]))"
        }
    }

    // MARK: - CONFIG

    /// The parameters that tune Valkey's own memory and timers, with their defaults there. They change no reply of the store, so
    /// `CONFIG SET` accepts them.
    private static let tuning: [String: String] = {
        let encodings = [
            "hash-max-listpack-entries": "512", "hash-max-listpack-value": "64", "list-max-listpack-size": "-2",
            "set-max-listpack-entries": "128", "set-max-listpack-value": "64", "zset-max-listpack-entries": "128",
            "zset-max-listpack-value": "64",
        ]
        let others = [
            "set-max-intset-entries": "512", "list-compress-depth": "0", "stream-node-max-entries": "100",
            "stream-node-max-bytes": "4096",
            "hll-sparse-max-bytes": "3000", "lua-time-limit": "5000", "busy-reply-threshold": "5000",
            "lazyfree-lazy-server-del": "yes",
            "lazyfree-lazy-user-del": "yes", "lazyfree-lazy-expire": "yes", "hz": "10",
        ]
        let formerNames = encodings.map { ($0.replacing("listpack", with: "ziplist"), $1) }
        return encodings.merging(formerNames) { $1 }.merging(others) { $1 }
    }()

    /// The parameters that describe the store, and that no command changes.
    private var fixedParameters: [String: String] {
        get async {
            [
                "maxmemory": "\(await server.node.memory.limit ?? 0)", "maxmemory-policy": "noeviction",
                "databases": "\(Key.databaseCount)",
                "appendonly": server.dispatcher.runner.isDurable ? "yes" : "no", "appendfsync": "always", "save": "",
                "timeout": "0",
                "notify-keyspace-events": "", "slowlog-log-slower-than": "-1", "latency-monitor-threshold": "0",
                "port": "\(server.port)", "maxclients": "\(server.configuration.connectionsMax)",
                "proto-max-bulk-len": "\(CommandRunner.argumentBytesMax)",
                "cluster-enabled": server.dispatcher.hasSeveralShards ? "yes" : "no",
            ]
        }
    }

    func configure(_ arguments: inout Arguments) async throws {
        let action = try arguments.next().uppercased
        let fixed = await fixedParameters
        switch action {
        case "GET":
            let patterns = arguments.rest().map { Glob(ByteString($0.excerpt.lowercased())) }
            let all = Self.tuning.merging(server.tuning) { $1 }.merging(fixed) { $1 }
            let chosen = all.filter { name, _ in patterns.contains { $0.matches(ByteString(name)) } }.sorted(by: <)
            reply.map(chosen.count)
            for (name, value) in chosen { reply.field(ByteString(name), ByteString(value)) }
        case "SET":
            var changed = server.tuning
            while !arguments.isEmpty {
                let name = try arguments.next().excerpt.lowercased()
                let value = try arguments.next().excerpt
                guard Self.tuning[name] != nil || fixed[name] == value else {
                    throw CommandError(
                        "CONFIG SET failed (possibly related to argument '\(name)') - Lockstep's store cannot change it: see docs/store/commands.md."
                    )
                }
                changed[name] = value
            }
            server.tuning = changed
            reply.ok()
        default:
            server.commandCount = 0
            reply.ok()
        }
    }

    // MARK: - COMMAND

    func describeCommands(_ arguments: inout Arguments) throws {
        let all = Command.all + NodeCommands.all
        let action = arguments.isEmpty ? "INFO" : try arguments.next().uppercased
        switch action {
        case "COUNT": reply.integer(all.count)
        case "LIST": reply.strings(all.map { ByteString($0.name) })
        case "GETKEYS":
            let words = Array(arguments.rest())
            guard let command = table.command(named: words[0]) else { throw CommandError("Invalid command specified") }
            // The reply has Valkey's text for this error.
            guard (try? command.checkArity(of: words)) != nil else {
                throw CommandError("Invalid number of arguments specified for command")
            }
            let keys = command.keys(in: words)
            guard !keys.isEmpty else { throw CommandError("The command has no key arguments") }
            reply.strings(keys)
        default:
            let chosen = arguments.isEmpty ? all : arguments.rest().map { table.command(named: $0) }
            reply.array(chosen.count)
            for command in chosen { if let command { describe(command) } else { reply.null() } }
        }
    }

    /// Writes the ten fields from which cluster clients learn the keys of a command. The last four lists are empty.
    private func describe(_ command: Command) {
        let (places, isMovable) =
            switch command.keys {
            case .none: ([0, 0, 0], false)
            case .range(let first, let last, let step): ([first, last, step], false)
            case .counted, .found: ([0, 0, 0], true)
            }
        let flags = [
            ("write", command.flags.contains(.write)),
            ("readonly", !command.flags.contains(.write) && !command.flags.contains(.atNode)),
            ("denyoom", command.flags.contains(.grow)), ("noscript", command.flags.contains(.noScript)),
            ("movablekeys", isMovable),
            ("pubsub", ["subscribe", "publish", "pubsub"].contains(where: command.name.hasSuffix)),
            ("blocking", command.awaits != nil),
        ].filter(\.1)
        reply.array(10)
        reply.field(ByteString(command.name), number: command.arity)
        reply.set(flags.count)
        for (flag, _) in flags { reply.status(flag) }
        for place in places { reply.integer(place) }
        for _ in 0..<4 { reply.set(0) }
    }
}
