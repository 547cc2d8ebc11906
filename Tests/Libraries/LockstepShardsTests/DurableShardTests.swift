import Foundation
import LockstepShards
import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane

@Suite("Durable shards", .timeLimit(.minutes(2)))
struct DurableShardTests {
    private let durable = GroupOptions(durability: .everyMember)

    @Test("Shards keep their number and their total through a restart of all, whatever number the program names")
    func restart() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            func host(shards: Int) async throws -> [Accounts.Sharded] {
                try await hostAccounts(on: cluster.names.map { try cluster[$0] }, shards: shards, options: durable)
            }
            let accounts = try await host(shards: 2)[0]
            try await accounts.fill()
            try await accounts.transferring { try await accounts.shards.resize(to: 3) }
            for shards in [2, 5] {
                try await cluster.restart()
                let again = try await host(shards: shards)[1]
                #expect(try await again.sum(of: names) == 20_000)
                #expect(try await again.shards.verifiedStatuses().map(\.slots).sorted() == [5461, 5461, 5462])
            }
        }
    }

    @Test("The changes of every shard go on when their node joins again", arguments: [1, 3])
    func changesOutliveARejoining(count: Int) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let all = try await hostAccounts(
                on: cluster.names.map { try cluster[$0] }, shards: count, placement: .replicas(3, atLeast: 1),
                options: durable)
            try await all[2].fill()
            var readers: [Task<Bool, any Error>] = []
            for index in 0..<count {
                let changes = try await all[2].shards.shard(index).group.changes
                readers.append(Task { try await changes.contains { if case .lagged = $0 { true } else { false } } })
            }
            try await cluster.partition(["c"])
            for await view in try cluster["a"].views where view.members.count == 2 { break }
            try await cluster.heal()
            for reader in readers { #expect(try await reader.value) }
            try await all[2].shards.resize(to: count + 1)
            #expect(try await all[2].sum(of: names) == 20_000)
        }
    }

    @Test("A shard that was deleted during a survey is noticed by the next survey, and a repair lets it begin empty")
    func deletedShard() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            func host() async throws -> Accounts.Sharded {
                try await hostAccounts(on: [cluster[cluster.names[0]]], shards: 2, options: durable)[0]
            }
            let accounts = try await host()
            try await accounts.fill()
            try await cluster[cluster.names[0]].delete("accounts/1")
            await #expect(throws: LockstepError.self) { try await accounts.within(.milliseconds(200)).shards.verify() }
            try await cluster.restart()
            let again = try await host()
            let error = await #expect(throws: LockstepError.self) { try await again.shards.verify() }
            #expect(error?.code == .shardsInconsistent)
            #expect(try await again.shards.repairAcceptingLoss() == 8192)
            #expect(try await again.deposit(1, to: "a") == 1)
        }
    }

    /// Each shard is on one node. The backup of "b" is from before a resize, and that of "a" from after it.
    @Test("Shards from backups of different times stop with a clear error, until they are repaired")
    func differentTimes() async throws {
        let folder = try TemporaryFolder()
        let cluster = "test-\(UInt64.random(in: .min ... .max))"
        let placement = ReplicaPlacement.custom("one each") { request in
            request.members.filter { $0.name == (request.group == "accounts/1" ? "b" : "a") }
        }
        func run(_ body: (Accounts.Sharded) async throws -> Void) async throws {
            let nodes = try await withThrowingTaskGroup(of: Node.self) { tasks in
                for name in ["a", "b"] {
                    var configuration = NodeConfiguration(
                        cluster: cluster, name: name, expecting: 2, dataDirectory: "\(folder.path)/\(name)")
                    configuration.failureTimeout = .seconds(2)
                    configuration.key = .secret(Array(repeating: 7, count: 32))
                    tasks.addTask { [configuration] in try await Node.join(configuration) }
                }
                return try await tasks.reduce(into: []) { $0.append($1) }
            }
            do { try await body(hostAccounts(on: nodes, shards: 2, placement: placement, options: durable)[0]) } catch {
                Issue.record(error)
            }
            await Node.crash(nodes)
        }
        try await run { try await $0.fill() }
        try FileManager.default.copyItem(atPath: "\(folder.path)/b", toPath: "\(folder.path)/old")
        try await run { try await $0.shards.resize(to: 1) }
        try FileManager.default.removeItem(atPath: "\(folder.path)/b")
        try FileManager.default.moveItem(atPath: "\(folder.path)/old", toPath: "\(folder.path)/b")
        try await run { (accounts: Accounts.Sharded) async throws in
            let error = await #expect(throws: LockstepError.self) { try await accounts.shards.verify() }
            #expect(error?.code == .shardsInconsistent)
            let refusal = await #expect(throws: LockstepError.self) { try await accounts.deposit(1, to: "a") }
            #expect(refusal?.code == .shardsInconsistent)
            #expect(try await accounts.shards.repairAcceptingLoss() == 8192)
            #expect(try await accounts.shards.verifiedStatuses().map(\.entries) == [200, 0])
            #expect(try await accounts.sum(of: names) == 20_000)
        }
    }
}
