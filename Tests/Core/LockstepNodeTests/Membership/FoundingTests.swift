import Dispatch
import LockstepCoreTesting
import LockstepFabric
import LockstepProtocol
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures
@testable import LockstepNetwork

/// Hosts that know each other by TCP alone, so that the kernel does not report their deaths.
@Suite("Founding a cluster between hosts", .timeLimit(.minutes(2)))
struct FoundingTests {
    private let seeds = NodeAddress.free(3)

    /// Starts nodes of a cluster whose seeds are a, b and c.
    private func start(_ names: String, in cluster: DurableCluster) async throws -> [Node] {
        try await cluster.start(names) { configure(&$0) }
    }

    private func configure(_ configuration: inout NodeConfiguration) {
        configuration.fabric = .tcp(.plaintext)
        configuration.seeds = seeds
        configuration.expecting = 3
        configuration.listen = zip(["a", "b", "c"], seeds).first { $0.0 == configuration.name }?.1 ?? "127.0.0.1:0"
    }

    private func startDiary(on names: String, in cluster: DurableCluster) async throws -> [Diary.Handle] {
        try await hostEverywhere("diary", on: start(names, in: cluster), options: DurableCluster.options) {
            Diary(actorSystem: $0)
        }
    }

    private func wait(for diary: Diary.Handle, toHave numbers: [Int]) async throws {
        while (try? await diary.all()) != numbers { try await Task.sleep(for: .milliseconds(10)) }
    }

    @Test("Two of three hosts restart without the first seed")
    func withoutTheFirstSeed() async throws {
        try await DurableCluster.with { cluster in
            try await startDiary(on: "abc", in: cluster)[0].add(0)
            await cluster.crash()
            #expect(try await startDiary(on: "bc", in: cluster)[0].add(1) == 2)
        }
    }

    @Test("A majority of the voters restarts a cluster that expects more nodes than it has voters")
    func fewerVotersThanExpected() async throws {
        try await DurableCluster.with { cluster in
            try await startDiary(on: "abc", in: cluster)[0].add(0)
            await cluster.crash()
            let nodes = try await cluster.start("ab") {
                configure(&$0)
                $0.expecting = 5
            }
            let diaries = try await hostEverywhere("diary", on: nodes, options: DurableCluster.options) {
                Diary(actorSystem: $0)
            }
            #expect(try await diaries[0].add(1) == 2)
        }
    }

    @Test("A member that kept running recovers with one restarted host, in the same process")
    func oneRunsAndOneRestarts() async throws {
        try await DurableCluster.with { cluster in
            let survivor = try await startDiary(on: "abc", in: cluster)[1]
            try await survivor.add(0)
            await cluster.crash("ac")
            #expect(try await startDiary(on: "c", in: cluster)[0].add(1) == 2)
            try await wait(for: survivor, toHave: [0, 1])
            #expect(!cluster.lines.lines.contains { $0.contains("different keys") })
        }
    }

