import Dispatch
import Glibc
import LockstepTesting
import Synchronization
import Testing

@testable import Lockstep
@_spi(Services) @testable import LockstepShards

/// An element of a list. Encoding or decoding a slow element takes until the test has made further writes.
struct Grain: Codable, Sendable {
    /// The number of the test's rounds of writes; nil while it makes none.
    static let rounds = Mutex<Int?>(nil)
    static let waits = Atomic(0)
    /// The number of times that a slow element can still be encoded.
    static let encodingsLeft = Atomic(Int.max)

    let text: String

    init(_ text: String) { self.text = text }

    init(from decoder: any Decoder) throws {
        text = try String(from: decoder)
        waitIfSlow()
    }

    func encode(to encoder: any Encoder) throws {
        waitIfSlow()
        if text == "slow", Self.encodingsLeft.subtract(1, ordering: .relaxed).newValue < 0 { throw CancellationError() }
        try text.encode(to: encoder)
    }

    private func waitIfSlow() {
        guard text == "slow", let start = Self.rounds.withLock({ $0 }) else { return }
        Self.waits.add(1, ordering: .relaxed)
        while let rounds = Self.rounds.withLock({ $0 }), rounds < start + 2 { usleep(1000) }
    }
}

@Replicated
distributed actor Silos {
    struct Silo: Codable, Sendable { var grains = ReplicatedArray<Grain>() }

    private var silos = KeyedMap<String, Silo>()

    @Keyed(by: "key")
    distributed func add(_ texts: [String], to key: String) {
        silos[key, default: Silo()].grains += texts.map { Grain($0) }
    }

    @Keyed(by: "keys")
    distributed func add(_ text: String, toEach keys: [String]) {
        for key in keys { silos[key, default: Silo()].grains.append(Grain(text)) }
    }

    @Keyed(by: "key") @Query
    distributed func texts(of key: String) -> [String] { silos[key]?.grains.map(\.text) ?? [] }
}

enum OfGrains {
    @Replicated
    distributed actor Bins {
        private var grains = KeyedMap<String, [Grain]>()

        @Keyed(by: "key")
        distributed func add(_ more: [String], to key: String) { grains[key, default: []] += more.map { Grain($0) } }
    }
}

enum OfTexts {
    @Replicated(level: 2)
    distributed actor Bins {
        @Migrated(
            from: "grains", at: 2, up: { (grains: [Grain]) in grains.map(\.text) }, down: { $0.map { Grain($0) } })
        private var texts = KeyedMap<String, [String]>()

        @Keyed(by: "key")
        distributed func add(_ more: [String], to key: String) { texts[key, default: []] += more }
    }
}

// The keys "b", "c", "d" and "a" are in the first, second, third and last quarter of the slots.
@Suite("Resizes with large entries", .serialized, .timeLimit(.minutes(2)))
struct LargeMoveTests {
    private let texts = Array(repeating: String(repeating: "x", count: 4000), count: 600) + ["slow"]

    private func moveWithoutEarlyCheck(_ actor: some ShardedHandle, toShards count: Int) async throws {
        try await actor.shards.groups.withControl(within: actor.shards.timeout) { control in
            try await control.moveSlots(toShards: count) { _ in }
        }
    }

    @Test("Writes to both shards and to the next slot go on while a large entry is encoded and decoded")
    func writesGoOn() async throws {
        try await withCluster(of: 1) { nodes in
            let silos = try await nodes[0].host("silos", shards: 1) { Silos(actorSystem: $0) }
            try await silos.add(texts, to: "a")
            let neighbor = try #require((0...).lazy.map { "\($0)" }.first { try $0.slot == "a".slot + 1 })
            Grain.rounds.withLock { $0 = 0 }
            defer { Grain.rounds.withLock { $0 = nil } }
            let resize = Task {
                defer { Grain.rounds.withLock { $0 = nil } }
                try await silos.shards.resize(to: 2)
            }
            while Grain.rounds.withLock({ $0 != nil }) {
                for key in ["b", "d", neighbor] { try await silos.add([], to: key) }
                Grain.rounds.withLock { $0? += 1 }
            }
            try await resize.value
            #expect(Grain.waits.exchange(0, ordering: .relaxed) > 0)
            #expect(try await silos.texts(of: "a") == texts)
            #expect(try await silos.shards.verifiedStatuses().map(\.entries) == [1, 3])
        }
    }

