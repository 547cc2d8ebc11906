import Lockstep

extension Node {
    /// Connects a client to this node's test cluster.
    package func connectClient(_ configure: (inout ClientConfiguration) -> Void = { _ in }) async throws -> Client {
        var client = ClientConfiguration(cluster: configuration.cluster)
        client.key = configuration.key
        client.seeds = configuration.seeds
        client.security = .plaintext
        configure(&client)
        return try await Client.connect(client)
    }
}
