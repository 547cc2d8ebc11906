import Lockstep
import LockstepShards
import LockstepStore

// `CLUSTER`, for clients that route by slot. Every node accepts every key, so their routing only saves a hop and spreads the load.
extension Session {
    private struct Endpoint {
        let id: String
        let address: NodeAddress
        var slots: [Range<Int>] = []

        var slotCount: Int { slots.reduce(0) { $0 + $1.count } }
    }

    /// Throws unless `cluster-enabled` is set. Some clients switch to their cluster mode if these commands succeed.
    func checkClusterMode() throws {
        guard !server.isCluster else { return }
        throw CommandError("This instance has cluster support disabled")
    }

    func describeCluster(_ arguments: inout Arguments) async throws {
        let action = try arguments.next().uppercased
        if action != "KEYSLOT" { try checkClusterMode() }
        let ownID = Self.id(ofNode: server.node.configuration.name)
        switch action {
        case "KEYSLOT": reply.integer(try arguments.next().keyPosition.slot)
        case "MYID": reply.string(ByteString(ownID))
        case "SLOTS":
            let endpoints = try await endpoints()
            // A client forgets the nodes that the reply does not name, and could then not fail over.
            let standbys = endpoints.filter(\.slots.isEmpty)
            let ranges = endpoints.flatMap { endpoint in endpoint.slots.map { ($0, endpoint) } }
            reply.array(ranges.count)
            for (slots, endpoint) in ranges.sorted(by: { $0.0.lowerBound < $1.0.lowerBound }) {
                let listed = [endpoint] + (slots.lowerBound == 0 ? standbys : [])
                reply.array(2 + listed.count)
                reply.integer(slots.lowerBound)
                reply.integer(slots.upperBound - 1)
                for endpoint in listed {
                    reply.array(3)
                    reply.field(ByteString(endpoint.address.host), number: endpoint.address.port)
                    reply.string(ByteString(endpoint.id))
                }
            }
        case "NODES":
            let lines = try await endpoints().map { endpoint in
                let slots = endpoint.slots.map { " \($0.lowerBound)-\($0.upperBound - 1)" }.joined()
                let address = endpoint.address
                let flags = endpoint.id == ownID ? "myself,master" : "master"
                return "\(endpoint.id) \(address.host):\(address.port)@0 \(flags) - 0 0 0 connected\(slots)\n"
            }
            reply.text(lines.joined())
        default:
            let endpoints = try await endpoints()
            let fields = [
                "state:ok", "slots_assigned:\(KeyPosition.slotCount)", "slots_ok:\(KeyPosition.slotCount)",
                "slots_pfail:0", "slots_fail:0",
                "known_nodes:\(endpoints.count)", "size:\(endpoints.count { !$0.slots.isEmpty })",
            ]
            reply.text(fields.map { "cluster_\($0)\r\n" }.joined())
        }
    }

    /// Returns the 40 hexadecimal digits that clients expect as the name of a node.
    static func id(ofNode name: String) -> String { ByteString(name).sha1.description }

    /// Returns the servers of all nodes. Each run of slots goes to the replica that has the fewest slots so far, so all nodes choose the same one.
    private func endpoints() async throws -> [Endpoint] {
        let addresses = try await server.broadcaster.group.addresses()
        let members = server.broadcaster.group.group.members.filter { addresses[$0.incarnation] != nil }.sorted {
            $0.name < $1.name
        }
        var endpoints = members.compactMap { member in
            addresses[member.incarnation].map { Endpoint(id: Self.id(ofNode: member.name), address: $0) }
        }
        for (slots, shard) in try await server.dispatcher.runner.layout where !members.isEmpty {
            let replicas = try await server.dispatcher.shard(shard).replicas.map(\.incarnation)
            let candidates = members.indices.filter { replicas.contains(members[$0].incarnation) }
            let leastLoaded = candidates.min { endpoints[$0].slotCount < endpoints[$1].slotCount }
            // Any node accepts the keys of a shard whose replicas have no server.
            endpoints[leastLoaded ?? 0].slots.append(slots)
        }
        return endpoints
    }
}
