import LockstepTesting
import Testing

@testable import LockstepShards

@Replicated(key: Int.self)
distributed actor Vault {
    private var gold = 0

    distributed func put(_ amount: Int) -> Timestamp {
        gold += amount
        return context.now
    }

    @Keyed(by: "other")
    distributed func move(_ amount: Int, to other: Int) -> Timestamp {
        withActor(other) { $0.gold += amount }
        return put(-amount)
    }

    @Query distributed func amount() -> Int { gold }

    @Keyed(by: "others") @Query
    distributed func amount(with others: [Int]) -> Int { others.reduce(gold) { $0 + withActor($1) { $0.gold } } }
}

@Suite("The past of actors by key", .timeLimit(.minutes(2)))
struct KeyPastTests {
    private static let durable = GroupOptions(durability: .everyMember)

    @Test("A query sees an actor as it was before a resize, also from a client and from a member without its shard")
    func throughResize() async throws {
        try await withTestCluster(of: 2, durable: true) { cluster in
            let hosted = try await cluster.setUp("vaults") { node in
                try await node.host("vaults", shards: 2, placement: .replicas(1), options: Self.durable) {
                    Vault(actorSystem: $0)
                }
            }
            let own = try hosted["a"]
            var times: [Timestamp] = []
            for key in 0..<12 { times.append(try await own[key].put(key + 1)) }
            try await own.shards.resize(to: 4)
            for key in 0..<12 { _ = try await own[key].put(100) }
            for vaults in try await [own, hosted["b"], cluster["a"].connectClient().shards(Vault.self, "vaults")] {
                for (key, time) in times.enumerated() {
                    #expect(try await vaults[key].at(time: time).amount() == key + 1)
                    #expect(try await vaults[key].amount() == key + 101)
                }
                #expect(try await vaults[11].at(time: times[10]).amount() == 0)
            }
        }
    }

    @Test("An actor's past outlasts the log of a shard that a later resize has added")
    func laterShard() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let vaults = try await cluster["a"].host("vaults", shards: 1, options: Self.durable) {
                Vault(actorSystem: $0)
            }
            var times: [Timestamp] = []
            for key in 0..<6 { times.append(try await vaults[key].put(1)) }
            try await vaults.shards.resize(to: 2)
            let added = try await vaults.shards.shard(1)
            while await hasLog(added, at: times[5]) {
                for key in 0..<6 { _ = try await vaults[key].put(1) }
                try await added.group.takeSnapshot()
            }
            for (key, time) in times.enumerated() { #expect(try await vaults[key].at(time: time).amount() == 1) }
        }
    }

    private func hasLog(_ shard: Vault.Handle, at time: Timestamp) async -> Bool {
        do {
            let _: [TicketOutcome] = try await shard.at(time: time).group.ask(.outcomes, [Int64]())
            return true
        } catch {
            return (error as? LockstepError)?.code != .historyUnavailable
        }
    }

    @Test("The answers for one time add up, although updates have moved amounts between shards")
    func consistent() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let vaults = try await cluster["a"].host("vaults", shards: 3, options: Self.durable) {
                Vault(actorSystem: $0)
            }
            let keys = 0..<6
            var times: [Timestamp] = []
            for key in keys { times = [try await vaults[key].put(100)] }
            for step in 0..<12 {
                times.append(try await vaults[step % 6].move(step + 1, to: (step * 5 + 1) % 6))
                // An update of both keys follows the return of their loans.
                for key in [step % 6, (step * 5 + 1) % 6] { times.append(try await vaults[key].put(0)) }
            }
            var refusals = 0
            for time in times {
                do {
                    var sum = 0
                    for key in keys { sum += try await vaults[key].at(time: time).amount() }
                    #expect(sum == 600)
                } catch let error as LockstepError where error.code == .historyUnavailable {
                    refusals += 1
                }
            }
            #expect((1...24).contains(refusals), "only a time at which an actor was lent is refused")
        }
    }

    @Test("A handle of the past answers only queries of one shard")
    func refusals() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let vaults = try await cluster["a"].host("vaults", shards: 2, options: Self.durable) {
                Vault(actorSystem: $0)
            }
            let past = vaults[1].at(time: try await vaults[1].put(1))
            let inMemory = try await cluster["a"].host("chests") { Vault(actorSystem: $0) }
            let uses: [(LockstepError.Code, () async throws -> Void)] = [
                (.unsupported, { _ = try await past.put(1) }),
                (.unsupported, { _ = try await past.pipeline.put(1) }),
                (.unsupported, { _ = try await past.changes }),
                (.unsupported, { try await past.wait { try await $0.amount() > 1 } }),
                (.unsupported, { _ = try await past.watch { try await $0.amount() } }),
                (.unsupported, { _ = try await inMemory[1].at(time: inMemory[1].put(1)).amount() }),
                (.historyUnavailable, { _ = try await past.amount(with: Array(2..<20)) }),
            ]
            for (code, use) in uses {
                let error = await #expect(throws: LockstepError.self) { try await use() }
                #expect(error?.code == code)
            }
            #expect(try await vaults[1].amount() == 1)
        }
    }
}
