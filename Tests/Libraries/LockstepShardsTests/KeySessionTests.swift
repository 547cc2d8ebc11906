import LockstepTesting
import Testing

@testable import LockstepShards

@Replicated(key: Int.self)
distributed actor Berth: ClientAware {
    private var holder: SessionKey?
    private var ends = 0

    @Keyed(by: "others")
    distributed func take(with others: [Int]) {
        let client = context.client
        holder = client
        for other in others { withActor(other) { $0.holder = client } }
        timer("cleaning", after: .seconds(3600)).abandon()
    }

    @Keyed(by: "others") distributed func inspect(with others: [Int]) {}

    distributed func abandon() { delete() }

    /// Lets shard 1 hear of a client's end before the other shards do. Returns true if this actor is in that shard.
    distributed func tellSecondShard(ofEnded client: SessionKey) -> Bool {
        guard let shard = actorSystem.effectOwner as? Shard, shard.place?.index == 1 else { return false }
        shard.state.endedClients?.insert(client)
        return true
    }

    distributed func caller() -> SessionKey? { context.client }

    func sessionEnded(_ session: SessionKey) {
        ends += 1
        if holder == session { holder = nil }
    }

    @Query distributed func isTaken() -> Bool { holder != nil }
    @Query distributed func endCount() -> Int { ends }
}

/// The recipe of the article "One actor for each key".
@Replicated(key: Int.self)
private distributed actor Seat: ClientAware {
    private var holder: SessionKey?

    distributed func take() -> Bool {
        // A member's call has no client.
        guard let client = context.client else { return false }
        if holder == nil { holder = client }
        return holder == client
    }

    func sessionEnded(_ session: SessionKey) {
        if holder == session { delete() }
    }
}

private enum Unaware {
    @Replicated(key: Int.self)
    distributed actor Booth {
        private var visits = 0

        distributed func visit() { visits += 1 }
    }
}

private enum Aware {
    @Replicated(key: Int.self, level: 2)
    distributed actor Booth: ClientAware {
        private var visits = 0
        @Since(2) private var ends = 0

        distributed func visit() { visits += 1 }
        @Since(2) @Query distributed func endCount() -> Int { ends }

        func sessionEnded(_ session: SessionKey) { ends += 1 }
    }
}

@Suite("The ends of sessions at actors by key", .timeLimit(.minutes(2)))
struct KeySessionTests {
    private func host(on node: Node) async throws -> Berth.Sharded {
        let options = GroupOptions(durability: node.configuration.dataDirectory == nil ? .inMemory : .everyMember)
        return try await node.hostChecked("berths", shards: 2, placement: .everyone, options: options) {
            Berth(actorSystem: $0)
        }
    }

