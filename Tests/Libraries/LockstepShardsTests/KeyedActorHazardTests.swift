import Foundation
import LockstepTesting
import Synchronization
import Testing

@testable import LockstepEngine
@_spi(Services) @testable import LockstepShards

@Replicated(key: Int.self)
distributed actor Payer: ResultAware {
    private var received = 0
    private var outcomes = 0
    private var lastKey = 0
    private var failures: [String] = []

    distributed func receive() { received += 1 }

    distributed func send(to others: [Int]) {
        for other in others { call(Payer.Sharded(named: "payees")[other]).receive() }
    }

    distributed func planGifts(_ count: Int, to other: Int) {
        for _ in 0..<count { timer(after: .zero).give(to: other) }
    }

    @Keyed(by: "other")
    distributed func give(to other: Int) { withActor(other) { $0.received += 1 } }

    @Query distributed func counts() -> [Int] { [received, outcomes] }

    @Query distributed func reasons() -> [String] { failures }

    func effectFailed(_ failure: EffectFailure) { failures.append(String(failure.reason.prefix { $0 != ":" })) }

    func effectSucceeded(_ result: EffectResult) {
        outcomes += 1
        lastKey = key
    }
}

@Replicated
distributed actor Offers {
    private var timers = KeyedMap<Int, EffectID>()

    @Keyed(by: "seller", "buyer")
    distributed func offer(_ seller: Int, _ buyer: Int) {
        timers[seller] = timer("offer", after: .seconds(600)).lapse(seller, buyer)
    }

    @Keyed(by: "seller", "buyer")
    distributed func lapse(_ seller: Int, _ buyer: Int) { timers[seller] = nil }

    @Keyed(by: "seller")
    distributed func withdraw(_ seller: Int) -> Bool { cancelTimer("offer") }
}

@Replicated
distributed actor Broker {
    private var failures: [String] = []

    distributed func offer(at offers: Offers.Sharded) { call(offers).offer(1, 2) }

    @Query distributed func failure() -> String? { failures.first }

    func effectFailed(_ failure: EffectFailure) { failures.append("\(failure)") }
}

/// Reports the outcome of a call that a former history of a group has made.
@Replicated
distributed actor LateReceiver {
    distributed func answer(_ group: GroupID) throws {
        let id = EffectID(group: group, place: EffectID.Place(version: 7, index: 0))
        try actorSystem.complete(ReturnAddress(id: id, wantsResult: true), with: .result([]))
    }
}

/// An actor whose updates take steps of its shard's protocol that a test cannot cause at the right moment.
@Replicated
distributed actor Forwarder {
    @Keyed(by: "key") distributed func send(_ key: Int) { call(Payer.Sharded(named: "payees")[key]).receive() }

    /// Replaces an overdue timer by an earlier timer in a new shard, and returns whether that timer counts as overdue.
    distributed func replaceTimer(capacity: Int) throws -> Bool {
        let shard = Shard()
        let items = [1, 2].map { KeyItem(owner: 7, number: $0) }
        let timers = try [1, 2].map {
            KeyTimer(due: .max, order: $0, serial: $0, call: try ShardMethod.wake.call(0), otherKeys: [])
        }
        shard.state.halt = "it must set no timer of the group"
        shard.work.timers.set(timers[1], as: items[1], isBorrowed: false)
        shard.work.timers.noteDue(KeyTimers.Alarm(items[1], timers[1]))
        var staged = StagedWork()
        staged.timers.reserveCapacity(capacity)
        staged.timers[items[0]] = timers[0]
        staged.timers[items[1]] = .some(nil)
        try update(of: shard).commit(staged)
        return !shard.work.timers.mustWait(items[0], timers[0], isBorrowed: false)
    }

    private func update(of shard: Shard) -> ShardUpdate {
        ShardUpdate(
            shard: shard, family: "forwarders", index: 0, system: actorSystem, runCall: { _ in .result([]) },
            runHandler: { _ in }, instance: self, visitMaps: { _ in })
    }
}

