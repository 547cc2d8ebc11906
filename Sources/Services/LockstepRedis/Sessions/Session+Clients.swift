import LockstepStore
import NIOCore

// `CLIENT`, which sees the connections of this node only.
extension Session {
    func manageClients(_ arguments: inout Arguments) throws {
        let action = try arguments.next().uppercased
        switch action {
        case "ID": reply.integer(id)
        case "GETNAME": reply.string(labels["name"].map { ByteString($0) })
        case "SETNAME":
            try setLabel("name", to: arguments.next())
            reply.ok()
        case "SETINFO":
            let attribute = try arguments.next().excerpt
            guard ["lib-name", "lib-ver"].contains(attribute.lowercased()) else {
                throw CommandError("Unrecognized option '\(attribute)'")
            }
            try setLabel(attribute.lowercased(), to: arguments.next())
            reply.ok()
        case "INFO": reply.text(summary)
        case "LIST": reply.text(try sessions(matching: &arguments, skippingSelf: false).map(\.summary).joined())
        case "KILL": try kill(&arguments)
        case "UNBLOCK": try unblock(&arguments)
        case "PAUSE":
            let milliseconds = try arguments.integer(
                atLeast: 0, or: CommandError("timeout is not an integer or out of range"))
            let holdsReads = try arguments.isEmpty || arguments.choice("ALL", "WRITE")
            server.pause = (.now() + TimeAmount(clampingMilliseconds: milliseconds), holdsReads)
            reply.ok()
        case "UNPAUSE":
            server.pause = nil
            reply.ok()
        case "TRACKING":
            guard try arguments.choice("OFF", "ON") else {
                throw CommandError(
                    "The store has no client-side caching, because a cached read would not be linearizable. Turn the client's cache off."
                )
            }
            reply.ok()
        case "GETREDIR": reply.integer(-1)
        case "TRACKINGINFO":
            reply.map(3)
            reply.string("flags")
            reply.strings(["off"])
            reply.field("redirect", number: -1)
            reply.string("prefixes")
            reply.array(0)
        case "REPLY":
            let mode = arguments.option()
            guard ["ON", "OFF", "SKIP"].contains(mode) else { throw CommandError.syntax }
            if mode == "SKIP" { skipsNextReply = !hasRepliesOff } else { hasRepliesOff = mode == "OFF" }
            if mode == "ON" { reply.ok() }
        default:
            // `NO-EVICT` concerns `maxmemory-clients`, which the store does not have.
            let isOn = try arguments.choice("ON", "OFF")
            if action == "NO-TOUCH" { touchesKeys = !isOn }
            reply.ok()
        }
    }

    func setLabel(_ label: String, to value: ByteString) throws(CommandError) {
        guard value.count <= 1024, value.allSatisfy({ (33...126).contains($0) }) else {
            throw CommandError(
                "\(label == "name" ? "Client names" : label) cannot contain spaces, newlines or special characters.")
        }
        labels[label] = value.isEmpty ? nil : value.description
    }

    private static func text(of address: SocketAddress?) -> String {
        "\(address?.ipAddress ?? ""):\(address?.port ?? 0)"
    }

    var address: String { Self.text(of: connection.channel.remoteAddress) }
    private var age: Int { Int((ContinuousClock.now - started) / .seconds(1)) }

    /// The client's line in `CLIENT LIST`.
    var summary: String {
        let flags =
            (subscriber.topics.isEmpty ? "" : "P") + (transaction == nil ? "" : "x")
            + (waiter?.isBlocked == true ? "b" : "")
        let counts = Topic.Kind.allCases.map { kind in
            "\(kind.prefix)sub=\(subscriber.topics.count { $0.kind == kind })"
        }
        return """
            id=\(id) addr=\(address) laddr=\(Self.text(of: connection.channel.localAddress)) \
            fd=\(id) name=\(labels["name"] ?? "") age=\(age) idle=\((NIODeadline.now() - connection.lastInput).nanoseconds / 1_000_000_000) \
            flags=\(flags.isEmpty ? "N" : flags) db=\(database) \(counts.joined(separator: " ")) \
            multi=\(transaction?.commands.count ?? -1) watch=\(watched.count) qbuf=0 qbuf-free=0 argv-mem=0 \
            multi-mem=\(connection.heldBytes) obl=0 oll=0 omem=\(connection.unsentBytes) tot-mem=\(connection.bufferedBytes) events=r \
            cmd=\(lastCommand?.name ?? "NULL") user=\(userName) redir=-1 resp=\(reply.usesRESP3 ? 3 : 2) \
            lib-name=\(labels["lib-name"] ?? "") lib-ver=\(labels["lib-ver"] ?? "")

            """
    }

    /// Returns the sessions that pass the filters of `CLIENT LIST` or `CLIENT KILL`, by their numbers.
    private func sessions(matching arguments: inout Arguments, skippingSelf: Bool) throws -> [Session] {
        var chosen = server.sessions.values.filter { !$0.connection.isClosed }.sorted { $0.id < $1.id }
        var skipsSelf = skippingSelf
        while let filter = arguments.option() {
            let value = try arguments.next()
            switch filter {
            case "ID":
                var ids = [try value.integer ?? CommandError("Invalid client ID").thrown()]
                while !arguments.isEmpty, arguments.all[arguments.index].integer != nil {
                    ids.append(try arguments.integer())
                }
                chosen.removeAll { !ids.contains($0.id) }
            case "ADDR": chosen.removeAll { $0.address != value.description }
            case "LADDR": chosen.removeAll { Self.text(of: $0.connection.channel.localAddress) != value.description }
            case "USER":
                guard server.users[value] != nil else { throw CommandError("No such user '\(value.excerpt)'") }
                chosen.removeAll { $0.userName != value }
            case "MAXAGE":
                let leastAge = value.integer ?? .max
                chosen.removeAll { $0.age < leastAge }
            case "SKIPME": skipsSelf = value.uppercased == "YES"
            case "TYPE":
                guard ["NORMAL", "PUBSUB", "MASTER", "PRIMARY", "SLAVE", "REPLICA"].contains(value.uppercased) else {
                    throw CommandError("Unknown client type '\(value.excerpt)'")
                }
                chosen.removeAll { value.uppercased != ($0.subscriber.topics.isEmpty ? "NORMAL" : "PUBSUB") }
            default: throw CommandError.syntax
            }
        }
        return chosen.filter { !skipsSelf || $0 !== self }
    }

    private func kill(_ arguments: inout Arguments) throws {
        let isOldForm = arguments.count == 1
        var filters = isOldForm ? Arguments(["ADDR", try arguments.next()], from: 0) : arguments
        let chosen = try sessions(matching: &filters, skippingSelf: !isOldForm)
        for session in chosen { if session === self { isLeaving = true } else { session.connection.close() } }
        guard isOldForm else { return reply.integer(chosen.count) }
        guard !chosen.isEmpty else { throw CommandError("No such client") }
        reply.ok()
    }

    private func unblock(_ arguments: inout Arguments) throws {
        let id = try arguments.integer()
        let isError = try !arguments.isEmpty && arguments.choice("ERROR", "TIMEOUT")
        guard let waiter = server.sessions[id]?.waiter, waiter.isBlocked else { return reply.flag(false) }
        waiter.interruption = isError ? .error : .timeout
        waiter.signal.send()
        reply.flag(true)
    }
}
