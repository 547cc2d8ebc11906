import Foundation
@_spi(Services) import LockstepShards
import LockstepTesting
import Testing

@testable import Lockstep

@Resolvable
protocol Saving: DistributedActor where ActorSystem == LockstepSystem {
    distributed func save(_ amount: Int, times: Int) -> Int
    distributed func give(_ amount: Int, to other: UUID)
    distributed func saved() -> Int
}

extension References {
    @Replicated(key: UUID.self)
    distributed actor Purse: Saving {
        typealias Change = KeyHandle

        private var coins = 0
        private var heir: KeyHandle?

        distributed func save(_ amount: Int, times: Int = 1) -> Int {
            coins += amount * times
            publish(handle)
            return coins
        }

        @Keyed(by: "other")
        distributed func give(_ amount: Int, to other: UUID) {
            coins -= amount
            withActor(other) { $0.coins += amount }
        }

        distributed func appoint(_ purse: KeyHandle) { heir = purse }
        distributed func bequeath() { if let heir { call(heir).save(coins) } }
        @Query distributed func saved() -> Int { coins }
        @Query distributed func appointed() -> KeyHandle? { heir }
    }
}

@Suite("References to actors by key", .timeLimit(.minutes(2)))
struct KeyReferenceTests {
    typealias Purse = References.Purse

    @Test(
        "A reference and a protocol reach the actor of their key, also from a state that has moved",
        arguments: [true, false])
    func calls(isClient: Bool) async throws {
        try await withTestCluster(of: 1) { cluster in
            let node = try cluster["a"]
            let purses = try await node.host("purses", shards: 2) { Purse(actorSystem: $0) }
            let system = isClient ? try await node.connectClient().actorSystem : node.actorSystem
            let heir = UUID()
            let references = try (0..<8).map { _ in try Purse.resolve(id: ActorID("purses", key: UUID()), using: system)
            }
            for purse in references {
                let stub = try $Saving.resolve(id: purse.id, using: system)
                #expect(try await purse.save(1) == 1)
                #expect(try await stub.save(2, times: 2) == 5)
                try await stub.give(2, to: heir)
                #expect(try await stub.saved() == 3)
                try await purse.appoint(purses[heir])
            }
            try await purses.shards.resize(to: 3)
            for purse in references { #expect(try await purse.appointed()?.saved() == 16) }

            var changes = try await purses[heir].changes.makeAsyncIterator()
            try await references[0].bequeath()
            var published: Purse.KeyHandle?
            if case .change(let purse, _) = try await changes.next() { published = purse }
            #expect(try await published?.saved() == 19)
        }
    }

    @Test("An ID without a key, or with a key of another type, changes no actor", arguments: [true, false])
    func wrongKeys(isClient: Bool) async throws {
        try await withTestCluster(of: 1) { cluster in
            let node = try cluster["a"]
            let purses = try await node.host("purses", shards: 2) { Purse(actorSystem: $0) }
            let system = isClient ? try await node.connectClient().actorSystem : node.actorSystem
            let codes: [ActorID: LockstepError.Code] = [
                "purses": .schemaMismatch, ActorID("purses", key: 7): .decodingFailed,
            ]
            for (id, code) in codes {
                let purse = try Purse.resolve(id: id, using: system)
                let error = await #expect(throws: LockstepError.self) { try await purse.save(1) }
                #expect(error?.code == code)
            }
            #expect(try await purses.count == 0)
        }
    }

    @Test("A handle that a node has received keeps working after the node has rejoined")
    func rejoined() async throws {
        try await withTestCluster(of: 3) { cluster in
            var handles: [Purse.Sharded] = []
            for name in cluster.names {
                handles.append(try await cluster[name].host("purses", shards: 1) { Purse(actorSystem: $0) })
            }
            let purse = handles[2][UUID()]
            try await purse.appoint(purse)
            let received = try #require(try await purse.appointed())
            #expect(try await received.save(1) == 1)
            let shard = try await handles[2].shards.shard(0).group
            let former = shard.incarnation
            try await cluster["c"].membership.depart(because: .excluded(view: 0))
            while shard.incarnation == former { try await Task.sleep(for: .milliseconds(10)) }
            try await shard.wait { _ in true }
            #expect(try await received.appointed()?.save(1) == 2)
        }
    }
}