    @Test("Durable groups come back when the only host of a group in memory is lost")
    func onlyHostOfAGroupInMemory() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc") {
                configure(&$0)
                $0.failureTimeout = .milliseconds(300)
            }
            let diaries = try await hostEverywhere("diary", on: nodes, options: DurableCluster.options) {
                Diary(actorSystem: $0)
            }
            var caches: [Diary.Handle] = []
            for node in nodes {
                caches.append(try await node.host("cache", placement: .replicas(1)) { Diary(actorSystem: $0) })
            }
            try await diaries[0].add(0)
            while try await caches[0].group.status().placement.replicas != ["a"] {
                try await Task.sleep(for: .milliseconds(10))
            }
            await cluster.crash("a")
            try await cluster.lines.wait(for: "the only replicas of a group were silent")
            try await wait(for: diaries[2], toHave: [0])
            while await code(of: { _ = try await caches[2].all() }) != .stateLost {
                try await Task.sleep(for: .milliseconds(10))
            }
        }
    }

    @Test("Nodes that list the seeds in different orders found a cluster")
    func seedsInAnyOrder() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc") {
                configure(&$0)
                if $0.name == "a" { $0.seeds.swapAt(0, 1) }
            }
            #expect(nodes[0].membership.view.members.count == 3)
        }
    }

    @Test("A name that is slow to resolve delays no other name, and is looked up once at a time")
    func slowName() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let latch = DispatchSemaphore(value: 0)
        let lookups = Atomic(0)
        let slow = (0..<3).map { _ in
            NameLookup(NodeAddress("lost.invalid", port: 1), on: loop) { _ in
                lookups.add(1, ordering: .relaxed)
                latch.wait()
                return []
            }
        }
        let found = try await NameLookup(NodeAddress("localhost", port: 7), on: loop).addresses.get()
        #expect(found.contains { $0.ipAddress == "127.0.0.1" && $0.port == 7 })
        latch.signal()
        for lookup in slow { #expect(try await lookup.addresses.get().isEmpty) }
        let count = lookups.load(ordering: .relaxed)
        #expect(count == 1)
    }

    @Test("A name keeps its last address while the DNS fails or hangs, and gets its new address afterwards")
    func outageOfDNS() async throws {
        func lookUp(_ resolve: @escaping NameLookup.Resolve) async throws -> [String?] {
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            let lookup = NameLookup(NodeAddress("moving.invalid", port: 1), on: loop, resolve: resolve)
            return try await lookup.addresses.get().map(\.ipAddress)
        }
        let first = try SocketAddress(ipAddress: "192.0.2.1", port: 1)
        let second = try SocketAddress(ipAddress: "192.0.2.2", port: 1)
        #expect(try await lookUp { _ in [first] } == ["192.0.2.1"])
        #expect(try await lookUp { _ in [] } == ["192.0.2.1"])

        let latch = DispatchSemaphore(value: 0)
        let duringHang = try await lookUp { _ in
            latch.wait()
            return []
        }
        #expect(duringHang == ["192.0.2.1"])
        latch.signal()
        while try await lookUp({ _ in [second] }) != ["192.0.2.2"] { try Task.checkCancellation() }
    }

    @Test("A node that lacks a majority of the seeds names them before it names any lossy step")
    func missingSeeds() async throws {
        try await DurableCluster.with { cluster in
            try await startDiary(on: "abc", in: cluster)[0].add(0)
            await cluster.crash()
            var configuration = cluster.configuration(of: "b", expecting: 3)
            configure(&configuration)
            configuration.joinTimeout = .seconds(2)
            let message = try #require(await #expect(throws: LockstepError.self) { try await Node.join(configuration) })
                .message
            let safe = try #require(
                message.firstRange(of: "\(seeds[0]), \(seeds[2]) do not: start those nodes"), "\(message)")
            #expect(try #require(message.firstRange(of: "lockstep log recover")).lowerBound > safe.upperBound)
        }
    }

    @Test("A seed with another key fails to join, and the other seeds found the cluster without it")
    func seedWithAnotherKey() async throws {
        let cluster = ClusterFixture(size: 2, seeds: seeds, failureTimeout: .seconds(3))
        var stranger = cluster.configuration("a")
        stranger.key = .secret(Array(repeating: 9, count: 32))
        async let refusal = code { [stranger] in _ = try await Node.join(stranger) }
        async let b = cluster.join("b")
        async let c = cluster.join("c")
        let nodes = try await [b, c]
        #expect(await refusal == .invalidConfiguration)
        await leave(nodes)
    }

    @Test("A node that rejoins again and again releases its former incarnations, and its references keep working")
    func formerIncarnationsAreReleased() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let diaries = try await hostEverywhere("diary", on: nodes) { Diary(actorSystem: $0) }
        func rejoin(thenAdd number: Int) async throws {
            let former = nodes[1].membership
            await former.depart(because: .excluded(view: 0))
            while try nodes[1].membership === former
                || diaries[1].group.channel.current.registry !== nodes[1].lifecycle.incarnation.registry
            {
                try await Task.sleep(for: .milliseconds(10))
            }
            try await diaries[1].add(number)
        }
        try await rejoin(thenAdd: 0)
        let resolved = try Diary.resolve(id: "diary", using: nodes[1].actorSystem)
        try await rejoin(thenAdd: 1)
        weak let third = nodes[1].lifecycle.incarnation.registry
        try await rejoin(thenAdd: 2)
        #expect(try await resolved.all() == [0, 1, 2])
        while third != nil { try await Task.sleep(for: .milliseconds(10)) }
        await leave(nodes)
    }

    @Test("A node whose report is too large for the catalogue leaves with an error")
    func reportTooLarge() async throws {
        let nodes = try await ClusterFixture(size: 3).found()
        let name = String(repeating: "x", count: CatalogueGroup.ringSize)
        nodes[2].lifecycle.incarnation.registry.pollers.first.run { $0.announce(.retired(node: name)) }
        #expect(await code { try await nodes[2].run() } == .messageTooLarge)
        await leave(nodes)
    }

    @Test("A node that cannot look up the voters does not answer that a voter is unknown")
    func votersUnavailable() async throws {
        let node = try await ClusterFixture(size: 1).join("a")
        await node.leave()
        #expect(await code { try await node.lifecycle.incarnation.remove("b", isForced: false) } == .notMember)
    }

    @Test("A member releases the memory of a former member whose place a newcomer takes")
    func displacedMemoryIsReleased() async throws {
        let cluster = ClusterFixture(size: 1)
        let node = try await cluster.join("a")
        let visitor = try await cluster.join("b")
        let former = try #require(await node.membership.places.values.first)
        await visitor.leave()
        _ = try await node.view { $0.members.count == 1 }
        let memory = try #require(await node.membership.peerMemories[former.incarnation])
        await node.membership.connect(MemberRecord(peer: former.peer, incarnation: 7), memory)
        let next = try await cluster.join("c")
        _ = try await node.view { $0.members.count == 2 }
        #expect(await node.membership.peerMemories[former.incarnation] == nil)
        await leave([node, next])
    }
}
