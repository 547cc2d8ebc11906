import Lockstep
import LockstepStore

// `SENTINEL`. All nodes name the oldest server as the primary. An outdated answer does no harm, because every node takes writes.
extension Session {
    func answerAsSentinel(_ arguments: inout Arguments) async throws {
        let action = arguments.option()
        let ownName = server.node.configuration.name
        guard action != "MYID" else { return reply.string(ByteString(Self.id(ofNode: ownName))) }
        // Some clients give up at an error, but all go on to the next sentinel if this one closes the connection.
        guard server.dispatcher.isInContact, let servers = try? await server.broadcaster.servers(),
            let primary = servers.first
        else { return isLeaving = true }
        let name = server.settings[.sentinelName]
        guard try arguments.isEmpty || arguments.next().excerpt == name else {
            if action == "GET-MASTER-ADDR-BY-NAME" { return reply.nullArray() }
            throw CommandError(
                "No such master with that name. The store's name is '\(name)', which `CONFIG SET sentinel-name` changes."
            )
        }
        func describe(_ node: (name: String, address: NodeAddress), as role: String) {
            let fields: KeyValuePairs = [
                "name": role == "master" ? name : node.name, "ip": node.address.host, "port": "\(node.address.port)",
                "runid": Self.id(ofNode: node.name),
                "flags": role, "num-slaves": "0", "num-other-sentinels": "\(servers.count - 1)",
                "quorum": "\(servers.count / 2 + 1)",
            ]
            reply.map(fields.count)
            for (field, value) in fields { reply.field(ByteString(field), ByteString(value)) }
        }
        switch action {
        case "GET-MASTER-ADDR-BY-NAME", "GET-PRIMARY-ADDR-BY-NAME":
            reply.strings([ByteString(primary.address.host), ByteString(primary.address.port)])
        case "MASTER", "PRIMARY": describe(primary, as: "master")
        case "MASTERS", "PRIMARIES":
            reply.array(1)
            describe(primary, as: "master")
        case "SENTINELS":
            let others = servers.filter { $0.name != ownName }
            reply.array(others.count)
            for other in others { describe(other, as: "sentinel") }
        // No node has the role of a replica.
        default: reply.array(0)
        }
    }
}
