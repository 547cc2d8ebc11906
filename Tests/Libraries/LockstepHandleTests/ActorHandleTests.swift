import Foundation
import LockstepShards
import LockstepTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine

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

    distributed func visitor() -> SessionKey? { context.client }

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

    distributed func keepHurried(_ key: String) { last = jars[key].within(.seconds(1)) }

    distributed func visitor() -> SessionKey? { context.client }

    /// This property must not keep the handle from describing itself.
    distributed var description: String { "a pantry" }

    @Query distributed func lastJar() -> Jar.KeyHandle? { last }
    @Query distributed func allJars() -> Jar.Sharded { jars }
    @Query distributed func count() -> Int { kept.count }
    @Query distributed func itself() -> Pantry.Handle { handle }
    @Query distributed func neighbor(_ name: GroupID) -> Pantry.Handle { Handle(named: name) }
}

/// A key whose spelling does not matter.
struct MailAddress: ShardKey {
    let text: String

    var keyBytes: [UInt8] { Array(text.lowercased().utf8) }

    static func == (one: Self, other: Self) -> Bool { one.keyBytes == other.keyBytes }

    func hash(into hasher: inout Hasher) { hasher.combine(keyBytes) }
}

@Replicated(key: MailAddress.self)
distributed actor AlarmClock {
    typealias Change = Int

    private var rings = 0

    distributed func arm() { timer("ring", after: .seconds(3600)).ring() }
    distributed func disarm() { cancelTimer("ring") }
    distributed func drop() { delete() }

    distributed func ring() {
        rings += 1
        publish(rings)
    }

    @Query distributed func ringCount() -> Int { rings }
}

private enum NamedBins {
    @Replicated(key: String.self)
    distributed actor Bin {
        private var items = 0

        distributed func fill() { items += 1 }
    }

    @Replicated
    distributed actor Rack {
        private var bin: Bin.KeyHandle?

        distributed func keep(_ name: String) { bin = Bin.Sharded(named: "bins")[name] }
    }
}

private enum NumberedBins {
    @Replicated(key: Int.self)
    distributed actor Bin {
        private var items = 0

        distributed func fill() { items += 1 }
    }

    @Replicated
    distributed actor Rack {
        private var bin: Bin.KeyHandle?

        distributed func keep(_ name: String) { bin = Bin.Sharded(named: "bins")[name.count] }
    }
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