    @Test("A shard reports the slot that it is checking as its own, so that a repair would keep the slot")
    func heldSlot() async throws {
        try await withCluster(of: 1) { nodes in
            let silos = try await nodes[0].host("silos", shards: 1) { Silos(actorSystem: $0) }
            try await silos.add(texts, to: "a")
            Grain.rounds.withLock { $0 = 0 }
            defer { Grain.rounds.withLock { $0 = nil } }
            let move = Task { try await moveWithoutEarlyCheck(silos, toShards: 2) }
            try await waitUntil { Grain.waits.exchange(0, ordering: .relaxed) > 0 }
            let shards = try await silos.shards.verifiedStatuses()
            #expect(shards[0].heldSlots == 1)
            #expect(shards[0].slots + shards[1].slots == Slot.count)
            Grain.rounds.withLock { $0 = nil }
            try await move.value
        }
    }

    @Test("A call that waits for a moving slot does not hold up its other keys")
    func waitingCall() async throws {
        try await withCluster(of: 1) { nodes in
            let silos = try await nodes[0].host("silos", shards: 1) { Silos(actorSystem: $0) }
            try await silos.add(texts, to: "a")
            Grain.waits.store(0, ordering: .relaxed)
            Grain.rounds.withLock { $0 = 0 }
            defer { Grain.rounds.withLock { $0 = nil } }
            let move = Task { try await moveWithoutEarlyCheck(silos, toShards: 2) }
            try await waitUntil { Grain.waits.exchange(0, ordering: .relaxed) > 0 }

            let target = try await silos.shards.shard(1).group
            try await silos.shards.verify()
            let updates = try await target.status().updates
            async let waiting: Void = silos.add("last", toEach: ["b", "d", "a"])
            try await waitUntil { try await target.status().updates > updates }
            try await silos.add("first", toEach: ["b", "d"])
            #expect(try await silos.texts(of: "d") == ["first"])

            Grain.rounds.withLock { $0 = nil }
            try await waiting
            try await move.value
            #expect(try await silos.texts(of: "b") == ["first", "last"])
        }
    }

    @Test("An entry that grows while its target is down is checked against the free memory")
    func lateGrowth() async throws {
        try await withTestCluster(of: 3, durable: true, configure: { $0.memoryLimitBytes = .max }) { cluster in
            var tuning = ShardTuning()
            tuning.partSlots = Slot.count
            func host(on name: String) async throws -> Crates.Sharded {
                try await cluster[name].host(
                    "crates", shards: .exactly(2), placement: .replicas(1),
                    options: GroupOptions(durability: .everyMember),
                    tuning: tuning, performing: { _, _ in }
                ) { Crates(actorSystem: $0) }
            }
            var handles: [String: Crates.Sharded] = [:]
            for name in cluster.names { handles[name] = try await host(on: name) }
            let shards = try #require(handles["a"]).shards
            try await shards.verify()
            let target = try await shards.shard(0).group.status().placement.replicas[0]
            let source = try await shards.shard(1).group.status().placement.replicas[0]
            try #require(source != target)
            let crates = try #require(handles[source])
            try await waitUntil { try await crates.shards.shard(1).group.status().outbox == 0 }
            try await cluster.crash([target])
            let move = Task { try await moveWithoutEarlyCheck(crates, toShards: 1) }
            try await waitUntil { try await crates.shards.shard(1).group.status().outbox > 0 }
            try await crates.add(Array(repeating: 7, count: 3 << 20), to: ["a"])
            try MemoryWatch(limitBytes: 100 << 20, cluster[source].lifecycle.incarnation.registry)?.note(
                usedBytes: 80 << 20)
            try await cluster.start([target])
            _ = try await host(on: target)
            let error = await #expect(throws: LockstepError.self) { try await move.value }
            #expect(error?.message.contains("Calls still find every key") == true)
        }
    }

    @Test("A source goes on polling after a failed encoding, as do the replicas whose encoding has not failed yet")
    func failedEncoding() async throws {
        try await withCluster(of: 1) { nodes in
            let silos = try await nodes[0].host("silos", shards: 1) { Silos(actorSystem: $0) }
            try await silos.add(texts, to: "a")
            Grain.encodingsLeft.store(1, ordering: .relaxed)
            defer { Grain.encodingsLeft.store(.max, ordering: .relaxed) }
            let move = Task { try await moveWithoutEarlyCheck(silos, toShards: 2) }
            defer { move.cancel() }
            try await waitUntil { Grain.encodingsLeft.load(ordering: .relaxed) < 0 }
            let target = try await silos.shards.shard(1).group
            let updates = try await target.status().updates
            try await waitUntil { try await target.status().updates > updates + 20 }
        }
    }

