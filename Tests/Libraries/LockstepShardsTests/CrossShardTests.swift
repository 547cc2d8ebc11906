import Distributed
import LockstepTesting
import Synchronization
import Testing

@testable import Lockstep
@_spi(Services) @testable import LockstepShards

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

/// An actor whose split calls count their parts in each shard.
@Replicated
distributed actor Splitter: CallSplitter {
    private var unused = KeyedMap<String, Int>()
    @PerShard private var partCount = 0
    @Local private var beforeCommit: @Sendable (SlotBytes, _ version: UInt64) throws -> Void

    init(actorSystem: LockstepSystem, beforeCommit: @escaping @Sendable (SlotBytes, UInt64) throws -> Void) {
        self.actorSystem = actorSystem
        self.beforeCommit = beforeCommit
    }

    @Keyed(by: "keys")
    distributed func touch(_ keys: [String]) -> Int { partCount }

    func split(_ call: inout Delivery) throws -> SplitCall? {
        let keys: [String] = try call.argument()
        return try SplitCall(header: [], rule: [], parts: keys.reduce(into: [:]) { $0[try $1.slot] = [1] })
    }

    func prepare(_ parts: SlotBytes, header: [UInt8]) -> SlotBytes { parts }

    func decide(_ rule: [UInt8], reports: SlotBytes, header: [UInt8]) throws -> SplitCall.Decision {
        try SplitCall.Decision(returning: 0)
    }

    func commit(_ parts: SlotBytes, header: [UInt8]) throws {
        try beforeCommit(parts, context.version)
        partCount += parts.count
    }
}

/// The links of a client, which count their probes.
private final class CountingLinks: ShardLinks {
    let probes = Atomic(0)
    private let base: any ShardLinks

    init(_ base: any ShardLinks) { self.base = base }

    var referenceScope: ReferenceScope { base.referenceScope }

    func layout(by deadline: Int64) async throws -> SlotLayout { try await base.layout(by: deadline) }

    nonisolated(nonsending) func open(_ shard: Int) async throws -> CallChannel? { nil }

    nonisolated(nonsending) func run(_ calls: CallList, at shard: Int, by deadline: Int64) async throws
        -> [ReplyOutcome]
    {
        try await base.run(calls, at: shard, by: deadline)
    }

    nonisolated(nonsending) func outcomes(of tickets: [Int64], at shard: Int) async throws -> [TicketOutcome] {
        try await base.outcomes(of: tickets, at: shard)
    }

    func probe(_ shard: Int, by deadline: Int64) async throws {
        probes.add(1, ordering: .relaxed)
        try await base.probe(shard, by: deadline)
    }

    func checkMove(_ request: MoveCheck.Request, at shard: Int, within timeout: Duration) async throws -> MoveCheck {
        try await base.checkMove(request, at: shard, within: timeout)
    }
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

    @Test("A call of several shards probes its further shard, unless that has just answered a batch")
    func probing() async throws {
        try await withCluster(of: 1) { nodes in
            let crates = try await nodes[0].host("crates", shards: 2) { Crates(actorSystem: $0) }
            let add = try #require(Crates.schema.methods.first { $0.name == "add(_:to:)" }).number
            func probeCount(of calls: [String]...) async throws -> Int {
                let links = CountingLinks(try crates.shards.groups)
                let router = ShardRouter(links, injectedBug: nil)
                for keys in calls {
                    let call = try EncodedCall(add) {
                        try $0.add([UInt8]())
                        try $0.add(keys)
                    }
                    let named = try NamedKeys(keys.map { try $0.digest })
                    try await router.submit(call, named, by: Duration.seconds(60).deadline).value(as: Void.self)
                }
                return links.probes.load(ordering: .relaxed)
            }
            #expect(try await probeCount(of: ["b", "a"]) == 1)
            // An answer expires, so a busy machine may need several attempts.
            var counts: [Int] = []
            while counts.last != 0, counts.count < 20 { counts.append(try await probeCount(of: ["a"], ["b", "a"])) }
            #expect(counts.last == 0)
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

    @Test("A query of several shards begins again if any update may have changed the state that all keys share")
    func sharedState() async throws {
        try await withCluster(of: 1) { nodes in
            let meters = try await nodes[0].host("meters", shards: 1) { SharedMeters(actorSystem: $0) }
            try await meters.tick(2)
            let method = try #require(SharedMeters.schema.methods.first { $0.name == "value(_:)" })
            let call = try EncodedCall(method.number) { try $0.add(1) }
            func ask(_ work: ReadStep.Work) async throws -> ReadStep.Answer {
                try await meters.shards.shard(0).group.ask(.readStep, ReadStep(keys: [1.digest], work: work))
            }
            guard case .stamp(let stamp) = try await ask(.stamp) else { throw CancellationError() }
            try await meters.tick(2)
            let hasRun = if case .outcome = try await ask(.run(call, [], stamp)) { true } else { false }
            #expect(!hasRun)
        }
    }

    @Test("A part that fails after its decision stops the shards, so that no caller sees half of a call")
    func failingCommit() async throws {
        try await withCluster(of: 1) { nodes in
            let splitter = try await nodes[0].host("splitter", shards: 2) {
                Splitter(actorSystem: $0) { _, _ in throw CancellationError() }
            }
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
