import Glibc
import Lockstep
import LockstepCoreTesting
import Testing

@testable import LockstepFixtures

/// An actor with updates that end the process that runs them.
@Replicated
private distributed actor Fragile {
    private var values: [Int] = []
    private var failed: [EffectFailure] = []

    distributed func add() -> Int {
        values.append(values.count)
        return values.count
    }

    /// Ends the process if there are fewer values.
    distributed func value(at index: Int) -> Int {
        values.append(0)
        return values[index]
    }

    distributed func readLater(at index: Int) -> EffectID { timer(after: .milliseconds(1)).value(at: index) }

    @Query distributed func failures() -> [EffectFailure] { failed }

    func effectFailed(_ failure: EffectFailure) { failed.append(failure) }
}

/// The first member of a cluster is another process, which runs each update before the others.
@Suite("Updates that crash their process", .onOwnThreads, .timeLimit(.minutes(2)))
struct CanaryProcessTests {
    @Test("A crashing update ends only the canary's process", arguments: CanarySetting.allCases)
    func endsOneProcess(setting: CanarySetting) async throws {
        try await runWithCanary(setting) { _, nodes, groups in
            let error = await #expect(throws: LockstepError.self) { try await groups[0].value(at: 100) }
            #expect(error?.code == .replicaCrashed)
            let count = try await groups[1].add()
            #expect(count == 2)
            #expect(nodes[0].membership.view.members.map(\.name) == ["b", "c"])
        }
    }

    @Test(
        "A timer that crashed the canary does not run again, and its actor is told",
        arguments: CanarySetting.allCases)
    func isNotRunAgainByATimer(setting: CanarySetting) async throws {
        try await runWithCanary(setting) { _, nodes, groups in
            let timer = try await groups[0].readLater(at: 100)
            for try await view in nodes[0].membership.views where view.members.count == 2 { break }
            while try await groups[1].failures().isEmpty { try await Task.sleep(for: .milliseconds(1)) }
            let failures = try await groups[0].failures()
            #expect(failures.map(\.id) == [timer])
            #expect(failures.allSatisfy { $0.reason.hasPrefix("replicaCrashed") })
            #expect(try await groups[1].add() == 2)
            #expect(try await groups[1].group.status().timers == 0)
        }
    }

    @Test("A client's update that crashed the canary is not retried", arguments: CanarySetting.allCases)
    func isNotRunAgainForAClient(setting: CanarySetting) async throws {
        try await runWithCanary(setting) { cluster, _, _ in
            let client = try await cluster.connect()
            let fragile = try await client.group(Fragile.self, "fragile", through: .roundRobin)
            for _ in 0..<3 { _ = try await fragile.add() }
            let error = await #expect(throws: LockstepError.self) { try await fragile.value(at: 100) }
            #expect(error?.code == .replicaCrashed)
            #expect(try await fragile.add() == 5)
            await client.close()
        }
    }

    /// Runs a test with two nodes of this process and one of another, which is the canary, and ends in the test.
    private func runWithCanary(
        _ setting: CanarySetting, _ body: (Cluster, [Node], [Fragile.Handle]) async throws -> Void
    ) async throws {
        let cluster = Cluster(setting)
        let end = Task(executorPreference: OwnThreads()) {
            await #expect(processExitsWith: .failure) { [cluster = cluster as Cluster] in
                try await live(in: cluster)
            }
        }
        async let b = cluster.join(1)
        async let c = cluster.join(2)
        let nodes = try await [b, c]
        let groups = try await hostEverywhere("fragile", on: nodes, options: setting.options) {
            Fragile(actorSystem: $0)
        }
        #expect(try await groups[0].add() == 1)
        try await body(cluster, nodes, groups)
        _ = await end.value
        await leave(nodes)
    }
}

/// The other process, until an update ends it.
private func live(in cluster: Cluster) async throws {
    let node = try await cluster.join(0)
    _ = try await node.host("fragile", options: cluster.setting.options) { Fragile(actorSystem: $0) }
    try await Task.sleep(for: .seconds(100))
    exit(EXIT_SUCCESS)
}

/// A cluster of three nodes that another process can be told of.
private struct Cluster: Codable {
    let setting: CanarySetting
    private(set) var name = "canary-\(UInt64.random(in: .min ... .max))"
    private var addresses = NodeAddress.free(3).map(\.description)
    private var seeds: [NodeAddress] { addresses.compactMap { NodeAddress($0) } }

    init(_ setting: CanarySetting) { self.setting = setting }

    func connect() async throws -> Client {
        var configuration = ClientConfiguration(cluster: name)
        configuration.failureTimeout = .seconds(1)
        if setting == .betweenHosts {
            configuration.seeds = seeds
            configuration.security = .plaintext
        }
        return try await Client.connect(configuration)
    }

    func join(_ rank: Int) async throws -> Node {
        var configuration = NodeConfiguration(cluster: name, name: ["a", "b", "c"][rank], expecting: 3)
        configuration.failureTimeout = .seconds(2)
        if setting == .betweenHosts {
            configuration.fabric = .tcp(.plaintext)
            configuration.seeds = seeds
            configuration.listen = seeds[rank]
        }
        return try await Node.join(configuration)
    }
}