    @Test("Entries that are larger than a message move in pieces, while the replicas are rebuilt from snapshots")
    func pieces() async throws {
        try await withCluster(of: 1) { nodes in
            var tuning = ShardTuning()
            tuning.inlineBytes = 1000
            tuning.pieceBytes = 1000
            tuning.partSlots = Slot.count
            var options = GroupOptions()
            options.restoresOneIn = 3
            let crates = try await nodes[0].host(
                "crates", shards: .exactly(1), placement: .everyone, options: options, tuning: tuning,
                performing: { _, _ in }
            ) { Crates(actorSystem: $0) }
            let bytes = (0..<20_000).map { UInt8($0 % 251) }
            let keys = ["a", "{a}1", "{a}2", "b"]
            try await crates.add(bytes, to: keys)
            for count in [2, 1] {
                try await crates.shards.resize(to: count)
                #expect(try await crates.read(keys) == Array(repeating: bytes, count: keys.count))
            }
            try await crates.shards.verify()
        }
    }

    @Test(
        "A resize is refused while any member lacks the memory to move the largest entries of all shards",
        arguments: [(0, 20), (1, 40)])
    func resizeWithoutMemory(tightNode: Int, spareMiB: Int) async throws {
        try await withCluster(of: 2, configure: { $0.memoryLimitBytes = .max }) { nodes in
            async let other = nodes[1].host("crates", shards: 3) { Crates(actorSystem: $0) }
            let crates = try await nodes[0].host("crates", shards: 3) { Crates(actorSystem: $0) }
            _ = try await other
            for key in ["a", "c"] { try await crates.add(Array(repeating: 7, count: 3 << 20), to: [key]) }
            let watch = try #require(
                MemoryWatch(limitBytes: 100 << 20, nodes[tightNode].lifecycle.incarnation.registry))
            watch.note(usedBytes: (100 - spareMiB) << 20)
            let error = await #expect(throws: LockstepError.self) { try await crates.shards.resize(to: 1) }
            #expect(error?.message.contains("has changed nothing. The key") == true)
            #expect(error?.message.contains("only \(spareMiB) MiB below") == true)
            watch.note(usedBytes: 50 << 20)
            try await crates.shards.resize(to: 1)
            #expect(try await crates.shards.verifiedStatuses().map(\.entries) == [2, 0, 0])
        }
    }

    @Test("A resize stops before an entry for which a member has no memory any more", arguments: [0, 1])
    func growth(tightNode: Int) async throws {
        try await withCluster(of: 2, configure: { $0.memoryLimitBytes = .max }) { nodes in
            async let other = nodes[1].host("crates", shards: 1) { Crates(actorSystem: $0) }
            let crates = try await nodes[0].host("crates", shards: 1) { Crates(actorSystem: $0) }
            _ = try await other
            try await crates.add(Array(repeating: 7, count: 3 << 20), to: ["a"])
            let watch = try #require(
                MemoryWatch(limitBytes: 100 << 20, nodes[tightNode].lifecycle.incarnation.registry))
            watch.note(usedBytes: 80 << 20)
            let error = await #expect(throws: LockstepError.self) {
                try await moveWithoutEarlyCheck(crates, toShards: 2)
            }
            #expect(error?.message.contains("Calls still find every key. The key \"a\"") == true)
            try await crates.add([8], to: ["a"])
            watch.note(usedBytes: 50 << 20)
            try await crates.shards.resize(to: 2)
            #expect(try await crates.shards.verifiedStatuses().map(\.entries) == [0, 1])
            #expect(try await crates.read(["a"])[0].suffix(2) == [7, 8])
        }
    }

    @Test("A resize does not stop because of the memory that its last move has left behind")
    func leftovers() async throws {
        try await withCluster(of: 1, configure: { $0.memoryLimitBytes = .max }) { nodes in
            let crates = try await nodes[0].host("crates", shards: 1) { Crates(actorSystem: $0) }
            try await crates.add(Array(repeating: 7, count: 3 << 20), to: ["a"])
            let watch = try #require(MemoryWatch(limitBytes: 100 << 20, nodes[0].lifecycle.incarnation.registry))
            for (count, usedMiB) in [(2, 70), (1, 80)] {
                watch.note(usedBytes: usedMiB << 20)
                try await moveWithoutEarlyCheck(crates, toShards: count)
            }
        }
    }

    @Test("Two moves at once do not count on the same free memory")
    func reservations() async throws {
        try await withCluster(of: 1) { nodes in
            let shards = try await nodes[0].host("crates", shards: 1) { Crates(actorSystem: $0) }.shards
            let memory = try await shards.groups.withControl(within: shards.timeout) { MemberMemory($0.map) }
            withExtendedLifetime(memory.reserve(60, of: 100)) {
                #expect(memory.reserve(60, of: 100) == nil)
                #expect(memory.reserve(40, of: 50) != nil)
            }
            #expect(memory.reserve(60, of: 100) != nil)
        }
    }

    @Test("An update moves a long string itself, and leaves a shorter list of many elements to another thread")
    func weights() {
        func isInline(_ value: some Codable & Sendable) -> Bool {
            var map = KeyedMap([(key: "a", value: value)])
            var work = KeyedMapVisit(.copy, slots: [Slot.all])
            work.sizeLimit = .stopAbove(ShardTuning().inlineBytes)
            work.visit(&map, named: "map")
            return work.isComplete
        }
        #expect(isInline(String(repeating: "x", count: 1 << 20)))
        #expect(!isInline([Int](repeating: 1, count: 40_000)))
    }

    @Test("The check of a move cannot run as an update, because its answer differs between replicas")
    func orderedCheck() async throws {
        try await withCluster(of: 1) { nodes in
            let crates = try await nodes[0].host("crates", shards: 1) { Crates(actorSystem: $0) }
            let check = try ShardMethod.checkMove.call(MoveCheck.Request(attempt: 0, slots: Slot.all, spareBytes: 0))
            var calls = CallList()
            calls.append(try ShardMethod.read.call(OrderedQuery(call: check, keys: [0])))
            let outcomes = try await crates.shards.groups.run(calls, at: 0, by: Duration.seconds(60).deadline)
            let error = #expect(throws: LockstepError.self) { try outcomes[0].value() as [UInt8] }
            #expect(error?.code == .unsupported)
        }
    }

    @Test("When a member dies during the check of a resize, no other member runs the same decoders")
    func dyingChecker() async throws {
        try await withTestCluster(of: 3) { cluster in
            let members = try await cluster.host("silos", shards: 1) { Silos(actorSystem: $0) }
            let client = try await cluster["a"].connectClient()
            let silos = try await client.shards(Silos.self, "silos")
            try await silos.add(texts, to: "a")
            // A replica that ran the update later would hash the slow element, and stop its poller.
            for name in cluster.names { #expect(try await members[name].texts(of: "a").count == texts.count) }
            Grain.waits.store(0, ordering: .relaxed)
            Grain.rounds.withLock { $0 = 0 }
            defer { Grain.rounds.withLock { $0 = nil } }
            let resize = Task { try await silos.shards.resize(to: 2) }
            try await waitUntil { Grain.waits.load(ordering: .relaxed) > 0 }
            let request = MoveCheck.Request(attempt: 0, slots: 0..<0, spareBytes: .max)
            var checkers: [String] = []
            for name in cluster.names {
                let check = try await members[name].shards.groups.checkMove(request, at: 0, within: .seconds(60))
                if check.checker != nil { checkers.append(name) }
            }
            try #require(checkers.count == 1)
            try await cluster.crash(checkers)
            let error = await #expect(throws: LockstepError.self) { try await resize.value }
            #expect(error?.message.contains("fix the decoder") == true)
            #expect(Grain.waits.exchange(0, ordering: .relaxed) == 1)
            await client.close()
        }
    }

    @Test("During an upgrade, a large entry whose older form cannot be encoded stays with its shard and serves calls")
    func olderForm() async throws {
        try await withCluster(of: 2) { nodes in
            let bins = try await nodes[0].host("bins", shards: 1) { OfTexts.Bins(actorSystem: $0) }
            _ = try await nodes[1].host("bins", shards: 1) { OfGrains.Bins(actorSystem: $0) }
            try await bins.add(texts, to: "a")
            Grain.encodingsLeft.store(0, ordering: .relaxed)
            defer { Grain.encodingsLeft.store(.max, ordering: .relaxed) }
            let error = await #expect(throws: LockstepError.self) { try await moveWithoutEarlyCheck(bins, toShards: 2) }
            #expect(error?.message.contains("Calls still find every key") == true)
            try await bins.add([], to: "a")
        }
    }

    @Test("A member that does not report its memory is not taken to have enough")
    func silentMember() async throws {
        try await withCluster(of: 2) { nodes in
            async let other = nodes[1].host("crates", shards: 1) { Crates(actorSystem: $0) }
            let crates = try await nodes[0].host("crates", shards: 1) { Crates(actorSystem: $0) }
            try await other.shards.verify()
            let (begun, beginning) = AsyncStream<Void>.makeStream()
            let pause = DispatchSemaphore(value: 0)
            defer { pause.signal() }
            let block: @Sendable () -> Void = { pause.wait() }
            Task(executorPreference: nodes[1].executor) {
                beginning.finish()
                block()
            }
            for await _ in begun {}
            let patience = Duration.milliseconds(200)
            await #expect(throws: LockstepError.self) {
                try await crates.shards.groups.withControl(within: patience.nanoseconds) {
                    try await MemberMemory($0.map).leastSpareBytes(within: patience)
                }
            }
        }
    }
}