@Replicated
distributed actor Foreman: ResultAware {
    private var heard: [String] = []

    distributed func send(to key: Int) { call(Payer.Sharded(named: "payees")[key]).receive() }

    @Query distributed func outcomes() -> [String] { heard }

    func effectSucceeded(_ result: EffectResult) { heard.append("result") }

    func effectFailed(_ failure: EffectFailure) { heard.append(String(failure.reason.prefix { $0 != ":" })) }
}

/// A value that counts how often it is decoded.
struct Jewel: Codable {
    static let decodings = Atomic(0)

    var carats = 24

    init() {}

    init(from decoder: any Decoder) throws {
        carats = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .carats)
        // A schema is made by decoding placeholders.
        if carats == 24 { Self.decodings.add(1, ordering: .relaxed) }
    }
}

enum Plain {
    @Replicated(key: Int.self)
    distributed actor Safe {
        private var jewels: [Jewel] = []

        distributed func fill() { jewels.append(Jewel()) }
    }

    @Replicated(key: UUID.self, level: 2)
    distributed actor Purse {
        @Migrated(from: "age", at: 2, up: { (age: Int) in age }, down: { $0 })
        private var years = 0
        private var euros = 100

        distributed func add(_ amount: Int) -> Int {
            euros += amount
            return euros
        }

        @Keyed(by: "other") @Query
        distributed func sum(with other: UUID) -> Int { euros + withActor(other) { $0.euros } }
    }
}

enum Extended {
    @Replicated(key: Int.self)
    distributed actor Safe {
        private var jewels: [Jewel] = []

        distributed func fill() { jewels.append(Jewel()) }

        @Query distributed func count() -> Int { jewels.count }
    }

    @Replicated(key: UUID.self, level: 3)
    distributed actor Purse {
        @Migrated(from: "age", at: 2, up: { (age: Int) in age }, down: { $0 })
        private var years = 0
        private var euros = 100
        @Since(3) private var currency = "EUR"

        init(gift: Int, actorSystem: LockstepSystem) {
            self.actorSystem = actorSystem
            euros = gift
        }

        distributed func add(_ amount: Int) -> Int {
            euros += amount
            return euros
        }
    }
}

@Suite("Actors by key with restarts, releases and limits", .timeLimit(.minutes(2)))
struct KeyedActorHazardTests {
    private let durable = GroupOptions(durability: .everyMember)

    private func host(_ name: GroupID, on cluster: TestCluster, isDurable: Bool = false) async throws -> Payer.Sharded {
        try await cluster["a"].host(
            name, shards: 2, options: isDurable ? durable : GroupOptions(),
            { Payer(actorSystem: $0) })
    }

    @Test("An outcome for a call that the shard does not know runs no handler")
    func strayOutcome() async throws {
        try await withTestCluster(of: 1) { cluster in
            let payers = try await host("payers", on: cluster)
            let receiver = try await cluster["a"].host("receiver") { LateReceiver(actorSystem: $0) }
            try await receiver.answer("payers/0")
            try await waitUntil { try await receiver.group.status().outbox == 0 }
            #expect(try await payers.count == 0)
        }
    }

    /// Lets the payer 2 make a call that shard 0 of the payees postpones. The shard waits for a map, which is not hosted yet.
    private func postponeCall(on cluster: TestCluster, receiver options: GroupOptions) async throws -> Payer.Sharded {
        let payers = try await host("payers", on: cluster, isDurable: true)
        // Only generic code can host one shard alone without a warning.
        func hostShard<Replica: ReplicatedActor>(_ make: @escaping @Sendable (LockstepSystem) -> Replica) async throws
        where Replica.Sharded: ShardedHandle<Replica>, Replica.Effect == Never {
            _ = try await cluster["a"].host("payees/0", options: options) {
                try Shard.make(0, of: "payees", ShardTuning(), in: $0, make)
            }
        }
        try await hostShard { Payer(actorSystem: $0) }
        try await payers[2].send(to: [2])
        try await waitUntil { try await payers.shards.shard(0).group.status().timers == 1 }
        return payers
    }

