import Lockstep

/// Measures the calls of a client on this host, through its socket.
func measureClient(_ count: Int, on nodes: [Node]) async throws {
    _ = try await nodes.host { try await $0.host("sum") { Sum(actorSystem: $0) } }
    var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
    configuration.key = nodes[0].configuration.key
    let client = try await Client.connect(configuration)
    let sum = try await client.group(Sum.self, "sum")
    try await report("a client's update, awaited", calls: count) { count in
        for _ in 0..<count { _ = try await sum.add(1) }
    }
    try await report("a client's update, pipelined", calls: count) { count in
        try await pipeline(count) { _ in try await sum.pipeline.add(1) }
    }
    await client.close()
}
