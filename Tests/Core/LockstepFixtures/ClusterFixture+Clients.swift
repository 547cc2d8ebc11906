@testable import Lockstep

extension ClusterFixture {
    var clientConfiguration: ClientConfiguration {
        var configuration = ClientConfiguration(cluster: name)
        configuration.seeds = seeds
        configuration.security = security("client")
        return configuration
    }

    func connect() async throws -> Client { try await Client.connect(clientConfiguration, logger: log.logger) }

    /// A session whose client says no more.
    func openSession(timeout: Duration) async throws -> RawClient {
        let raw = try await RawClient(to: ClientAddress(cluster: name, node: "a"), in: name)
        try await raw.open("ledger", Ledger.schema, timeout: timeout)
        return raw
    }
}
