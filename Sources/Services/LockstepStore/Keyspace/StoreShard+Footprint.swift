@_spi(Services) import LockstepShards

// Tells the runtime which keys a call may use, so that a read waits only for the writes to its own keys.
//
// Such a read may see an earlier `lastVersion`. That does no harm, because a read as of a later version is repeated as an update.
extension StoreShard: LocalKeysUser {
    static let methodNames = Dictionary(uniqueKeysWithValues: schema.methods.map { ($0.number, $0.name) })

    static func footprint(of call: inout Delivery) throws -> KeyFootprint {
        switch methodNames[call.method] {
        case "run(_:)", "free(_:)", "run(_:with:)", "free(_:with:)", "read(_:_:with:)":
            footprint(of: try call.argument() as [Request])
        // This call has the reads of many clients, so the interpreter decides for each command.
        case "read(_:_:)": .keys([])
        case "sweep(_:)": .keys((try call.argument() as [Key]).map(\.keyPosition))
        case "evict(_:)": .keys((try call.argument() as [EvictionCandidate]).map(\.key.keyPosition))
        case "put(_:for:lifetime:if:)", "remove(_:if:)", "get(_:asOf:_:)", "getInOrder(_:asOf:)": .namedKeys
        default: .wholeShard
        }
    }

    /// The keys that a request only reads or watches count too, because an update removes them if they have expired.
    private static func footprint(of requests: [Request]) -> KeyFootprint {
        var table = Interpreter.table
        var positions: [KeyPosition] = []
        for request in requests {
            positions += (request.watched ?? []).map(\.key.keyPosition)
            for words in request.commands {
                // A malformed command uses no key.
                guard let command = try? table.command(of: words) else { continue }
                guard command.declaresAllKeys else { return .wholeShard }
                positions += command.positions(in: words)
            }
        }
        return .keys(positions)
    }
}