    private func expectOneEnd(of keys: Range<Int>, in berths: Berth.Sharded) async throws {
        for key in keys { try await berths[key].wait(timeout: .seconds(60)) { try await !$0.isTaken() } }
        for key in keys { #expect(try await berths[key].endCount() == 1) }
    }

    @Test("Each actor that a client has updated hears once of its end, also while the actor moves or is lent")
    func duringMovesAndLoans() async throws {
        try await withTestCluster(of: 1) { cluster in
            let own = try await host(on: cluster["a"])
            let staying = try await cluster["a"].connectClient().shards(Berth.self, "berths")
            try await staying[-1].take(with: [])
            for (round, shardCount) in [3, 1, 4].enumerated() {
                let keys = round * 600..<round * 600 + 600
                let client = try await cluster["a"].connectClient()
                let berths = try await client.shards(Berth.self, "berths")
                try await berths[keys.lowerBound].take(with: Array(keys.prefix(20)))
                for key in keys.dropFirst(20) { _ = try await berths[key].pipeline.take(with: []) }
                for key in keys { try await berths[key].take(with: []) }
                try await withThrowingTaskGroup(of: Void.self) { tasks in
                    tasks.addTask { try await own.shards.resize(to: shardCount) }
                    tasks.addTask {
                        for key in keys.prefix(30) { try await own[key].inspect(with: Array(keys.prefix(10))) }
                    }
                    await client.close()
                    try await tasks.waitForAll()
                }
                try await expectOneEnd(of: keys, in: own)
            }
            #expect(try await own[-1].isTaken())
            #expect(try await own[-1].endCount() == 0)
        }
    }

    @Test(
        "A key whose shard has heard of a client's end gets no update of that client, even through a loan or after a move"
    )
    func earlyShard() async throws {
        try await withTestCluster(of: 1) { cluster in
            let own = try await host(on: cluster["a"])
            try await own.shards.resize(to: 3)
            let berths = try await cluster["a"].connectClient().shards(Berth.self, "berths")
            let client = try #require(try await berths[0].caller())
            var told: [Int] = []
            for key in 0..<60 where try await own[key].tellSecondShard(ofEnded: client) { told.append(key) }
            let lent = await #expect(throws: LockstepError.self) { try await berths[0].take(with: Array(1..<60)) }
            #expect(lent?.code == .sessionExpired)
            try await own.shards.resize(to: 1)
            let key = try #require(told.first)
            let moved = await #expect(throws: LockstepError.self) { try await berths[key].take(with: []) }
            #expect(moved?.code == .sessionExpired)
            #expect(try await !own[key].isTaken())
        }
    }

    @Test("The article's seat belongs to one client, never to a member, and is free after that client's end")
    func seat() async throws {
        try await withTestCluster(of: 1) { cluster in
            let own = try await cluster["a"].host("seats") { Seat(actorSystem: $0) }
            let client = try await cluster["a"].connectClient()
            let first = try await client.shards(Seat.self, "seats")[7]
            let second = try await cluster["a"].connectClient().shards(Seat.self, "seats")[7]
            #expect(
                try await [own[7].take(), first.take(), second.take(), first.take()] == [false, true, false, true])
            await client.close()
            while try await !second.take() { try await Task.sleep(for: .milliseconds(10)) }
        }
    }

    @Test("An actor that was deleted, only read, or never changed hears nothing")
    func forgotten() async throws {
        try await withTestCluster(of: 1) { cluster in
            let own = try await host(on: cluster["a"])
            let client = try await cluster["a"].connectClient()
            let berths = try await client.shards(Berth.self, "berths")
            for key in [0, 1, 2] { try await berths[key].take(with: []) }
            try await berths[1].abandon()
            try await own[2].abandon()
            _ = try await berths[3].isTaken()
            try await berths[4].inspect(with: [])
            await client.close()
            try await expectOneEnd(of: 0..<1, in: own)
            try await cluster.advanceClock(by: .zero)
            #expect(try await own.count == 1)
        }
    }

    @Test("A release that adds `ClientAware` keeps the replicas equal")
    func upgrade() async throws {
        try await withTestCluster(of: 3) { cluster in
            let old = try await cluster.host("booths", shards: 1) { Unaware.Booth(actorSystem: $0) }
            var clients: [(Client, Unaware.Booth.Sharded)] = []
            let new = try await cluster.upgrade(old) {
                Aware.Booth(actorSystem: $0)
            } afterEach: { name, booths in
                guard name == "a" else { return }
                let client = try await cluster["c"].connectClient { $0.sessionTimeout = .seconds(60) }
                let called = try await client.shards(Unaware.Booth.self, "booths")
                try await booths[name].shards.groups.withControl(within: .max) {
                    try await $0.map.beginListingClients()
                }
                try await booths[name].shards.verify()
                try await called[1].visit()
                clients.append((client, called))
            }
            for (client, _) in clients { await client.close() }
            for name in cluster.names { try await new[name][1].wait { try await $0.endCount() == 1 } }
        }
    }

    @Test("The actors remember their clients through a restart")
    func restart() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let own = try await host(on: cluster["a"])
            let client = try await cluster["a"].connectClient()
            try await client.shards(Berth.self, "berths")[0].take(with: Array(1..<10))
            for shard in 0..<2 { try await own.shards.shard(shard).group.takeSnapshot() }
            try await cluster.restart()
            let berths = try await host(on: cluster["a"])
            await client.close()
            try await expectOneEnd(of: 0..<10, in: berths)
        }
    }
}
