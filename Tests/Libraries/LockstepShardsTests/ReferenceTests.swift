import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine
@_spi(Services) @testable import LockstepShards

@Resolvable
protocol Tallying: DistributedActor where ActorSystem == LockstepSystem {
    distributed func add(_ amount: Int) -> Int
    distributed var total: Int { get }
}

extension Tallying {
    distributed func addTwice(_ amount: Int) {}
}

@Resolvable
protocol WrongTallying: DistributedActor where ActorSystem == LockstepSystem {
    distributed func add(_ amount: Int) -> UInt8
    distributed func set(_ text: String)
}

@Resolvable
protocol Listing: DistributedActor where ActorSystem == LockstepSystem {
    distributed func list(_ tally: References.Tally, under names: [String])
    distributed func tally(of name: String) -> References.Tally?
}

enum References {
    struct Elsewhere: Error, Codable { let tally: Tally }
    struct Wrapped<Value: Codable & Sendable>: Error, Codable { let value: Value }
    enum ReferencesOfLockstepError: Error, Codable { case repeatingWords }

    final class Token: Sendable {}

    @Replicated
    distributed actor Tally {
        typealias Change = Tally
        typealias Effect = Tally

        private var sum = 0
        private var peer: Tally?
        @Local private var token: Token?

        init(_ token: Token? = nil, actorSystem: LockstepSystem) {
            self.actorSystem = actorSystem
            self.token = token
        }

        distributed func add(_ amount: Int, times: Int = 1) -> Int {
            sum += amount * times
            return sum
        }

        distributed func set(_ value: Int) { sum = value }
        distributed var total: Int { sum }
        distributed func meet(_ other: Tally) { peer = other }
        distributed func tellPeer(_ amount: Int) { if let peer { call(Handle(named: peer.id.group)).add(amount) } }
        distributed func refuse() throws { throw Elsewhere(tally: self) }
        @Query distributed func knownPeer() -> Tally? { peer }

        distributed func showItself() -> [Tally] {
            peer = self
            publish(self)
            perform(self)
            return [self]
        }
    }

    @Replicated
    distributed actor Index: Listing {
        private var tallies = KeyedMap<String, Tally>()

        @Keyed(by: "names") distributed func list(_ tally: Tally, under names: [String]) {
            for name in names { tallies[name] = tally }
        }

        @Keyed(by: "names") distributed func take(_ names: [String]) -> [Tally] { names.compactMap { tallies[$0] } }
        @Keyed(by: "name") @Query distributed func tally(of name: String) -> Tally? { tallies[name] }
        @Keyed(by: "name") @Query distributed func itself(at name: String) -> Index { self }
        @Query distributed func count() -> Int { tallies.count }
    }
}

extension Node {
    @discardableResult
    fileprivate func hostTally(_ name: GroupID, placement: ReplicaPlacement = .everyone) async throws
        -> References.Tally.Handle
    {
        let options = GroupOptions(durability: configuration.dataDirectory == nil ? .inMemory : .everyMember)
        return try await host(
            name, placement: placement, options: options, performing: { tally, _ in _ = try await tally.add(100) },
            { References.Tally(actorSystem: $0) })
    }
}

@Suite("Actor references", .timeLimit(.minutes(2)))
struct ReferenceTests {
    typealias Tally = References.Tally
    typealias Index = References.Index