    /// Returns the first change of a sequence; nil if the sequence begins with a gap.
    private func firstChange(in changes: Changes<Int>) async throws -> Int? {
        var iterator = changes.makeAsyncIterator()
        guard case .change(let change, _)? = try await iterator.next() else { return nil }
        return change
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
            #expect(jar == jars["tips"] && jar.key == "tips" && received == pantry)
            #expect("\(jar) \(received) \(jars)" == #"jars["tips"] pantry jars"#)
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

    @Test("A release that changes the key type of a stored handle is refused")
    func keyType() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let racks = try await cluster.host("rack") { NamedBins.Rack(actorSystem: $0) }
            try await racks["a"].keep("top")
            #expect(
                await code { _ = try await cluster.upgrade(racks) { NumberedBins.Rack(actorSystem: $0) } }
                    == .schemaMismatch)
        }
    }

    @Test("Equal keys with different encodings name one actor, with the same timers and changes")
    func equalKeys() async throws {
        try await withTestCluster(of: 1) { cluster in
            let clocks = try await cluster.host("clocks", shards: 2) { AlarmClock(actorSystem: $0) }["a"]
            func clock(_ text: String) -> AlarmClock.KeyHandle { clocks[MailAddress(text: text)] }
            #expect(Set([clock("Ann"), clock("ann")]).count == 1)
            var changes = try await clock("DI").changes.makeAsyncIterator()
            for name in ["Bob", "Cy", "Di", "di"] { try await clock(name).arm() }
            try await clock("bob").disarm()
            try await clock("cy").drop()
            try await cluster.advanceClock(by: .seconds(3600))
            for (name, count) in ["bob": 0, "cy": 0, "di": 1] { #expect(try await clock(name).ringCount() == count) }
            guard case .change(1, _)? = try await changes.next() else { throw CancellationError() }
        }
    }

    @Test("A task cannot call a handle that was made from a name")
    func unbound() async throws {
        #expect(await code { _ = try await Jar.Sharded(named: "jars")["tips"].add(1) } == .notMember)
        #expect(await code { _ = try await Pantry.Handle(named: "pantry").count() } == .notMember)
        #expect(await code { _ = try await Pantry.Handle(named: "pantry").pipeline.fillLast() } == .notMember)
        #expect(await code { try await Pantry.Handle(named: "pantry").wait { try await $0.count() > 0 } } == .notMember)
        #expect(await code { _ = try await Pantry.Handle(named: "pantry").changes } == .notMember)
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

    @Test(
        "A replica that has a handle from a snapshot calls it as the replica does that has stored it with a time limit")
    func timeLimit() async throws {
        try await withTestCluster(of: 3) { cluster in
            let jars = try await cluster.host("jars", shards: 1) { Jar(actorSystem: $0) }
            let pantry = try await cluster.host("pantry") { Pantry(actorSystem: $0) }
            try await pantry["a"].keepHurried("tips")
            try await cluster.crash(["c"])
            try await cluster.start(["c"])
            for name in ["a", "c"] { try await pantry[name].fillLast() }
            try await jars["b"]["tips"].wait { try await $0.total() == 20 }
        }
    }

    @Test(
        "An actor sees one client behind the handle that the client has opened, its received handles and its references"
    )
    func oneIdentity() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await (hostJars(on: cluster["a"]), hostPantry(on: cluster["a"]))
            let client = try await cluster["a"].connectClient()
            let pantry = try await client.group(Pantry.self, "pantry")
            let jars = try await client.shards(Jar.self, "jars")
            _ = try await (client.group(Pantry.self, "pantry"), client.shards(Jar.self, "jars"))
            #expect(try await pantry.itself().visitor() == pantry.visitor())
            #expect(try await pantry.allJars()["tips"].visitor() == jars["tips"].visitor())
            #expect(try await Pantry.resolve(id: "pantry", using: client.actorSystem).visitor() == pantry.visitor())
            let jar = try Jar.resolve(id: jars["tips"].actorID, using: client.actorSystem)
            #expect(try await jar.visitor() == jars["tips"].visitor())
        }
    }

    @Test("A reference stays the same client when the program opens a handle later")
    func lastingIdentity() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await hostPantry(on: cluster["a"])
            let client = try await cluster["a"].connectClient()
            let reference = try Pantry.resolve(id: "pantry", using: client.actorSystem)
            let first = try await reference.visitor()
            let pantry = try await client.group(Pantry.self, "pantry")
            #expect(try await [reference.visitor(), pantry.itself().visitor()] == [first, first])
        }
    }

    @Test("A client's changes begin at the present, also if the handle has made no call yet")
    func changesBeforeFirstCall() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await hostPantry(on: cluster["a"])
            let cellar = try await hostPantry(on: cluster["a"], as: "cellar")
            let pantry = try await cluster["a"].connectClient().group(Pantry.self, "pantry")
            for count in [2, 4] {
                try await cellar.keep(Jar.Sharded(named: "jars")["earlier \(count)"])
                let changes = try await pantry.neighbor("cellar").changes
                try await cellar.keep(Jar.Sharded(named: "jars")["later \(count)"])
                #expect(try await firstChange(in: changes) == count)
            }
        }
    }

    @Test("One generic function follows an actor with a key and an actor without a key")
    func generic() async throws {
        func follow<Handle: ActorHandle>(_ handle: Handle, _ update: () async throws -> Void) async throws -> Int?
        where Handle.Replica.Change == Int {
            let changes = try await handle.changes
            try await update()
            return try await firstChange(in: changes)
        }
        try await withTestCluster(of: 1) { cluster in
            let jar = try await hostJars(on: cluster["a"])["tips"]
            let pantry = try await hostPantry(on: cluster["a"])
            #expect(try await follow(jar) { _ = try await jar.add(7) } == 7)
            #expect(try await follow(pantry) { try await pantry.keep(jar) } == 1)
        }
    }

    @Test("A received handle finds its group while its node has joined again, and has not hosted that group yet")
    func rejoining() async throws {
        try await withTestCluster(of: 3) { cluster in
            let system = try cluster["c"].actorSystem
            let (searches, found) = AsyncStream<LockstepError.Code?>.makeStream()
            let isRejoining = Atomic(false)
            _ = try await cluster.host("pantry") {
                // A node makes its replica before it hosts the group again.
                if isRejoining.load(ordering: .relaxed) {
                    do throws(LockstepError) {
                        _ = try Group<Pantry>(named: "pantry", in: system).channel
                        found.yield(nil)
                    } catch {
                        found.yield(error.code)
                    }
                }
                return Pantry(actorSystem: $0)
            }
            isRejoining.store(true, ordering: .relaxed)
            try await cluster["c"].membership.depart(because: .excluded(view: 0))
            #expect(await searches.first { _ in true } == .some(nil))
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

    @Test(
        "A client's new handles reach shards that were deleted and hosted again, while it keeps a handle of the deleted shards"
    )
    func shardsHostedAgain() async throws {
        try await withTestCluster(of: 1) { cluster in
            _ = try await (hostPantry(on: cluster["a"]), hostJars(on: cluster["a"]))
            let client = try await cluster["a"].connectClient()
            let pantry = try await client.group(Pantry.self, "pantry")
            let deleted = try await client.shards(Jar.self, "jars")
            _ = try await deleted["tips"].add(1)
            for name in ["jars/0", "jars/1", "jars"] as [GroupID] { try await cluster["a"].delete(name) }
            #expect(await code { _ = try await pantry.allJars()["tips"].add(1) } == .groupDeleted)
            _ = try await hostJars(on: cluster["a"])
            #expect(try await pantry.allJars()["tips"].add(1) == 1)
            #expect(await code { _ = try await deleted["tips"].add(1) } == .groupDeleted)
        }
    }
}
