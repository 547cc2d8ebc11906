@_spi(Services) import LockstepShards
import LockstepTesting
import Testing

/// The seats of the article on shards.
@Replicated
distributed actor Theater: ClientAware {
    typealias Change = String

    private var holders = KeyedMap<Int, SessionKey>()
    @PerShard private var taken: [SessionKey: Set<Int>] = [:]
    @PerShard private var ended: [SessionKey] = []

    @Keyed(by: "seats")
    distributed func take(_ seats: [Int]) -> SessionKey? {
        guard let client = context.client, seats.allSatisfy({ holders[$0] == nil }) else { return nil }
        for seat in seats { holders[seat] = client }
        taken[client, default: []].formUnion(seats)
        return client
    }

    @Keyed(by: "seat")
    distributed func release(_ seat: Int, of client: SessionKey) {
        if holders[seat] == client { holders[seat] = nil }
    }

    func sessionEnded(_ session: SessionKey) {
        ended.append(session)
        for seat in taken.removeValue(forKey: session)?.sorted() ?? [] {
            timer(after: .zero).release(seat, of: session)
        }
    }

    @Keyed(by: "seats")
    distributed func member(at seats: [Int]) -> String? { context.client == nil ? context.caller.name : nil }

    @Keyed(by: "seats") @Query distributed func reader(of seats: [Int]) -> SessionKey? { context.client }

    @Keyed(by: "seat") distributed func whisper(at seat: Int) { publish("psst", to: []) }

    distributed func greet(_ client: SessionKey) {
        publish("you", to: [client])
        publish("all")
    }

    @Keyed(by: "seat") @Query distributed func holder(of seat: Int) -> SessionKey? { holders[seat] }

    @Query distributed func count() -> Int { holders.count }

    @Query distributed func ends() -> [SessionKey] { ended }
}

@Replicated(key: Int.self)
distributed actor Turnstile {
    distributed func visitor() -> SessionKey? { context.client }
}

@Replicated(key: Int.self)
distributed actor Cloakroom {}

extension Cloakroom: ViewAware {
    func viewChanged(_ view: GroupView) {}
}

@Suite("The callers of a sharded actor", .timeLimit(.minutes(2)))
struct CallerTests {
    private func host(on node: Node, placement: ReplicaPlacement = .everyone) async throws -> Theater.Sharded {
        try await node.hostChecked("theater", shards: 2, placement: placement, options: GroupOptions()) {
            Theater(actorSystem: $0)
        }
    }

    @Test("A client has one identity for all keys, also after a resize")
    func identity() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await cluster["a"].host("gates", shards: 2) { Turnstile(actorSystem: $0) }
            let gates = try await cluster["a"].connectClient().shards(Turnstile.self, "gates")
            let visitor = try #require(try await gates[0].visitor())
            try await gates.shards.resize(to: 3)
            for gate in 0..<20 { #expect(try await gates[gate].visitor() == visitor) }
            let others = try await cluster["a"].connectClient().shards(Turnstile.self, "gates")
            #expect(try await others[0].visitor() != visitor)
        }
    }

    @Test("Each shard hears once of a client's end, and releases seats that have moved since")
    func release() async throws {
        try await withTestCluster(of: 1) { cluster in
            let own = try await host(on: cluster["a"])
            let staying = try await cluster["a"].connectClient().shards(Theater.self, "theater")
            let client = try await cluster["a"].connectClient()
            let theater = try await client.shards(Theater.self, "theater")
            let session = try #require(try await theater.take(Array(0..<10)))
            for seat in 10..<20 { #expect(try await theater.take([seat]) == session) }
            #expect(try await theater.reader(of: Array(0..<10)) == nil)
            let other = try #require(try await staying.take([20]))
            try await own.shards.resize(to: 3)
            await client.close()
            try await waitUntil { try await own.all.count().reduce(0, +) == 1 }
            try await waitUntil { try await own.all.ends() == [[session], [session], [session]] }
            #expect(try await staying.take(Array(0..<20)) == other)
        }
    }

    @Test("A client that has ended takes nothing, also in a new shard")
    func lateCall() async throws {
        try await withTestCluster(of: 1) { cluster in
            let own = try await host(on: cluster["a"])
            let client = try await cluster["a"].connectClient()
            let session = try #require(try await client.shards(Theater.self, "theater").take([0]))
            await client.close()
            try await waitUntil { try await own.all.ends() == [[session], [session]] }
            try await own.shards.resize(to: 3)
            let late = try await cluster["a"].connectClient()
            for shard: GroupID in ["theater/0", "theater/2"] {
                let handle = Theater.Handle(
                    try await late.open(shard, Theater.schema, through: .first, renews: false, as: session))
                let error = await #expect(throws: LockstepError.self) { try await handle.take([1]) }
                #expect(error?.code == .sessionExpired)
            }
        }
    }

    @Test("A member without a replica of a shard is seen as that member")
    func member() async throws {
        try await withTestCluster(of: 2) { cluster in
            async let first = host(on: cluster["a"], placement: .replicas(1))
            async let second = host(on: cluster["b"], placement: .replicas(1))
            for (name, theater) in try await [("a", first), ("b", second)] {
                for seat in 0..<10 { #expect(try await theater.member(at: [seat]) == name) }
                #expect(try await theater.member(at: Array(0..<10)) == name)
            }
        }
    }

    @Test("A replica that joins later knows the identities of the open sessions")
    func newReplica() async throws {
        try await withTestCluster(of: 3) { cluster in
            let hosted = try await cluster.host("theater", shards: 1) { Theater(actorSystem: $0) }
            try await cluster.crash(["c"])
            let theater = try await cluster["a"].connectClient().shards(Theater.self, "theater")
            let session = try #require(try await theater.take([0]))
            try await cluster.start(["c"])
            #expect(try await theater.take([1]) == session)
            #expect(try await hosted["c"].holder(of: 1) == session)
        }
    }

    @Test("Only a method without keys publishes to some clients")
    func publishing() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await host(on: cluster["a"])
            let theater = try await cluster["a"].connectClient().shards(Theater.self, "theater")
            let session = try #require(try await theater.take([0]))
            let changes = try await theater.shards.shard(1).group.changes
            try await theater.all.greet(session)
            for try await change in changes.prefix(1) { #expect(change.value == "you") }
            let error = await #expect(throws: LockstepError.self) { try await theater.whisper(at: 0) }
            #expect(error?.code == .unsupported)
        }
    }

    @Test("An actor by key that waits for view changes is not hosted")
    func keylessHandler() async throws {
        try await withTestCluster(of: 1) { cluster in
            let error = await #expect(throws: LockstepError.self) {
                try await cluster["a"].host("coats", shards: 2) { Cloakroom(actorSystem: $0) }
            }
            #expect(error?.code == .unsupported)
        }
    }
}