    private func expectError(_ code: LockstepError.Code, naming words: String..., in body: () async throws -> Void)
        async
    {
        let error = await #expect(throws: LockstepError.self) { try await body() }
        let message = error?.message ?? ""
        #expect(error?.code == code, "\(message)")
        for word in words { #expect(message.contains(word)) }
    }

    @Test("A replica, a member without a replica and a client pass references and call the references that they get")
    func argumentsAndResults() async throws {
        try await withTestCluster(of: 2) { cluster in
            for name in cluster.names {
                try await cluster[name].hostTally("one", placement: .replicas(1))
                try await cluster[name].hostTally("two")
            }
            let systems = try await [
                cluster["a"].actorSystem, cluster["b"].actorSystem, cluster["a"].connectClient().actorSystem,
            ]
            for (round, system) in systems.enumerated() {
                let one = try Tally.resolve(id: "one", using: system)
                try await one.meet(.resolve(id: "two", using: system))
                #expect(try await one.knownPeer()?.add(1, times: 2) == 2 * round + 2)
                let error = await #expect(throws: References.Elsewhere.self) { try await one.refuse() }
                #expect(try await error?.tally.add(1) == round + 1)
                #expect(try await one.total == round + 1)
            }
        }
    }

    @Test("A method that returns, stores, publishes or throws `self` gives out a reference to its group")
    func ownReference() async throws {
        try await withTestCluster(of: 2) { cluster in
            let tally = try await cluster["a"].hostTally("one")
            let other = try await cluster["b"].hostTally("one")
            let remote = try await cluster["a"].connectClient().group(Tally.self, "one")
            let watches = [tally, remote].map { $0.group.changes.makeAsyncIterator() }
            var given = try await tally.showItself()
            for var watch in watches {
                if case .change(let change, _) = try await watch.next() { given.append(change) }
            }
            given.append(try #require(try await tally.knownPeer()))
            given.append(try await tally.group.wait(for: { $0.knownPeer() }))
            given.append(try await #require(throws: References.Elsewhere.self) { try await tally.refuse() }.tally)
            for reference in given { _ = try await reference.add(1) }
            try await other.group.wait(until: { $0.total >= 100 })
            #expect(try await remote.total == 106)
            #expect(try await other.total == 106)
        }
    }

    @Test("A replica that has stored `self`, the node of a sharded actor, and a client with references are released")
    func released() async throws {
        weak var token: References.Token?
        weak var node: Node?
        weak var core: ClientCore?
        try await withTestCluster(of: 1) { cluster in
            let kept = References.Token()
            token = kept
            node = try cluster["a"]
            _ = try await cluster["a"].host("one", performing: { _, _ in }, { Tally(kept, actorSystem: $0) })
            _ = try await cluster["a"].host("index", shards: 1) { Index(actorSystem: $0) }
            let client = try await cluster["a"].connectClient()
            core = client.core
            let given = try await Tally.resolve(id: "one", using: client.actorSystem).showItself()
            try await Index.resolve(id: "index", using: client.actorSystem).list(given[0], under: ["ann"])
        }
        for _ in 0..<3000 where token != nil || node != nil || core != nil {
            try await Task.sleep(for: .milliseconds(10))
        }
        #expect(token == nil)
        #expect(node == nil)
        #expect(core == nil)
    }

    @Test("A stored reference works after a restart, from a snapshot and from the log", arguments: [true, false])
    func stored(takesSnapshot: Bool) async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let first = try await cluster["a"].hostTally("one")
            try await first.meet(.resolve(id: "two", using: cluster["a"].actorSystem))
            if takesSnapshot { try await first.group.takeSnapshot() }
            try await cluster.restart()
            let one = try await cluster["a"].hostTally("one")
            let two = try await cluster["a"].hostTally("two")
            try await one.tellPeer(3)
            try await two.group.wait(until: { $0.total == 3 })
            let peer = try #require(try await one.knownPeer())
            #expect(try await peer.add(1) == 4)
        }
    }

    @Test("A member that joins gets the references in the state, and has the same hash")
    func transferred() async throws {
        try await withTestCluster(of: 3) { cluster in
            let first = try await cluster["a"].hostTally("one")
            for name in ["b", "c"] { try await cluster[name].hostTally("one") }
            try await first.meet(.resolve(id: "one", using: cluster["a"].actorSystem))
            try await cluster["c"].leave()
            try await cluster.start(["c"])
            let joined = try await cluster["c"].hostTally("one")
            #expect(try await joined.knownPeer()?.add(2) == 2)
            #expect(try await first.total == 2)
            #expect(try await first.group.stateHash() == joined.group.stateHash())
        }
    }

    @Test(
        "A sharded actor is called by its type and by a protocol, and its references move with their keys",
        arguments: [true, false])
    func sharded(isClient: Bool) async throws {
        try await withTestCluster(of: 1) { cluster in
            let node = try cluster["a"]
            try await node.hostTally("one")
            let handle = try await node.host("index", shards: 2) { Index(actorSystem: $0) }
            let system = isClient ? try await node.connectClient().actorSystem : node.actorSystem
            let names = (0..<12).map { "name \($0)" }
            let stub = try $Listing.resolve(id: "index", using: system)
            try await stub.list(.resolve(id: "one", using: system), under: names)
            try await handle.shards.resize(to: 3)
            let index = try await Index.resolve(id: "index", using: system).itself(at: "ann")
            #expect(index.id == "index")
            for tally in try await index.take(names) { _ = try await tally.add(1) }
            for name in names { #expect(try await stub.tally(of: name)?.total == 12) }
            await expectError(.unsupported, naming: "count()", "\"index\"") { _ = try await index.count() }
            await expectError(.schemaMismatch, naming: "Tally", "Index", "\"index\"") {
                _ = try await Tally.resolve(id: "index", using: system).total
            }
        }
    }

    @Test("A protocol calls the methods that agree with the actor, and no other method runs", arguments: [true, false])
    func protocols(isClient: Bool) async throws {
        try await withTestCluster(of: 1) { cluster in
            let node = try cluster["a"]
            try await node.hostTally("one")
            let system = isClient ? try await node.connectClient().actorSystem : node.actorSystem
            let stub: any Tallying = try $Tallying.resolve(id: "one", using: system)
            let wrong = try $WrongTallying.resolve(id: "one", using: system)
            #expect(try await stub.add(2) == 2)
            await expectError(.schemaMismatch, naming: "\"one\"", "WrongTallying", "UInt8") {
                _ = try await wrong.add(1)
            }
            await expectError(.schemaMismatch, naming: "argument 1") { try await wrong.set("7") }
            await expectError(.schemaMismatch, naming: "addTwice(_:)") { try await stub.addTwice(1) }
            await expectError(.schemaMismatch, naming: "has a key") {
                try await Tally.resolve(id: ActorID("one", key: 1), using: system).set(9)
            }
            #expect(try await stub.total == 2)
        }
    }

    @Test("A call of a missing group names the group and the type, and the reference works once the group exists")
    func missing() async throws {
        try await withTestCluster(of: 1) { cluster in
            let node = try cluster["a"]
            var configuration = try await node.connectClient().configuration
            configuration.callTimeout = .seconds(3)
            let systems = [node.actorSystem, try await Client.connect(configuration).actorSystem]
            let references = try systems.map { try Tally.resolve(id: "one", using: $0) }
            for tally in references {
                await expectError(.groupNotHosted, naming: "\"one\"", "Tally") { try await tally.set(1) }
            }
            try await node.hostTally("one")
            for tally in references { #expect(try await tally.total == 0) }
        }
    }

    @Test("A client's reference outlives its session")
    func expired() async throws {
        try await withTestCluster(of: 1) { cluster in
            try await cluster["a"].hostTally("one")
            let system = try await cluster["a"].connectClient().actorSystem
            let tally = try Tally.resolve(id: "one", using: system)
            #expect(try await tally.add(1) == 1)
            let route = try await system.directory()?.route(to: "one", as: Tally.self)
            try #require(route as? ClientChannel).abandon()
            #expect(try await tally.add(1) == 2)
        }
    }

    @Test("The name of an error cannot compose a type that decodes other types")
    func errorNames() throws {
        #expect(ThrownError(References.ReferencesOfLockstepError.repeatingWords)?.value != nil)
        #expect(ThrownError(References.Wrapped(value: "text"))?.value != nil)
        #expect(try #require(ThrownError(References.Wrapped(value: GroupID("one")))).value == nil)
        for name in ["99999999999999999999a", "9a", "0a", "1a1bVy", "1a1bVySaySiGG", "\u{1}abcd"] {
            #expect(!MangledName.isDeclaredType(name))
        }
    }
}
