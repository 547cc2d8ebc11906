import LockstepShards

extension Command {
    /// The commands that move data in and out.
    static let dumps = [
        Command("dump", 2, .linear) { try $0.dump() },
        Command("restore", -4, [.grow, .noScript]) { try $0.restore() },
        Command("restore-asking", -4, [.grow, .noScript]) { try $0.restore() },
    ]

    /// The commands that only nodes and imports send.
    static let ofStore = [
        Command("lockstep.unwatch", -2, .write, keys: .all) { $0.endWatches() },
        Command("lockstep.position", 2) {
            $0.reply.string($0.keys.state.positions[$0.arguments.all[1]] ?? "")
        },
        Command("lockstep.advance", 4, .write) { try $0.advance() },
    ]
}

extension Interpreter {
    fileprivate func dump() throws {
        let value = try keys.entry(arguments.next())?.value
        try checkRoom(forPageBytes: value?.pageBytes ?? 0)
        reply.string(try value.map { try DumpWriter.payload(of: $0) })
    }

    fileprivate func restore() throws {
        let key = try arguments.next()
        let time = try arguments.integer()
        let payload = try arguments.next()
        var replaces = false
        var form = DeadlineForm.milliseconds
        while let option = arguments.option() {
            switch option {
            case "REPLACE": replaces = true
            case "ABSTTL": form = .unixMilliseconds
            // These are hints for eviction, which tools pass on. A restored key counts as just used.
            case "IDLETIME", "FREQ":
                _ = try arguments.integer(atLeast: 0, or: CommandError("Invalid \(option) value, must be >= 0"))
            default: throw CommandError.syntax
            }
        }
        guard try replaces || keys.entry(key) == nil else {
            throw CommandError(code: "BUSYKEY", "Target key name already exists.")
        }
        guard time >= 0, let deadline = form.deadline(time, now: keys.now) else {
            throw CommandError("Invalid TTL value, must be >= 0")
        }
        // Only a caller other than a server can send bytes that do not decode.
        switch try? WireReader.value(in: payload.bytes) as DumpPayload.Decoded {
        case .value(let value) where value.isWhole: try keys.set(key, to: value, deadline: time == 0 ? nil : deadline)
        case .error(let text): throw CommandError(text: text)
        case .value, nil: throw CommandError.syntax
        }
        reply.ok()
    }

    fileprivate func endWatches() {
        for key in arguments.rest() { keys.unwatch(key) }
        reply.ok()
    }

    fileprivate func advance() throws {
        let key = try arguments.next()
        let present = keys.state.positions[key] ?? ""
        guard try arguments.next() == present else { throw CommandError.importRunning }
        let next = try arguments.next()
        keys.state.positions[key] = next.isEmpty ? nil : next
        reply.ok()
    }
}
