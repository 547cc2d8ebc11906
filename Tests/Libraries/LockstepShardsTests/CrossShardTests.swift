import Distributed
import LockstepTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepShards

@Replicated
distributed actor Crates {
    private var contents = KeyedMap<String, [UInt8]>()

    @Keyed(by: "keys")
    distributed func add(_ bytes: [UInt8], to keys: [String]) {
        for key in keys { contents[key, default: []] += bytes }
    }

    @Keyed(by: "keys") @Query
    distributed func read(_ keys: [String]) -> [[UInt8]] { keys.map { contents[$0] ?? [] } }
}

/// An actor whose split calls fail after their decision.
@Replicated
distributed actor FailingSplitter: CallSplitter {
    private var unused = KeyedMap<String, Int>()

    @Keyed(by: "keys")
    distributed func touch(_ keys: [String]) -> Int { 0 }

    func split(_ call: inout Delivery) throws -> SplitCall? {
        let keys: [String] = try call.argument()
        return try SplitCall(header: [], rule: [], parts: keys.reduce(into: [:]) { $0[try $1.slot] = [1] })
    }

    func prepare(_ parts: SlotBytes, header: [UInt8]) -> SlotBytes { parts }

    func decide(_ rule: [UInt8], reports: SlotBytes, header: [UInt8]) throws -> SplitCall.Decision {
        try SplitCall.Decision(returning: 0)
    }

    func commit(_ parts: SlotBytes, header: [UInt8]) throws { throw CancellationError() }
}

// The keys "b", "c", "d" and "a" are in the first, second, third and last quarter of the slots.
@Suite("Calls of several shards", .timeLimit(.minutes(2)))
struct CrossShardTests {
    private func step(_ work: ReadStep.Work, of key: String, at shard: Crates.Handle) async throws -> ReadStep.Answer {
        try await shard.group.ask(.readStep, ReadStep(keys: [key.digest], work: work))
    }

    private func call(_ name: String) throws -> EncodedCall {
        let method = Crates.schema.methods.first { $0.name == name }
        return try EncodedCall(#require(method).number) { try $0.add(["a", "b"]) }
    }

    @Test(
        "A copy stays valid while other keys change, and not after a change or a loan of its key",
        arguments: [["b"], ["b", "a"]])
    func validation(written: [String]) async throws {
        try await withCluster(of: 1) { nodes in
            let crates = try await nodes[0].host("crates", shards: 2) { Crates(actorSystem: $0) }
            try await crates.add([1], to: ["b"])
            let shard = try await crates.shards.shard(0)
            guard case .copy(let copy) = try await step(.copy(call("read(_:)")), of: "b", at: shard) else {
                throw CancellationError()
            }
            func isValid() async throws -> Bool {
                if case .valid = try await step(.validate(copy.stamp), of: "b", at: shard) { true } else { false }
            }
            try await crates.add([1], to: ["c"])
            #expect(try await isValid())
            try await crates.add([2], to: written)
            #expect(try await !isValid())
        }
    }

    @Test("A query of several shards never runs on half of an update, not even in an attempt that is given up")
    func opacity() async throws {
        try await withCluster(of: 1) { nodes in
            let crates = try await nodes[0].host("crates", shards: 2) { Crates(actorSystem: $0) }
            try await crates.add([1], to: ["a", "b"])
            for disturbedStep in 1...4 {
                let steps = Mutex(0)
                let read = try OptimisticRead(
                    call: call("read(_:)"), keys: ["b".digest, "a".digest],
                    router: ShardRouter(crates.shards.groups, injectedBug: nil), deadline: .max
                ) { shard, step in
                    steps.withLock { $0 += 1 }
                    if steps.withLock({ $0 }) == disturbedStep { try await crates.add([1], to: ["a", "b"]) }
                    let answer: ReadStep.Answer = try await crates.shards.shard(shard).group.ask(.readStep, step)
                    if case .outcome(let outcome) = answer {
                        let lists: [[UInt8]] = try WireReader.value(in: outcome.value)
                        #expect(lists[0] == lists[1])
                    }
                    return answer
                }
                #expect(try await read.run() != nil)
            }
        }
    }

    @Test("A step of a read refuses to run an update")
    func forgedStep() async throws {
        try await withCluster(of: 1) { nodes in
            let crates = try await nodes[0].host("crates", shards: 1) { Crates(actorSystem: $0) }
            try await crates.add([1], to: ["b"])
            let shard = try await crates.shards.shard(0)
            let error = await #expect(throws: LockstepError.self) {
                _ = try await step(.run(call("add(_:to:)"), [], RecentWrites().stamp(at: 0)), of: "b", at: shard)
            }
            #expect(error?.code == .unsupported)
        }
    }

    @Test("Entries that are larger than a message move in pieces, while the replicas are rebuilt from snapshots")
    func pieces() async throws {
        try await withCluster(of: 1) { nodes in
            var tuning = ShardTuning()
            tuning.pieceBytes = 1000
            tuning.partSlots = Slot.count
            var options = GroupOptions()
            options.restoresOneIn = 3
            let crates = try await nodes[0].host(
                "crates", shards: 1, placement: .everyone, options: options, tuning: tuning, performing: { _, _ in }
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
            #expect(try await crates.shards.verify().map(\.entries) == [2, 0, 0])
        }
    }

    @Test("A part that fails after its decision stops the shards, so that no caller sees half of a call")
    func failingCommit() async throws {
        try await withCluster(of: 1) { nodes in
            let splitter = try await nodes[0].host("splitter", shards: 2) { FailingSplitter(actorSystem: $0) }
            await #expect(throws: LockstepError.self) { _ = try await splitter.touch(["a", "b"]) }
            let error = await #expect(throws: LockstepError.self) { _ = try await splitter.touch(["b"]) }
            #expect(error?.code == .shardsInconsistent)
        }
    }

    @Test("Calls that need a stopped shard do not run, and hold no slot of another shard")
    func stoppedShard() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            var handles: [String: Crates.Sharded] = [:]
            for name in cluster.names {
                handles[name] = try await cluster[name].host(
                    "crates", shards: 2, placement: .replicas(1), options: GroupOptions(durability: .everyMember)
                ) { Crates(actorSystem: $0) }
            }
            let first = try #require(handles["a"])
            for key in ["a", "b"] { try await first.add([1], to: [key]) }
            let survivor = try await first.shards.shard(0).group.status().placement.replicas[0]
            let victim = try await first.shards.shard(1).group.status().placement.replicas[0]
            try #require(survivor != victim)
            try await cluster.crash([victim])
            let crates = try #require(handles[survivor])
            let hasty = crates.within(.milliseconds(500))
            await #expect(throws: LockstepError.self) { _ = try await hasty.read(["a", "b"]) }
            let error = await #expect(throws: LockstepError.self) { try await hasty.add([2], to: ["a", "b"]) }
            #expect(error?.mayHaveRun == false)
            try await crates.add([3], to: ["b"])
            #expect(try await crates.read(["b"]) == [[1, 3]])
        }
    }
}
