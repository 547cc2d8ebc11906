@_spi(Services) import LockstepShards

/// The choice of keyspace notifications, and their way to the subscribers.
@Wire
package struct Notifications: Codable, Sendable {
    /// A change of a key that has yet to get its events.
    struct Change {
        let key: Key
        /// The kinds of the value before and after the change; nil for an absent key.
        let former: ValueKind?
        let present: ValueKind?
    }

    /// An event, with the letter of its class in `notify-keyspace-events`.
    typealias Event = (name: String, class: Character)

    /// The letters of `notify-keyspace-events`, without the abbreviation `A`.
    let classes: String
    let receiver: Callback<Publisher.Delivery>

    package init(classes: String, receiver: Callback<Publisher.Delivery>) {
        self.classes = classes
        self.receiver = receiver
    }

    func messages(for event: Event, of key: Key) -> [Notice] {
        guard classes.contains(event.class) else { return [] }
        let ofKey = Notice.message(
            ByteString(event.name), channel: ByteString(Array("__keyspace@\(key.database)__:".utf8) + key.name.bytes),
            isSharded: false)
        let ofEvent = Notice.message(
            key.name, channel: ByteString("__keyevent@\(key.database)__:\(event.name)"), isSharded: false)
        return (classes.contains("K") ? [ofKey] : []) + (classes.contains("E") ? [ofEvent] : [])
    }

    /// Returns the key that a message is about; nil if the message is no notification.
    package static func key(of message: ByteString, on channel: ByteString) -> ByteString? {
        if channel.starts(with: "__keyevent@".utf8) { return message }
        guard channel.starts(with: "__keyspace@".utf8), let colon = channel.firstIndex(of: UInt8(ascii: ":")) else {
            return nil
        }
        return channel.part(colon + 1..<channel.count)
    }

    /// Returns Valkey's events for a change by a command.
    ///
    /// - Parameter isFirst: True for the command's first change. A move changes its destination first, except for `SMOVE`.
    static func events(of change: Change, by name: String, _ words: [ByteString], isFirst: Bool) -> [Event] {
        let letters: [ValueKind?: Character] = [
            .string: "$", .list: "l", .set: "s", .hash: "h", .sortedSet: "z", .stream: "t",
        ]
        let isRemoved = change.present == nil
        let deletion: [Event] = isRemoved ? [("del", "g")] : []
        func typed(_ names: String...) -> [Event] {
            names.map { ($0, letters[change.present ?? change.former] ?? "g") } + deletion
        }
        func has(_ options: ByteString..., in range: ArraySlice<ByteString>) -> Bool {
            range.contains { options.contains($0.uppercased) }
        }
        func expires(_ range: ArraySlice<ByteString>) -> Bool { has("EX", "PX", "EXAT", "PXAT", in: range) }
        switch name {
        case "flushall", "flushdb": return []
        case "del", "unlink", "getdel", "delifeq", "delex": return deletion
        case "expire", "pexpire", "expireat", "pexpireat", "getex", "persist":
            return [
                isRemoved
                    ? ("expired", "x")
                    : (words.count == 2 || has("PERSIST", in: words[2...]) ? "persist" : "expire", "g")
            ]
        case "rename", "renamenx", "move", "copy":
            return [("\(name == "renamenx" ? "rename" : name)_\(isRemoved ? "from" : "to")", "g")]
        case "restore", "restore-asking": return isRemoved ? deletion : [Event("restore", "g")]
        case "set" where expires(words.dropFirst(3)), "msetex" where expires(words.suffix(3)), "setex", "psetex":
            return isRemoved ? [("expired", "x")] : [("set", "$"), ("expire", "g")]
        case "lmove", "blmove":
            return typed((words[isFirst ? 4 : 3].uppercased == "LEFT" ? "l" : "r") + (isFirst ? "push" : "pop"))
        case "rpoplpush", "brpoplpush": return typed(isFirst ? "lpush" : "rpop")
        case "lmpop", "blmpop": return typed(has("LEFT", in: words.suffix(3)) ? "lpop" : "rpop")
        case "zmpop", "bzmpop": return typed(has("MIN", in: words.suffix(3)) ? "zpopmin" : "zpopmax")
        case "smove": return typed(isFirst ? "srem" : "sadd")
        case "zadd" where has("INCR", in: words.dropFirst(2).dropLast(2).prefix(4)): return typed("zincr")
        case "hsetex" where expires(words[2...].prefix(3)): return typed("hset", "hexpire")
        case "hgetex": return typed(expires(words[2...2]) ? "hexpire" : "hpersist")
        case "xgroup": return typed("xgroup-\(words[1].excerpt.lowercased())")
        default:
            let event = otherNames[name] ?? name
            return isRemoved && (event.hasSuffix("store") || name == "bitop") ? deletion : typed(event)
        }
    }

    /// The events that are not named after their commands.
    private static let otherNames = [
        "setnx": "set", "getset": "set", "mset": "set", "msetnx": "set", "msetex": "set", "bitop": "set",
        "incr": "incrby", "decr": "incrby", "decrby": "incrby",
        "bitfield": "setbit", "pfmerge": "pfadd", "lpushx": "lpush", "rpushx": "rpush", "blpop": "lpop",
        "brpop": "rpop", "sort": "sortstore",
        "hmset": "hset", "hsetnx": "hset", "hsetex": "hset", "hgetdel": "hdel", "hpexpire": "hexpire",
        "hexpireat": "hexpire", "hpexpireat": "hexpire",
        "zincrby": "zincr", "bzpopmin": "zpopmin", "bzpopmax": "zpopmax", "geoadd": "zadd",
        "georadius": "georadiusstore", "georadiusbymember": "georadiusstore",
    ]
}

extension Keyspace {
    func notify(_ event: Notifications.Event, of key: Key) {
        guard isNotifying, let messages = settings.server?.notifications?.messages(for: event, of: key) else { return }
        consequences.notifications += messages
    }

    /// Sends the events of the changes that a command has just made.
    func notifyChanges(by name: String, _ words: [ByteString]) {
        var changes = Array(exchange(&consequences.unnamed, with: []).enumerated())
        for (_, change) in changes where change.former == nil { notify(("new", "n"), of: change.key) }
        if name.hasPrefix("rename") || name == "move" { changes.reverse() }
        for (index, change) in changes {
            for event in Notifications.events(of: change, by: name, words, isFirst: index == 0) {
                notify(event, of: change.key)
            }
        }
    }

    /// Lets a command have its event even if the key keeps its version, as after `HSET` of the present value.
    func ensureEvent(of name: ByteString) {
        guard isNotifying, consequences.unnamed.isEmpty, let kind = entries[name]?.value.kind else { return }
        consequences.unnamed.append(.init(key: Key(name, in: database), former: kind, present: kind))
    }
}
