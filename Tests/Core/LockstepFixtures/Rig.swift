import Foundation
import LockstepFabric
import Logging
import Testing

@testable import Lockstep

/// Three hosts, each with a device of its own, in one kernel.
struct Rig {
    static var isHere: Bool { Set(RDMAPort.all().map(\.device)).isSuperset(of: ["rdma1", "rdma2", "rdma3"]) }

    let cluster: String

    /// Everything takes many times as long in a guest that is emulated.
    let failureTimeout: Duration

    init(
        _ cluster: String = "rig-\(UInt64.random(in: .min ... .max))", failureTimeout: Duration = .seconds(3)
    ) {
        self.cluster = cluster
        self.failureTimeout = failureTimeout
    }

    func configuration(_ node: String, on host: Int, fabric: FabricChoice = .verbs(.plaintext)) -> NodeConfiguration {
        var configuration = NodeConfiguration(cluster: cluster, name: node, expecting: 3)
        configuration.fabric = fabric
        let isSeed = ["a", "b", "c"].contains(node)
        configuration.listen = NodeAddress("10.77.0.\(host)", port: isSeed ? 7400 : 0)
        configuration.seeds = (1...3).map { NodeAddress("10.77.0.\($0)", port: 7400) }
        configuration.failureTimeout = failureTimeout
        // All of it is locked, for the node itself and for each peer.
        configuration.regionBytes = 16 << 20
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
    func found(rejoin: NodeConfiguration.Rejoin = .never) async throws -> [Node] {
        func join(_ node: String, on host: Int) async throws -> Node {
            var configuration = configuration(node, on: host)
            configuration.rejoin = rejoin
            return try await self.join(configuration)
        }
        async let a = join("a", on: 1)
        async let b = join("b", on: 2)
        async let c = join("c", on: 3)
        return try await [a, b, c]
    }

    /// Pulls a host's cable, or plugs it in again, with the functions of the rig.
    func run(_ command: String) throws {
        let process = Process()
        process.executableURL = URL(filePath: "/bin/bash")
        process.arguments = ["-c", ". /run/rig/hosts; \(command)"]
        try process.run()
        process.waitUntilExit()
        #expect(process.terminationStatus == 0)
    }
}
