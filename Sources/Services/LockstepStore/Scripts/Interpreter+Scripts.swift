@_spi(Services) import LockstepShards

extension Command {
    /// The commands that run and manage scripts, and the commands of a node that a script may use too.
    static let scripting = [
        Command("eval", -3, [.write, .noScript, .publishes, .undeclaredKeys], keys: .counted(index: 2)) {
            try $0.evaluate(byHash: false, mayWrite: true)
        },
        Command("evalsha", -3, [.write, .noScript, .publishes, .undeclaredKeys], keys: .counted(index: 2)) {
            try $0.evaluate(byHash: true, mayWrite: true)
        },
        Command("eval_ro", -3, [.noScript, .publishes, .undeclaredKeys], keys: .counted(index: 2)) {
            try $0.evaluate(byHash: false, mayWrite: false)
        },
        Command("evalsha_ro", -3, [.noScript, .publishes, .undeclaredKeys], keys: .counted(index: 2)) {
            try $0.evaluate(byHash: true, mayWrite: false)
        },
        Command("fcall", -3, [.write, .noScript, .publishes, .undeclaredKeys], keys: .counted(index: 2)) {
            try $0.callFunction(mayWrite: true)
        },
        Command("fcall_ro", -3, [.noScript, .publishes, .undeclaredKeys], keys: .counted(index: 2)) {
            try $0.callFunction(mayWrite: false)
        },
        Command(
            "script", -2, [.write, .noScript, .undeclaredKeys], keys: .none,
            subcommands: ["LOAD": 3, "EXISTS": -3, "SHOW": 3, "FLUSH": -2, "KILL": 2]
        ) { try $0.manageScripts() },
        Command("publish", 3, [.atNode, .publishes], keys: .none) { try $0.publish(isSharded: false) },
        Command("spublish", 3, [.atNode, .publishes], keys: .none) { try $0.publish(isSharded: true) },
        Command("select", 2, .atNode, keys: .none) { try $0.select() },
        Command("time", 1, keys: .none) { $0.time() },
        Command("ping", -1, .atNode, keys: .none) {
            $0.arguments.isEmpty ? $0.reply.status("PONG") : $0.reply.string($0.arguments.all[1])
        },
        Command("echo", 2, .atNode, keys: .none) { $0.reply.string($0.arguments.all[1]) },
    ]
}

/// A script in the cache of a shard.
@Wire
struct StoredScript: Codable, Sendable {
    let source: ByteString
    /// The order in which scripts are evicted; nil for a script of `SCRIPT LOAD`, which stays.
    let age: Int?
}

/// The first line of a script, such as `#!lua flags=no-writes`.
struct ScriptHeader {
    static let knownFlags: Set<Substring> = [
        "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
    ]

    private(set) var flags: Set<Substring> = []
    private(set) var length = 0

    init(_ source: ByteString) throws(CommandError) {
        guard source.starts(with: "#!".utf8) else { return }
        guard let end = source.firstIndex(of: 10) else { throw CommandError("Invalid script shebang") }
        let words = source.part(0..<end).excerpt.split(whereSeparator: \.isWhitespace)
        guard words.first == "#!lua" else {
            throw CommandError("Could not find scripting engine '\(words.first?.dropFirst(2) ?? "")'")
        }
        for word in words.dropFirst() {
            guard word.hasPrefix("flags=") else { throw CommandError("Unknown lua shebang option: \(word)") }
            for flag in word.dropFirst(6).split(separator: ",") {
                guard Self.knownFlags.contains(flag)
                else {
                    throw CommandError("Unexpected flag in script shebang: \(flag)")
                }
                flags.insert(flag)
            }
        }
        length = end
    }
}

extension Interpreter {
    /// The most scripts that a shard keeps only because `EVAL` has run them.
    private static let evaluatedScriptsMax = 500

    func script(_ hash: ByteString) -> ByteString? { hash.count == 40 ? scripts[hash.uppercased]?.source : nil }

    /// Takes a script into the cache. Returns false if the cache has the script already.
    @discardableResult
    func cache(_ source: ByteString, hash: ByteString? = nil) -> Bool {
        let key = (hash ?? source.sha1).uppercased
        guard scripts[key] == nil else { return false }
        let evictable = scripts.compactMap { key, script in script.age.map { (age: $0, key: key) } }
        if evictable.count >= Self.evaluatedScriptsMax, let oldest = evictable.min(by: <) { scripts[oldest.key] = nil }
        scripts[key] = StoredScript(source: source, age: (evictable.map(\.age).max() ?? 0) + 1)
        return true
    }

