import Glibc
import Lockstep
import LockstepServing
import LockstepShards
import LockstepStore
import Synchronization

// `INFO`, `CONFIG` and `COMMAND`.
extension Session {
    /// The version that Valkey reports too. Clients choose their commands by it.
    static let redisVersion = "7.2.4"

    // MARK: - INFO

    func describeServer(_ arguments: inout Arguments) async throws {
        let names = arguments.rest().map { $0.excerpt.lowercased() }
        var text = ""
        server.statistics.note(server.dispatcher.reader.takeFigures())
        for section in [
            "Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "CPU", "Commandstats", "Errorstats",
            "Cluster", "Lockstep",
            "Keyspace",
        ] {
            let isDefault = section != "Commandstats" && (names.isEmpty || names.contains("default"))
            guard isDefault || names.contains(where: ["all", "everything", section.lowercased()].contains) else {
                continue
            }
            let lines = await lines(of: section)
            text += (text.isEmpty ? "" : "\r\n") + (["# \(section)"] + lines).map { $0 + "\r\n" }.joined()
        }
        reply.text(text)
    }

    private func lines(of section: String) async -> [String] {
        switch section {
        case "Keyspace": await databaseLines()
        case "Errorstats": server.statistics.errors.map { "errorstat_\($0):count=\($1)" }.sorted()
        case "Commandstats":
            server.statistics.commands.map { name, counters in
                let mean = Double(counters.nanoseconds / max(1, counters.calls) / 10) / 100
                return
                    "cmdstat_\(name):calls=\(counters.calls),usec=\(counters.nanoseconds / 1000),usec_per_call=\(mean),rejected_calls=\(counters.rejectedCalls),failed_calls=\(counters.failedCalls)"
            }.sorted()
        default: await fields(of: section).map { "\($0):\($1)" }
        }
    }

