import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine

@Suite("A member that loads a durable group", .timeLimit(.minutes(2)))
struct LoadingMemberTests {
    private func host(on node: Node) async throws -> Turnstile.Handle {
        try await node.host("turnstile", options: DurableCluster.options) { Turnstile(actorSystem: $0) }
    }

    @Test("A member that is out of its cluster unlocks its data directory without loading the rest of the snapshot")
    func loadIsAbandoned() async throws {
        try await DurableCluster.with { cluster in
            let latches = ["first", "last"].map { "\(cluster.name)-\($0)" }
            let turnstile = try await host(on: cluster.start("a")[0])
            try await turnstile.put(Turnstile.Token(latch: latches[0]))
            try await turnstile.put(Turnstile.Token(latch: String(repeating: "x", count: 200)), count: 5000)
            try await turnstile.put(Turnstile.Token(latch: latches[1]))
            try await turnstile.group.takeSnapshot()
            await cluster.crash()

            Turnstile.Token.closedLatches.withLock { $0 += latches }
            defer { for latch in latches { Latch.named(latch).open() } }
            let node = try await cluster.start("a")[0]
            let loading = try await host(on: node)
            while try await loading.group.status().load.map({ $0.fraction > 0 }) != true {}
            let log = try #require(node.lifecycle.incarnation.registry.pollers.log)
            log.end(because: .hasLeft)
            Latch.named(latches[0]).open()
            await log.close()
            #expect(log.hangingWrite == nil)
        }
    }

    @Test("The other members answer a client whose policy chooses the loading member")
    func clientGoesElsewhere() async throws {
        try await DurableCluster.with { cluster in
            var handles: [Turnstile.Handle] = []
            for node in try await cluster.start("abc") { handles.append(try await host(on: node)) }
            try await handles[2].put(Turnstile.Token(latch: cluster.name))
            try await handles[2].group.takeSnapshot()
            var configuration = ClientConfiguration(cluster: cluster.name)
            configuration.key = cluster.configuration(of: "a", expecting: 3).key
            let client = try await Client.connect(configuration)
            let turnstile = try await client.group(Turnstile.self, "turnstile", through: .roundRobin)

            await cluster.crash("c")
            try await turnstile.put(Turnstile.Token(latch: "open"))
            Turnstile.Token.closedLatches.withLock { $0.append(cluster.name) }
            defer { Latch.named(cluster.name).open() }
            let loading = try await host(on: cluster.start("c")[0])
            while try await loading.group.status().load == nil {}

            for count in 3...30 {
                try await turnstile.put(Turnstile.Token(latch: "open"))
                #expect(try await turnstile.count() == count)
            }
            await client.close()
        }
    }
}