    private func load(_ source: ByteString, hash: ByteString) throws -> ScriptHeader {
        let header = try ScriptHeader(source)
        do {
            try lua.load(Array(source.bytes[header.length...]), hash: hash)
        } catch let error as LuaSandbox.LimitExceeded {
            throw CommandError.limit("Compiling the script takes more than \(error.limit).")
        }
        return header
    }

    private func keyCount(or error: CommandError) throws -> Int {
        let keyCount = try arguments.integer(or: error)
        guard keyCount <= arguments.count else {
            throw CommandError("Number of keys can't be greater than number of args")
        }
        guard keyCount >= 0 else { throw CommandError("Number of keys can't be negative") }
        return keyCount
    }

    fileprivate func callFunction(mayWrite: Bool) throws {
        let name = try arguments.next()
        for library in keys.settings.server?.libraries ?? [] {
            guard let function = library.function(named: name) else { continue }
            let keyCount = try keyCount(or: CommandError("Bad number of keys provided"))
            let flags = Set(function.flags.map { $0.description[...] })
            guard mayWrite || flags.contains("no-writes") else {
                throw CommandError("Can not execute a script with write flag using *_ro command.")
            }
            keys.work += library.work
            try lua.loadLibrary(library.body, hash: library.hash)
            return try runLoaded(function.name, keyCount: keyCount, mayWrite: mayWrite, flags)
        }
        throw CommandError("Function not found")
    }

    fileprivate func evaluate(byHash: Bool, mayWrite: Bool) throws {
        let script = try arguments.next()
        let keyCount = try keyCount(or: .notInteger)
        guard let source = byHash ? self.script(script) : script else { throw CommandError.noScript }
        let hash = byHash ? ByteString(script.description.lowercased()) : source.sha1
        let header = try load(source, hash: hash)
        if self.script(hash) == nil {
            guard !keys.isQuery else { throw Keyspace.NeedsUpdate() }
            cache(source, hash: hash)
            if local.shardIndex != 0 { response.scripts = (response.scripts ?? []) + [source] }
        }
        try runLoaded(hash, keyCount: keyCount, mayWrite: mayWrite, header.flags)
    }

    /// Runs the loaded script, or a function of the loaded library, with the remaining arguments.
    private func runLoaded(_ name: ByteString, keyCount: Int, mayWrite: Bool, _ flags: Set<Substring>) throws {
        var input = Reply()
        input.array(4)
        input.strings(try arguments.next(keyCount))
        input.strings(arguments.rest())
        input.integer(reply.usesRESP3 ? 3 : 2)
        input.string(name)
        guard !input.isTruncated else {
            throw CommandError.limit("The arguments of a script may have \(Reply.bytesMax >> 20) MiB together.")
        }
        let output = try run(on: input.bytes, mayWrite: mayWrite && !flags.contains("no-writes"), flags)
        guard reply.bytes.count + output.count <= Reply.bytesMax else { throw CommandError.replyTooLong }
        reply.bytes += output
    }

    /// The memory that the client's node can spare for a script; nil without a memory limit. The request has it, so the replicas agree.
    private var scriptBytesMax: Int? {
        let leastBytes = 4 << 20
        return readBytesMax.map { $0 * 3 / 2 + leastBytes }
    }

    /// Runs the loaded script. A script that is stopped has changed nothing; a script that raises an error keeps its changes.
    private func run(on input: [UInt8], mayWrite: Bool, _ flags: Set<Substring>) throws -> [UInt8] {
        let before = (state: keys.state, consequences: keys.consequences, notices: response.notices)
        let outer = (exchange(&reply, with: Reply()), exchange(&isNested, with: true), keys.database)
        let work = keys.work
        isInScript = true
        defer {
            (reply, isNested, keys.database) = outer
            isInScript = false
            keys.work = work + lua.instructionsUsed
        }
        do {
            return try lua.run(on: input, bytesMax: scriptBytesMax) { request in
                reply.truncate(to: 0)
                // As in Redis, a script that has begun to write may finish.
                let mayGrow =
                    !isAtMemoryLimit || flags.contains("allow-oom")
                    || keys.state.lastVersion > before.state.lastVersion
                keys.work = 200
                try answer(request, mayWrite: mayWrite, mayGrow: mayGrow)
                return (reply.bytes, keys.work)
            }
        } catch {
            (keys.state, keys.consequences, response.notices) = before
            switch error {
            case let error as LuaSandbox.LimitExceeded:
                if error.isOfMemory, scriptBytesMax != nil { response.hasLackedMemory = true }
                throw CommandError.limit(
                    "The script was stopped at its limit of \(error.limit), and has changed nothing.")
            case let error as KeyElsewhere: throw CommandError.notLocal(error.key)
            case let limit as LimitReached: throw limit.error
            default: throw error
            }
        }
    }

