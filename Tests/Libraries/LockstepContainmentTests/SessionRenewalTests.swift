@_spi(Services) import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepCoordination

@Replicated
private distributed actor Counter {
    typealias Change = Int

    private var count = 0

    distributed func add() -> Int {
        count += 1
        publish(count)
        return count
    }

    @Query distributed func total() -> Int { count }
}

@Suite("A client whose session has ended", .timeLimit(.minutes(2)))
struct SessionRenewalTests {
    @Test("Updates, pipelined updates, queries and watches continue in another session, and each update runs once")
    func handle() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await cluster.host("counter") { Counter(actorSystem: $0) }
            let client = try await cluster["a"].connectClient()
            let counter = try await client.group(Counter.self, "counter")
            var changes = counter.group.changes.makeAsyncIterator()
            counter.group.abandonSession()
            guard case .lagged? = try await changes.next() else { throw Refused() }
            #expect(try await counter.pipeline.add().value == 1)
            guard case .change(1, _)? = try await changes.next() else { throw Refused() }
            counter.group.abandonSession()
            try await withThrowingDiscardingTaskGroup { tasks in
                for _ in 0..<50 { tasks.addTask { _ = try await counter.add() } }
            }
            counter.group.abandonSession()
            #expect(try await counter.total() == 51)
            await client.close()
        }
    }

    @Test("A campaign loses its office with the session, and is elected again with a later term")
    func campaign() async throws {
        try await withTestCluster(of: 1) { cluster in
            let own = try await cluster["a"].coordination()
            let client = try await cluster["a"].connectClient()
            let coordination = try await client.coordination()
            let events = Shared<[String]>([])
            try await withThrowingDiscardingTaskGroup { tasks in
                tasks.addTask {
                    try await coordination.election("office").lead(as: "client") { _ in
                        let isFirst = events.withLock(\.isEmpty)
                        events.withLock { $0.append("elected") }
                        defer { events.withLock { $0.append("ended") } }
                        if isFirst { try await Task.sleep(for: .seconds(600)) }
                    }
                }
                try await waitUntil { try await own.election("office").leader != nil && events.withLock(\.count) == 1 }
                coordination.coordinator.group.abandonSession()
                try await waitUntil { events.withLock(\.count) >= 2 }
            }
            #expect(events.withLock { $0 } == ["elected", "ended", "elected", "ended"])
            await client.close()
        }
    }
}
