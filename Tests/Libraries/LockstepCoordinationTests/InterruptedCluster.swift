@_spi(Services) import Lockstep
import LockstepTesting

@testable import LockstepCoordination

/// A durable cluster with coordination on the nodes `a`, `b` and `c`, which a test can pause and restart.
struct InterruptedCluster: Sendable {
    let nodes: TestCluster
    let options: Coordination.Options

    static func run(grace: Duration = .seconds(4), _ body: (InterruptedCluster) async throws -> Void) async throws {
        var options = Coordination.Options()
        options.group.durability = .everyMember
        options.grace = grace
        try await withTestCluster(of: 3, durable: true) { nodes in
            try await body(InterruptedCluster(nodes: nodes, options: options))
        }
    }

    /// Returns the coordination of each node, as soon as it answers.
    func start() async throws -> [Coordination] {
        let shared = try await coordinations(of: nodes.names.map { try nodes[$0] }, options)
        for coordination in shared {
            try await coordination.coordinator.group.wait { _ in true }
            try await coordination.store.group.wait { _ in true }
        }
        return shared
    }

    /// Cuts `c` off until the others have excluded it, runs `meanwhile`, and lets `c` join again.
    func pause(meanwhile: () async throws -> Void = {}) async throws {
        try await nodes.partition(["c"])
        for await view in try nodes["a"].views where view.members.count == 2 { break }
        try await meanwhile()
        try await nodes.heal()
        _ = try await start()
    }
}
