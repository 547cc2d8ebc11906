import LockstepFabric
import Logging

@testable import Lockstep

/// A cluster on three hosts, each with an RDMA device of its own.
struct Rig {
    let hosts: RDMAHosts
    let cluster: String

    /// Everything takes many times as long in a guest that is emulated.
    let failureTimeout: Duration

    init(
        _ cluster: String = "rig-\(UInt64.random(in: .min ... .max))", failureTimeout: Duration = .seconds(3)
    ) throws {
        hosts = try RDMAHosts()
        self.cluster = cluster
        self.failureTimeout = failureTimeout
    }

    func configuration(_ node: String, on host: Int, fabric: FabricChoice = .verbs(.plaintext)) -> NodeConfiguration {
        var configuration = NodeConfiguration(cluster: cluster, name: node, expecting: 3)
        configuration.fabric = fabric
        let isSeed = ["a", "b", "c"].contains(node)
        configuration.listen = NodeAddress(hosts.address(of: host), port: isSeed ? 7400 : 0)
        configuration.seeds = (1...3).map { NodeAddress(hosts.address(of: $0), port: 7400) }
        configuration.failureTimeout = failureTimeout
        configuration.isAloneOnHost = true
        configuration.rdmaStandIn = hosts.standInFolder
        configuration.key = .secret(Array(cluster.utf8) + repeatElement(0, count: 16))
        // The nodes share their cores with each other, and with other tests.
        configuration.spinTime = .microseconds(100)
        return configuration
    }

    func join(_ node: String, on host: Int) async throws -> Node {
        try await join(configuration(node, on: host))
    }

    /// Joins, and prints the node's log: a member's silence in an emulated guest is hard to reproduce.
    func join(_ configuration: NodeConfiguration) async throws -> Node {
        let logger = Logger(label: configuration.name) { StreamLogHandler.standardError(label: $0) }
        return try await Node.join(configuration, logger: logger)
    }

    /// Nodes a, b and c on the hosts 1, 2 and 3.
    func found(
        rejoin: NodeConfiguration.Rejoin = .never, fabric: FabricChoice = .verbs(.plaintext),
        configure: @Sendable (inout NodeConfiguration) -> Void = { _ in }
    ) async throws -> [Node] {
        func join(_ node: String, on host: Int) async throws -> Node {
            var configuration = configuration(node, on: host, fabric: fabric)
            configuration.rejoin = rejoin
            configure(&configuration)
            return try await self.join(configuration)
        }
        async let a = join("a", on: 1)
        async let b = join("b", on: 2)
        async let c = join("c", on: 3)
        return try await [a, b, c]
    }
}
