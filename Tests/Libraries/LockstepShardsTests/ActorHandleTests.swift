import Foundation
import LockstepShards
import LockstepTesting
import Testing

@Replicated(key: String.self)
distributed actor Jar {
    typealias Change = Int

    private var coins = 0

    distributed func add(_ count: Int) -> Int {
        coins += count
        publish(coins)
        return coins
    }

    distributed func register(at pantry: Pantry.Handle) { call(pantry).keep(handle) }

    @Query distributed func total() -> Int { coins }
}

@Replicated
distributed actor Pantry {
    typealias Change = Int

    private let jars = Jar.Sharded(named: "jars")
    private var kept: Set<Jar.KeyHandle> = []
    private var last: Jar.KeyHandle?

    distributed func keep(_ jar: Jar.KeyHandle) {
        kept.insert(jar)
        last = jar
        publish(kept.count)
    }

    distributed func fillLast() { if let last { call(last).add(10) } }

    distributed func fill(_ key: String, isHurried: Bool) throws {
        last = jars[key]
        call(isHurried ? jars[key].within(.seconds(1)) : jars[key]).add(1)
    }

    @Query distributed func lastJar() -> Jar.KeyHandle? { last }
    @Query distributed func allJars() -> Jar.Sharded { jars }
    @Query distributed func count() -> Int { kept.count }
    @Query distributed func itself() -> Pantry.Handle { handle }
    @Query distributed func neighbor(_ name: GroupID) -> Pantry.Handle { Handle(named: name) }
}

@Suite("A handle as a value", .timeLimit(.minutes(2)))
struct ActorHandleTests {
    private func hostPantry(on node: Node, as name: GroupID = "pantry") async throws -> Pantry.Handle {
        try await node.host(name, options: options(of: node)) { Pantry(actorSystem: $0) }
    }

    private func hostJars(on node: Node) async throws -> Jar.Sharded {
        try await node.host("jars", shards: 2, options: options(of: node)) { Jar(actorSystem: $0) }
    }

    private func options(of node: Node) -> GroupOptions {
        GroupOptions(durability: node.configuration.dataDirectory == nil ? .inMemory : .everyMember)
    }

    private func code(of body: () async throws -> Void) async -> LockstepError.Code? {
        await #expect(throws: LockstepError.self) { try await body() }?.code
    }

    @Test("A received handle can be called, pipelined, awaited and watched", arguments: [false, true])
    func received(isClient: Bool) async throws {
        try await withTestCluster(of: 1) { cluster in
            let jars = try await hostJars(on: cluster["a"])
            var pantry = try await hostPantry(on: cluster["a"])
            if isClient { pantry = try await cluster["a"].connectClient().group(Pantry.self, "pantry") }
            let received = try await pantry.itself()
            let (count, counts) = try await received.watch { try await $0.count() }
            try await jars["tips"].register(at: received)
            try await received.wait { try await $0.count() == count + 1 }
            var news = counts.makeAsyncIterator()
            guard case .change(1, _)? = try await news.next() else { throw CancellationError() }

            let jar = try #require(try await received.lastJar())
            #expect(jar == jars["tips"] && jar.actorKey == "tips" && received == pantry)
            let (total, totals) = try await jar.watch { try await $0.total() }
            #expect(try await jar.within(.seconds(30)).pipeline.add(1).value == total + 1)
            try await jars.shards.resize(to: 3)
            try await received.fillLast()
            try await jar.wait { try await $0.total() == 11 }
            var seen: [Int] = []
            for try await case .change(let coins, _) in totals.prefix(2) { seen.append(coins) }
            #expect(seen == [1, 11])
            #expect(try await received.allJars().count == 1)
        }
    }