    private func fields(of section: String) async -> KeyValuePairs<String, any CustomStringConvertible> {
        let sessions = server.sessions.values

        switch section {
        case "Server":
            let seconds = Int((ContinuousClock.now - server.started) / .seconds(1))
            return [
                "redis_version": Self.redisVersion, "server_name": "lockstep",
                "redis_mode": server.isCluster ? "cluster" : "standalone",
                "os": "Linux", "arch_bits": Int.bitWidth, "process_id": getpid(), "run_id": server.runID,
                "tcp_port": server.port,
                "uptime_in_seconds": seconds,
                "uptime_in_days": seconds / 86400,
            ]
        case "Clients":
            return [
                "connected_clients": sessions.count, "maxclients": server.configuration.effectiveConnectionsMax,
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
            let (resident, limit) = await server.node.memory
            let used = min(resident, await Evictor.liveBytes)
            let libraries = server.settings.current.libraries
            let peak = 1024 * usage.ru_maxrss
            return [
                "used_memory": used, "used_memory_human": "\(used >> 20)M", "used_memory_rss": resident,
                "used_memory_peak": max(used, peak),
                "used_memory_peak_human": "\(max(used, peak) >> 20)M", "maxmemory": limit ?? 0,
                "maxmemory_policy": server.settings[.maxmemoryPolicy], "mem_allocator": "libc",
                "mem_fragmentation_ratio": Double(100 * resident / max(1, used)) / 100,
                "mem_fragmentation_bytes": resident - used,
                "mem_clients_normal": sessions.reduce(0) { $0 + $1.connection.bufferedBytes },
                "number_of_libraries": libraries.count,
                "number_of_functions": libraries.reduce(0) { $0 + $1.functions.count },
            ]
        case "Persistence":
            return [
                "loading": 0, "rdb_bgsave_in_progress": server.dispatcher.isTakingSnapshots ? 1 : 0,
                "aof_enabled": server.dispatcher.runner.isDurable ? 1 : 0,
            ]
        case "Stats":
            let statistics = server.statistics
            let denials = server.accessLog.counts
            return [
                "total_connections_received": server.connectionCount,
                "total_commands_processed": statistics.commands.values.reduce(0) { $0 + $1.calls },
                "total_net_input_bytes": Connection.traffic.input, "total_net_output_bytes": Connection.traffic.output,
                "rejected_connections": statistics.rejectedConnections,
                "expired_keys": server.namespace.statistics.expiredKeys.load(ordering: .relaxed),
                "evicted_keys": server.namespace.statistics.evictedKeys.load(ordering: .relaxed),
                "keyspace_hits": statistics.hits, "keyspace_misses": statistics.misses,
                "pubsub_channels": server.subscribers.channelCount, "pubsub_patterns": server.subscribers.patternCount,
                "total_error_replies": statistics.errors.values.reduce(0, +),
                "acl_access_denied_auth": denials["auth"] ?? 0, "acl_access_denied_cmd": denials["command"] ?? 0,
                "acl_access_denied_key": denials["key"] ?? 0, "acl_access_denied_channel": denials["channel"] ?? 0,
            ]
        case "Replication": return ["role": "master", "connected_slaves": 0]
        case "CPU":
            var usage = rusage()
            getrusage(RUSAGE_SELF.rawValue, &usage)
            let seconds = { (time: timeval) in Double(time.tv_sec * 1000 + time.tv_usec / 1000) / 1000 }
            return ["used_cpu_sys": seconds(usage.ru_stime), "used_cpu_user": seconds(usage.ru_utime)]
        case "Cluster": return ["cluster_enabled": server.isCluster ? 1 : 0]
        default:
            let report = await server.node.report()
            return [
                "lockstep_cluster": report.cluster, "lockstep_node": report.node, "lockstep_view": report.view ?? 0,
                "lockstep_members": report.members.count, "lockstep_ready": report.notReady == nil ? 1 : 0,
                "lockstep_shards": server.dispatcher.activeShards.count,
                "lockstep_importing": server.settings.current.importer == nil ? 0 : 1,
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
                "maxmemory": "\(await server.node.memory.limit ?? 0)",
                "databases": "\(Key.databaseCount)",
                "appendonly": server.dispatcher.runner.isDurable ? "yes" : "no", "appendfsync": "always", "save": "",
                "timeout": "0",
                "latency-monitor-threshold": "0",
                "port": "\(server.port)", "maxclients": "\(server.configuration.effectiveConnectionsMax)",
                "proto-max-bulk-len": "\(CommandRunner.argumentBytesMax)",
            ]
        }
    }

    func configure(_ arguments: inout Arguments) async throws {
        let action = try arguments.next().uppercased
        let fixed = await fixedParameters
        switch action {
        case "GET":
            let patterns = arguments.rest().map { Glob(ByteString($0.excerpt.lowercased())) }
            await server.settings.refresh()
            let all = Self.tuning.merging(server.tuning) { $1 }.merging(
                Parameter.allCases.map { ($0.rawValue, server.settings[$0]) }
            ) { $1 }.merging(fixed) { $1 }
            let chosen = all.filter { name, _ in patterns.contains { $0.matches(ByteString(name)) } }.sorted(by: <)
            reply.map(chosen.count)
            for (name, value) in chosen { reply.field(ByteString(name), ByteString(value)) }
        case "SET":
            var changed = server.tuning
            var shared: [Parameter: String] = [:]
            while !arguments.isEmpty {
                let name = try arguments.next().excerpt.lowercased()
                let value = try arguments.next().excerpt
                if let parameter = Parameter(rawValue: name), fixed[name] == nil {
                    shared[parameter] = try parameter.normalize(value)
                } else if Self.tuning[name] != nil {
                    changed[name] = value
                } else if fixed[name] != value {
                    throw CommandError.configSet(name, "Lockstep's store cannot change it: see docs/store/commands.md.")
                }
            }
            if !shared.isEmpty { try await set(shared) }
            server.tuning = changed
            reply.ok()
        default:
            _ = server.dispatcher.reader.takeFigures()
            server.statistics = Statistics()
            server.namespace.statistics.expiredKeys.store(0, ordering: .relaxed)
            server.namespace.statistics.evictedKeys.store(0, ordering: .relaxed)
            Connection.traffic = (0, 0)
            reply.ok()
        }
    }

    private func set(_ parameters: [Parameter: String]) async throws {
        if let policy = parameters[.maxmemoryPolicy], policy != Evictor.Policy.noeviction.rawValue,
            server.evictor.limit == nil
        {
            throw CommandError.configSet(
                Parameter.maxmemoryPolicy.rawValue,
                "Eviction needs keys in memory, and LOCKSTEP_MEMORY_LIMIT_BYTES or a container's limit.")
        }
        try await server.settings.change { settings in
            for (parameter, value) in parameters { settings.parameters[parameter.rawValue] = value }
            guard let classes = parameters[.notifyKeyspaceEvents]?.replacing("A", with: Parameter.usualEventClasses)
            else { return }
            settings.notifications =
                classes.isEmpty ? nil : Notifications(classes: classes, receiver: server.broadcaster.receiver)
        }
    }

    // MARK: - COMMAND

    func describeCommands(_ arguments: inout Arguments) throws {
        let all = NodeCommands.known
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
