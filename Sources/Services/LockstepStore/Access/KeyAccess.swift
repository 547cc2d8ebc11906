/// The ways in which a command uses a key. A command that learns only of a key's existence or size needs either right.
package struct KeyAccess: OptionSet, Codable, Sendable, Hashable {
    package let rawValue: Int
    package init(rawValue: Int) { self.rawValue = rawValue }

    package static let read = KeyAccess(rawValue: 1)
    package static let write = KeyAccess(rawValue: 2)
    package static let both: KeyAccess = [read, write]
}

extension Command {
    /// Returns the use of each of ``keys(in:)``, where the last element stands for all further keys.
    func accesses(in words: [ByteString]) -> [KeyAccess] {
        func has(_ options: ByteString..., from start: Int) -> Bool {
            words.dropFirst(start).contains { options.contains($0.uppercased) }
        }
        return switch name {
        case "set": [has("GET", "IFEQ", "IFNE", from: 3) ? .both : .write]
        case "bitfield": [has("SET", "INCRBY", from: 2) ? .both : .read]
        default: Self.accessesByName[name] ?? [flags.contains(.write) ? .both : .read]
        }
    }

    private static let accessesByName: [String: [KeyAccess]] = {
        let table: KeyValuePairs<[KeyAccess], String> = [
            [[]]: "exists hexists hlen hstrlen llen memory scard sismember strlen touch type watch xlen zcard",
            [.write]: """
            append del expire expireat geoadd hdel hexpire hexpireat hmset hpersist hpexpire hpexpireat hset hsetex hsetnx linsert
            lpush lpushx lrem lset ltrim mset msetex msetnx persist pexpire pexpireat pfadd psetex restore rpush rpushx sadd setex
            restore-asking setnx setrange srem unlink xack xadd xdel xgroup xsetid xtrim zadd zrem zremrangebylex zremrangebyrank zremrangebyscore
            """,
            [.write, .read]:
                "bitop geosearchstore sdiffstore sinterstore sunionstore zdiffstore zinterstore zrangestore zunionstore",
            [.both, .write]: "blmove brpoplpush lmove rename renamenx rpoplpush smove",
            [.read, .write]: "copy georadius georadiusbymember sort",
            [.both, .read]: "pfmerge",
            [.read]: "xreadgroup",
        ]
        return Dictionary(
            uniqueKeysWithValues: table.flatMap { accesses, names in [String](words: names).map { ($0, accesses) } })
    }()
}
