import Glibc
import LockstepTesting
import Synchronization
import Testing

@_spi(Services) @testable import LockstepShards

/// The kinds of errors that a method can throw.
enum ThrownKind: String, Codable, CaseIterable {
    case codable, notCodable, hidden, cancellation, ofLockstep, transient

    struct Portable: Error, Codable {}
    struct NotCodable: Error {}
    private struct Hidden: Error, Codable {}

    var error: any Error {
        switch self {
        case .codable: Portable()
        case .notCodable: NotCodable()
        case .hidden: Hidden()
        case .cancellation: CancellationError()
        case .ofLockstep: LockstepError(.outboxFull, "The method has thrown this.")
        case .transient: LockstepError(.overloaded, "The method has thrown this.")
        }
    }

    /// The code with which the error arrives; nil if it keeps its own type.
    var code: LockstepError.Code? { self == .codable ? nil : (error as? LockstepError)?.code ?? .methodThrew }
}

/// Keeps the method `stop` of one test running.
private let isStopped = Atomic(true)

@Replicated
distributed actor RoutedCounts {
    private var counts = KeyedMap<Int, Int>()

    @Keyed(by: "keys")
    distributed func count(_ keys: [Int]) -> Int {
        for key in keys { counts[key, default: 0] += 1 }
        return counts[keys[0], default: 0]
    }

    @Keyed(by: "keys")
    distributed func update(_ keys: [Int], throwing kind: ThrownKind) throws { throw kind.error }

    @Keyed(by: "keys") @Query
    distributed func query(_ keys: [Int], throwing kind: ThrownKind) throws { throw kind.error }

    @Keyed(by: "key")
    distributed func stop(at key: Int) { while isStopped.load(ordering: .relaxed) { usleep(1000) } }

    distributed func updateShard(throwing kind: ThrownKind) throws { throw kind.error }

    @Query distributed func queryShard(throwing kind: ThrownKind) throws { throw kind.error }
}

@Suite("The ways of a call by key", .timeLimit(.minutes(2)))
struct RoutingTests {
    private func host(on nodes: [Node]) async throws -> [RoutedCounts.Sharded] {
        var handles: [RoutedCounts.Sharded] = []
        for node in nodes {
            handles.append(
                try await node.host("counts", shards: 2, placement: .replicas(1)) { RoutedCounts(actorSystem: $0) })
        }
        return handles
    }

    private func expect(
        _ kind: ThrownKind, sourceLocation: SourceLocation = #_sourceLocation, from call: () async throws -> Void
    ) async {
        let error = await #expect(throws: (any Error).self, sourceLocation: sourceLocation) { try await call() }
        #expect((error as? LockstepError)?.code == kind.code, "\(kind)", sourceLocation: sourceLocation)
        #expect((error is ThrownKind.Portable) == (kind == .codable), "\(kind)", sourceLocation: sourceLocation)
    }

    @Test("An error has one type with and without a local replica, in a client, and across shards")
    func errors() async throws {
        try await withCluster(of: 2) { nodes in
            let members = try await host(on: nodes)
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            for counts in try await members + [client.shards(RoutedCounts.self, "counts")] {
                for kind in ThrownKind.allCases {
                    for keys in [[0], Array(0..<8)] {
                        await expect(kind) { try await counts.update(keys, throwing: kind) }
                        await expect(kind) { try await counts.pipeline.update(keys, throwing: kind).value }
                        await expect(kind) { try await counts.query(keys, throwing: kind) }
                    }
                    await expect(kind) { try await counts.all.updateShard(throwing: kind) }
                    await expect(kind) { try await counts.all.queryShard(throwing: kind) }
                }
            }
            await client.close()
        }
    }

    @MainActor
    @Test("Awaited and pipelined calls for a key run in the order of their start, also after the key has moved")
    func order() async throws {
        try await withCluster(of: 2) { nodes in
            let counts = try await host(on: nodes)[0]
            for key in 0..<16 { _ = try await counts.count([key]) }
            for (round, shards) in [2, 5, 1].enumerated() {
                try await counts.shards.resize(to: shards)
                for key in 0..<16 {
                    let first = Task.immediate { try await counts.count([key]) }
                    let second = try await counts.pipeline.count([key])
                    let third = try await counts.pipeline.count([key, key + 100])
                    let fourth = try await counts.count([key])
                    let results = try await [first.value, second.value, third.value, fourth]
                    #expect(results == (2...5).map { $0 + 4 * round })
                }
            }
        }
    }

    @Test("Calls that wait for a stopped shard hold up neither their task nor the keys of other shards")
    func stoppedShard() async throws {
        try await withTestCluster(of: 1) { cluster in
            var options = GroupOptions()
            options.execution = .dedicatedThread
            options.backlogBytes = 1
            let counts = try await cluster.host("counts", shards: 2, options: options) {
                RoutedCounts(actorSystem: $0)
            }["a"]
            var keysByShard: [Int: Int] = [:]
            for key in 0..<16 {
                keysByShard[try await counts.shards.index(of: key)] = key
                _ = try await counts.count([key])
            }
            let stopped = try #require(keysByShard[0])
            let healthy = try #require(keysByShard[1])
            let stop = try await counts.pipeline.stop(at: stopped)
            defer { isStopped.store(false, ordering: .relaxed) }

            // These calls are more than the ring holds.
            for _ in 0..<5000 { _ = try await counts.pipeline.count([stopped]) }
            await #expect(throws: LockstepError.self) {
                try await counts.within(.milliseconds(50)).count([stopped, healthy])
            }
            #expect(try await counts.count([healthy]) == 2)
            #expect(!stop.isDone)
            isStopped.store(false, ordering: .relaxed)
            #expect(try await counts.count([stopped]) == 5002)
        }
    }

    @Test(
        "After a refusal, no later refusal lets a shard accept the caller's generation again",
        arguments: [7, UInt16.max - 1])
    func generations(present: UInt16) {
        // This caller has been idle while the number has almost wrapped around.
        let stale = present &+ 1
        var state = Shard.State()
        state.generation = present
        state.end(stale)
        state.end(present)
        #expect(state.generation == stale &+ 1)
    }

    @Test("A cancelled caller sends nothing, and holds up no later call")
    func cancellation() async throws {
        try await withCluster(of: 1) { nodes in
            let counts = try await host(on: nodes)[0]
            for count in 1...20 {
                #expect(try await counts.count([0]) == count)
                let cancelled = Task {
                    withUnsafeCurrentTask { $0?.cancel() }
                    return try await counts.count([0])
                }
                await #expect(throws: CancellationError.self) { try await cancelled.value }
            }
        }
    }
}