    /// Writes the answer to a script's request.
    private func answer(_ request: LuaSandbox.Request, mayWrite: Bool, mayGrow: Bool) throws {
        switch request {
        case .random: reply.integer(randomNumber(below: 1 << 53))
        case .sha1(let text): reply.string(text.sha1)
        case .command(let words, _) where words.isEmpty:
            reply.error(CommandError("Please specify at least one argument for this call"))
        case .command(let words, let usesRESP3):
            reply.usesRESP3 = usesRESP3
            // A script gets Valkey's own texts for these errors.
            guard let command = table.command(named: words[0]), (try? command.checkArity(of: words)) != nil else {
                let isKnown = table.command(named: words[0]) != nil
                reply.error(
                    CommandError(
                        isKnown
                            ? "Wrong number of args calling command from script" : "Unknown command called from script")
                )
                break
            }
            try run(words) { command in
                if command.flags.contains(.noScript) || Command.ofStore.contains(where: { $0 === command }) {
                    throw CommandError("This command is not allowed from script")
                }
                if let denial = self.request.rights?.denial(of: command, words) {
                    response.denial = denial
                    throw CommandError("ACL failure in script: \(denial.message)")
                }
                if !mayWrite, !command.flags.isDisjoint(with: [.write, .publishes]) {
                    throw CommandError("Write commands are not allowed from read-only scripts.")
                }
                if !mayGrow, command.flags.contains(.grow) { throw self.request.growthError }
                if command.flags.contains(.allKeys) || command.name == "scan" { keys.work += 1000 }
                if !local.containsAll { try command.keys(in: words).forEach(checkLocal) }
            }
        }
    }

    fileprivate func manageScripts() throws {
        let action = try arguments.next().uppercased
        switch action {
        case "LOAD":
            let source = try arguments.next()
            let hash = source.sha1
            _ = try load(source, hash: hash)
            scripts[hash.uppercased] = StoredScript(source: source, age: nil)
            if local.shardIndex != 0 { response.scripts = (response.scripts ?? []) + [source] }
            reply.string(hash)
        case "EXISTS": reply.integers(arguments.rest().map { script($0) == nil ? 0 : 1 })
        case "SHOW": reply.string(try script(arguments.next()) ?? CommandError.noScript.thrown())
        case "FLUSH":
            _ = arguments.accept("SYNC") || arguments.accept("ASYNC")
            guard arguments.isEmpty else { throw CommandError("SCRIPT FLUSH only support SYNC|ASYNC option") }
            if isNested, !local.containsAll {
                throw CommandError.limit(
                    "A transaction cannot flush the scripts of several shards. Send the command alone.")
            }
            scripts.removeAll()
            reply.ok()
        default: throw CommandError(code: "NOTBUSY", "No scripts in execution right now.")
        }
    }

    // MARK: - Commands of a node

    /// A script takes the reply from its request. Outside a script the reply is 0, and the node replaces that reply.
    fileprivate func publish(isSharded: Bool) throws {
        guard !keys.isQuery else { throw Keyspace.NeedsUpdate() }
        var count = 0
        if isInScript, let receivers = request.receivers {
            let channel = Receivers.Channel(arguments.all[1], isSharded: isSharded)
            // The script goes on with 0, so that one attempt shows all channels of the request.
            if let known = receivers.count(on: channel) { count = known } else { uncountedChannels.append(channel) }
        }
        announce(.message(arguments.all[2], channel: arguments.all[1], isSharded: isSharded))
        let start = reply.bytes.count
        reply.integer(count)
        guard !isInScript, request.watched == nil else { return }
        let publication = Response.Publication(
            reply: start..<reply.bytes.count, channel: arguments.all[1], isSharded: isSharded)
        response.publications = (response.publications.take() ?? []) + [publication]
    }

    fileprivate func select() throws {
        keys.database = try arguments.database()
        reply.ok()
    }

    fileprivate func time() {
        let (seconds, microseconds) = Int(keys.time.nanoseconds / 1000).quotientAndRemainder(dividingBy: 1_000_000)
        reply.strings([ByteString(seconds), ByteString(microseconds)])
    }
}
