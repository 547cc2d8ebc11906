import Distributed
import LockstepShards

struct Plain: Codable, Hashable {}

@Replicated(key: Plain.self)
// error @-1: type 'PlainActorKey' does not conform to protocol 'KeyedActor'
distributed actor PlainActorKey {
    private var last: Plain?

    distributed func touch() {
        last = key
        timer("again", at: context.date).touch()
    }
}

func touch(on node: Node) async throws {
    let actors = try await node.host("plain", shards: 2) { PlainActorKey(actorSystem: $0) }
    try await actors[Plain()].touch()
}