    @Test("A call that its receiver has lost fails, and the later calls go on", arguments: [0, 1])
    func lostCall(laterCalls: Int) async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            _ = try await postponeCall(on: cluster, receiver: GroupOptions())
            try await cluster.restart()
            let payers = try await host("payers", on: cluster, isDurable: true)
            let payees = try await host("payees", on: cluster)
            try await payers[2].send(to: Array(repeating: 2, count: laterCalls))
            try await cluster.advanceClock(by: .seconds(60))
            #expect(try await payers[2].reasons() == ["outcomeUnknown"])
            #expect(try await payees[2].counts()[0] == laterCalls)
        }
    }

    @Test("A call that only waits in its receiver does not fail, also after a restart")
    func waitingCall() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let formerPayers = try await postponeCall(on: cluster, receiver: durable)
            try await cluster.advanceClock(by: .seconds(100))
            #expect(try await formerPayers[2].reasons() == [])
            try await cluster.restart()
            let payers = try await host("payers", on: cluster, isDurable: true)
            _ = try await host("payees", on: cluster, isDurable: true)
            try await waitUntil { try await payers[2].counts()[1] == 1 }
            try await cluster.advanceClock(by: .seconds(100))
            #expect(try await payers[2].reasons() == [])
            #expect(try await payers.shards.shard(0).group.status().timers == 0)
        }
    }

    @Test("An actor without a key hears once of a call that its receiver has lost")
    func lostCallOfGroup() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            func hostForeman() async throws -> Foreman.Handle {
                try await cluster["a"].host("foreman", options: durable) { Foreman(actorSystem: $0) }
            }
            _ = try await postponeCall(on: cluster, receiver: durable)
            let foreman = try await hostForeman()
            try await foreman.send(to: 2)
            try await waitUntil { try await foreman.group.status().timers == 1 }
            try await cluster.advanceClock(by: .seconds(60))
            #expect(try await foreman.outcomes() == [])
            try await cluster["a"].delete("payees/0")
            try await cluster.advanceClock(by: .seconds(60))
            try await waitUntil { try await foreman.outcomes() == ["outcomeUnknown"] }
            #expect(try await foreman.group.status().timers == 0)
        }
    }

    @Test("All postponed calls fail within a minute if their receiver is deleted")
    func manyLostCalls() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let payers = try await postponeCall(on: cluster, receiver: durable)
            try await payers[2].send(to: Array(3..<1100))
            try await waitUntil { try await payers.shards.shard(0).group.status().outbox == 0 }
            try await cluster["a"].delete("payees/0")
            try await cluster.advanceClock(by: .seconds(60))
            try await waitUntil { try await payers.shards.shard(0).group.status().outbox == 0 }
            #expect(try await payers[2].reasons().count == 1098)
        }
    }

    @Test("The timers of one update take effect alike, whatever order their dictionary has")
    func orderOfStagedTimers() async throws {
        try await withTestCluster(of: 1) { cluster in
            let shard = try await cluster["a"].host("forwarders", shards: 1) { Forwarder(actorSystem: $0) }.shards
                .shard(0)
            var results: Set<Bool> = []
            for power in 1...14 { results.insert(try await shard.replaceTimer(capacity: 1 << power)) }
            #expect(results.count == 1)
        }
    }

    @Test("A client cannot bring an outcome to an actor's handler, alone or inside a query")
    func outcomeFromClient() async throws {
        try await withTestCluster(of: 1) { cluster in
            let payers = try await host("payers", on: cluster)
            let id = EffectID(group: "payers/0", place: EffectID.Place(version: 7, index: 0))
            let keys = [try 2.digest]
            let sender = KeyCalls.Sender(id: id, keys: keys, actorKey: try WireWriter.bytes(of: 2), receivers: [])
            let settle = try ShardMethod.settle.call(
                Settlement(sent: id, number: 1, sender: sender, outcome: .result([])))
            var calls = CallList()
            calls.append(settle)
            calls.append(try ShardMethod.read.call(OrderedQuery(call: settle, keys: keys)))
            let client = try await cluster["a"].connectClient()
            let outcomes = try await client.shards(Payer.self, "payers").shards.shard(0).group.run(calls)
            #expect(outcomes.map { ($0.error as? LockstepError)?.code } == [.unsupported, .unsupported])
            #expect(try await payers[2].counts() == [0, 0])
        }
    }

    @Test("An upgrade decodes a shard's snapshot once to check it, and once to load it")
    func decodingsOfUpgrade() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let old = try await cluster["a"].host("safes", shards: 1, options: durable) { Plain.Safe(actorSystem: $0) }
            try await old[1].fill()
            try await old.shards.shard(0).group.takeSnapshot()
            try await cluster.restart()
            let before = Jewel.decodings.load(ordering: .relaxed)
            let new = try await cluster["a"].host("safes", shards: 1, options: durable) {
                Extended.Safe(actorSystem: $0)
            }
            #expect(try await new[1].count() == 1)
            #expect(Jewel.decodings.load(ordering: .relaxed) - before == 2)
        }
    }

    @Test("A timer that waits for its keys does not fire again after each loan")
    func waitingTimers() async throws {
        try await withTestCluster(of: 1) { cluster in
            let payers = try await host("payers", on: cluster)
            try await payers[2].planGifts(100, to: 1)
            try await waitUntil { try await payers[1].counts()[0] == 100 }
            try await payers[2].receive()
            #expect(try await payers.shards.shard(1).group.status().updates < 1000)
        }
    }

    @Test("A timer belongs to the first key of its call")
    func ownerOfTimer() async throws {
        try await withTestCluster(of: 1) { cluster in
            let offers = try await cluster["a"].host("offers", shards: 1) { Offers(actorSystem: $0) }
            for seller in 0..<20 {
                try await offers.offer(seller, seller + 100)
                #expect(try await offers.withdraw(seller))
            }
        }
    }

    @Test("A call for the shards of an actor that is hosted without shards fails, and names the fix")
    func targetWithoutShards() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await cluster["a"].host("offers") { Offers(actorSystem: $0) }
            let broker = try await cluster["a"].host("broker") { Broker(actorSystem: $0) }
            try await broker.offer(at: Offers.Sharded(named: "offers"))
            try await waitUntil { try await broker.failure()?.contains("is hosted without shards") == true }
        }
    }

    @Test("An initializer that changes a variable is refused")
    func changedInitialValue() async throws {
        try await withTestCluster(of: 1) { cluster in
            let error = await #expect(throws: LockstepError.self) {
                try await cluster["a"].host("purses", shards: 1) { Extended.Purse(gift: 0, actorSystem: $0) }
            }
            #expect(error?.code == .invalidConfiguration)
        }
    }

    @Test("The audit reports no difference while a release adds a variable")
    func addedVariable() async throws {
        try await withTestCluster(of: 3) { cluster in
            var options = GroupOptions()
            options.auditInterval = 4
            let old = try await cluster.host("purses", shards: 1, options: options) { Plain.Purse(actorSystem: $0) }
            _ = try await cluster.upgrade(old) {
                Extended.Purse(gift: 100, actorSystem: $0)
            } afterEach: { node, new in
                for _ in 0..<300 { _ = try await new[node][UUID()].add(1) }
                #expect(try await new[node].shards.shard(0).group.status().divergence == nil)
            }
        }
    }

    @Test("A reference with a key of another type gives the right answer or an error")
    func keyOfAnotherType() async throws {
        try await withTestCluster(of: 1) { cluster in
            let purses = try await cluster["a"].host("purses", shards: 4) { Plain.Purse(actorSystem: $0) }
            var wrong = 0
            for id in (0..<20).map({ _ in UUID() }) {
                _ = try await purses[id].add(5)
                let name = ActorID("purses", key: id.uuidString)
                let purse = try Plain.Purse.resolve(id: name, using: cluster["a"].actorSystem)
                if let sum = try? await purse.sum(with: UUID()), sum != 205 { wrong += 1 }
            }
            #expect(wrong == 0)
        }
    }
}
