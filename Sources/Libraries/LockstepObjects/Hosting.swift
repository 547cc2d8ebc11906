@_spi(Services) import Lockstep
import LockstepShards

private let objectsName: GroupID = "python.objects"

extension Node {
    /// Hosts the objects of all replicated Python classes, or returns those that this node hosts already. They are durable if the node has
    /// a data directory.
    package func objects(placement: ReplicaPlacement = .everyone) async throws -> ReplicatedObject.Sharded {
        try await nodeLocal { node in
            var options = GroupOptions(durability: node.configuration.dataDirectory == nil ? .inMemory : .everyMember)
            // States travel as bytes, which all programs decode alike.
            options.assumesEqualBuilds = true
            options.allowedAtMemoryLimit = ["remove", "leaveQueue"]
            return try await node.host(objectsName, placement: placement, options: options) {
                ReplicatedObject(actorSystem: $0)
            }
        }
    }
}

extension Client {
    /// Returns the objects of all replicated Python classes.
    package func objects() async throws -> ReplicatedObject.Sharded {
        try await shards(ReplicatedObject.self, objectsName)
    }
}