    @Test("A stored handle works after a restart, also if its actor is hosted later", arguments: [false, true])
    func stored(takesSnapshot: Bool) async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let first = try await hostPantry(on: cluster["a"])
            for key in ["tips", "rent", "tips"] { try await first.keep(Jar.Sharded(named: "jars")[key]) }
            if takesSnapshot { try await first.group.takeSnapshot() }
            try await cluster.restart()
            let pantry = try await hostPantry(on: cluster["a"])
            #expect(try await pantry.count() == 2)
            let jar = try #require(try await pantry.lastJar())
            let neighbor = try await pantry.neighbor("cellar")
            #expect(await code { _ = try await jar.add(1) } == .groupNotHosted)
            #expect(await code { try await neighbor.keep(jar) } == .groupNotHosted)
            _ = try await (hostJars(on: cluster["a"]), hostPantry(on: cluster["a"], as: "cellar"))
            #expect(try await jar.add(1) == 1)
            try await neighbor.keep(jar)
            #expect(try await neighbor.lastJar()?.total() == 1)
        }
    }

    @Test("Releases can compare the whole of a type that contains handles")
    func described() {
        struct Shelf: Codable {
            let jar: Jar.KeyHandle
            let pantry: Pantry.Handle
            let label: String
        }
        enum Place: Codable { case shelf(Shelf, height: Int), jar(Jar.KeyHandle, Jar.Sharded) }
        let describer = TypeDescriber()
        _ = describer.describe(Place.self)
        #expect(describer.partialTypes.isEmpty)
        #expect(Set(describer.references.map { "\($0)" }) == ["Jar", "Pantry"])
    }

    @Test("A task cannot call a handle that was made from a name")
    func unbound() async throws {
        #expect(await code { _ = try await Jar.Sharded(named: "jars")["tips"].add(1) } == .notMember)
        #expect(await code { _ = try await Pantry.Handle(named: "pantry").count() } == .notMember)
        #expect(await code { _ = try await Pantry.Handle(named: "pantry").pipeline.fillLast() } == .notMember)
        #expect(await code { try await Pantry.Handle(named: "pantry").wait { try await $0.count() > 0 } } == .notMember)
        #expect(await code { for try await _ in Pantry.Handle(named: "pantry").changes {} } == .notMember)
    }

    @Test("A handle whose name belongs to another actor is refused", arguments: [false, true])
    func otherActor(isClient: Bool) async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await hostJars(on: cluster["a"])
            var pantry = try await hostPantry(on: cluster["a"])
            if isClient { pantry = try await cluster["a"].connectClient().group(Pantry.self, "pantry") }
            #expect(await code { _ = try await pantry.neighbor("jars").count() } == .schemaMismatch)
            try await pantry.keep(Jar.Sharded(named: "pantry")["tips"])
            #expect(await code { _ = try await pantry.lastJar()?.add(1) } == .schemaMismatch)
        }
    }

    @Test("An update that leaves a call with a time limit fails, and changes nothing")
    func timeLimit() async throws {
        try await withTestCluster(of: 1) { cluster in
            let jars = try await hostJars(on: cluster["a"])
            let pantry = try await hostPantry(on: cluster["a"])
            #expect(await code { try await pantry.fill("tips", isHurried: true) } == .unsupported)
            #expect(try await pantry.lastJar() == nil)
            try await pantry.fill("tips", isHurried: false)
            try await jars["tips"].wait { try await $0.total() == 1 }
        }
    }

    @Test("A handle goes through JSON, and belongs to the system in the decoder's `userInfo`")
    func json() async throws {
        try await withTestCluster(of: 1) { cluster in
            let text = try JSONEncoder().encode(await hostJars(on: cluster["a"])["tips"])
            let decoder = JSONDecoder()
            #expect(await code { _ = try await decoder.decode(Jar.KeyHandle.self, from: text).add(1) } == .notMember)
            decoder.userInfo[.actorSystemKey] = try await cluster["a"].connectClient().actorSystem
            #expect(try await decoder.decode(Jar.KeyHandle.self, from: text).add(1) == 1)
            #expect(throws: DecodingError.self) { try decoder.decode(Pantry.Handle.self, from: text) }
        }
    }

    @Test("A client's new handles reach a group that was deleted and hosted again")
    func hostedAgain() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await (hostPantry(on: cluster["a"]), hostPantry(on: cluster["a"], as: "cellar"))
            let pantry = try await cluster["a"].connectClient().group(Pantry.self, "pantry")
            try await pantry.neighbor("cellar").keep(Jar.Sharded(named: "jars")["tips"])
            try await cluster["a"].delete("cellar")
            #expect(await code { try await pantry.neighbor("cellar").fillLast() } == .groupDeleted)
            _ = try await hostPantry(on: cluster["a"], as: "cellar")
            #expect(try await pantry.neighbor("cellar").count() == 0)
        }
    }
}
