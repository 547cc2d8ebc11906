/// A category of commands, such as `@read` in an ACL. Scripts are checked on every replica, so a change needs a new level of ``StoreShard``.
package enum CommandCategory: String, CaseIterable, Codable, Sendable {
    case keyspace, read, write, set, sortedset, list, hash, string, bitmap, hyperloglog, geo, stream, pubsub, admin,
        fast, slow, blocking, dangerous, connection, transaction, scripting

    /// Returns whether the category has a command, whose name is in lower case and includes its subcommand, as in `client|kill`.
    package func contains(_ fullName: String, of command: Command) -> Bool {
        guard self != .slow else { return !Self.fast.contains(fullName, of: command) }
        let members = Self.members[self] ?? []
        return members.contains(fullName) || !command.subcommands.isEmpty && members.contains(command.name)
    }

    private static let members = Dictionary(uniqueKeysWithValues: allCases.map { ($0, Set($0.names)) })

    private var names: [String] {
        func of(_ commands: [Command], where isIncluded: (Command) -> Bool = { _ in true }) -> [String] {
            commands.filter(isIncluded).map(\.name)
        }
        let ofData = Command.all.filter { !(of(Command.scripting) + ["watch", "info"]).contains($0.name) }
        let sorts = ["sort", "sort_ro"]
        return switch self {
        case .keyspace:
            of(Command.generic + Command.dumps) { !(sorts + ["watch", "info", "memory"]).contains($0.name) }
        case .read: of(ofData) { !$0.flags.contains(.write) }
        case .write:
            of(ofData) { $0.flags.contains(.write) }
                + .init(words: "function|load function|delete function|flush function|restore")
        case .set: of(Command.sets) + sorts
        case .sortedset: of(Command.sortedSets) + sorts
        case .list: of(Command.lists) + sorts
        case .hash: of(Command.hashes)
        case .string: of(Command.strings)
        case .bitmap: of(Command.bitmaps) { !$0.name.hasPrefix("pf") }
        case .hyperloglog: of(Command.bitmaps) { $0.name.hasPrefix("pf") }
        case .geo: of(Command.locations)
        case .stream: of(Command.streams + Command.consumerGroups)
        case .blocking: of(ofData) { $0.awaits != nil } + ["wait", "waitaof"]
        case .pubsub:
            .init(
                words: "publish spublish pubsub subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe")
        case .transaction: .init(words: "multi exec discard watch unwatch")
        case .scripting: .init(words: "eval eval_ro evalsha evalsha_ro script fcall fcall_ro function")
        case .connection:
            .init(
                words:
                    "asking auth client command echo hello ping quit readonly readwrite reset select sentinel wait waitaof"
            )
        case .admin: .init(words: Self.adminNames)
        case .dangerous:
            Self.admin.names + sorts + .init(words: "flushall flushdb info keys restore restore-asking swapdb")
        case .fast: .init(words: Self.fastNames)
        case .slow: []
        }
    }

    private static let adminNames = """
        acl|deluser acl|dryrun acl|getuser acl|list acl|log acl|save acl|setuser acl|users bgsave client|kill client|list
        client|no-evict client|pause client|unblock client|unpause config lastsave latency monitor replconf role save slowlog sync
        """

    private static let fastNames = """
        append asking auth bitfield_ro bzpopmax bzpopmin dbsize decr decrby delex delifeq discard echo exists expire expireat
        expiretime get getbit getdel getex getset hdel hello hexists hexpire hexpireat hexpiretime hget hgetdel hgetex hincrby
        hincrbyfloat hlen hmget hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hset hsetex hsetnx hstrlen httl incr incrby
        incrbyfloat lastsave llen lpop lpush lpushx mget move multi persist pexpire pexpireat pexpiretime pfadd ping pttl publish
        quit readonly readwrite renamenx reset role rpop rpush rpushx sadd scard select setnx sismember smismember smove spop
        spublish srem strlen swapdb time touch ttl type unlink unwatch watch xack xadd xautoclaim xclaim xdel xlen xsetid zadd zcard
        zcount zincrby zlexcount zmscore zpopmax zpopmin zrank zrem zrevrank zscore
        """
}

extension [String] {
    package init(words: String) { self = words.split(whereSeparator: \.isWhitespace).map(String.init) }
}
