import Lockstep
import Synchronization
import Testing

@Suite("A member that loads a durable group", .timeLimit(.minutes(2)))
struct LoadingMemberTests {
    @Test("The other members answer a client whose policy chooses the loading member")
    func clientGoesElsewhere() async throws {
        try await DurableCluster.with { cluster in
            func host(on node: Node) async throws -> Turnstile.Handle {
                try await node.host("turnstile", options: DurableCluster.options) { Turnstile(actorSystem: $0) }
            }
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
