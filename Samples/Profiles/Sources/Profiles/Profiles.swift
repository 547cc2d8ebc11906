import Lockstep
import LockstepRedis
import LockstepStore

struct Profile: Codable, StoreValue {
    let city: String
}

/// Counts the users of each city. A trigger calls it for each change of a profile, whichever client has made the change.
@Replicated
distributed actor Census: KeyChangeReceiver {
    private var cities = ReplicatedMap<String, String>()
    private var counts = ReplicatedSortedMap<String, Int>()

    distributed func receive(_ change: KeyChange) {
        if let former = cities[change.key] { counts[former, default: 0] -= 1 }
        cities[change.key] = try? change.value(as: Profile.self)?.city
        if let city = cities[change.key] { counts[city, default: 0] += 1 }
    }

    @Query
    distributed func summary() -> String {
        counts.filter { $0.value > 0 }.map { "\($0) \($1)" }.joined(separator: ", ")
    }
}

@main
enum Profiles {
    static func main() async throws {
        guard CommandLine.arguments.count == 3, let port = Int(CommandLine.arguments[2]) else {
            return print("usage: Profiles NAME PORT")
        }
        let name = CommandLine.arguments[1]
        let node = try await Node.join(
            NodeConfiguration(cluster: "profiles", name: name, expecting: 3, dataDirectory: "data/\(name)"))
        let census = try await node.host("census", options: GroupOptions(durability: .everyMember)) {
            Census(actorSystem: $0)
        }
        let store = try await node.namespace()
        try await store.addTrigger("census", prefix: "user:", calling: census)
        let server = try await RedisServer(
            serving: store, on: node, .init(listen: NodeAddress("127.0.0.1", port: port)))
        Task {
            var last: String?
            while true {
                last = try await census.wait(timeout: .seconds(86_400)) {
                    let summary = try await $0.summary()
                    return summary == last ? nil : summary
                }
                print("The census is: \(last ?? "")")
            }
        }
        try await node.run()
        await server.close()
    }
}
