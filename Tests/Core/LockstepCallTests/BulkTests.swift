import Distributed
import LockstepCoreTesting
import LockstepProcesses
import Testing

@testable import Lockstep
@testable import LockstepEncoding
@testable import LockstepEngine
@testable import LockstepFixtures
@testable import LockstepProtocol
@testable import LockstepThreads

extension Blobs.Handle {
    fileprivate var poolBytes: Int { get throws { try group.channel.queue.bulk?.pool.usedBytes ?? 0 } }
}

@Suite("Large updates outside the ring", .timeLimit(.minutes(2)))
struct BulkTests {
    @Test(
        "Replicas of one host read a blob where its sender wrote it, and buffers are used again",
        arguments: [GroupOptions.Execution.inline, .dedicatedThread])
    func oneHost(execution: GroupOptions.Execution) async throws {
        try await withCluster(of: 3) { nodes in
            var options = GroupOptions()
            options.execution = execution
            let handles = try await hostEverywhere("blobs", on: nodes, options: options) { Blobs(actorSystem: $0) }
            var digests = [UInt64]()
            var kept = [Blob]()
            for seed in 0..<30 {
                let bytes = Blob.pattern(1_000_000 + seed, seed)
                digests.append(try await handles[0].read("", handles[0].makeBlob(bytes), keeping: seed % 10 == 0))
                #expect(digests[seed] == Blob(bytes).digest)
                if seed % 10 == 0 { kept.append(Blob(bytes)) }
                for handle in handles { #expect(try await handle.all() == digests) }
            }
            #expect(try handles[0].poolBytes < 4_000_000)
            for handle in handles {
                #expect(try await handle.wasInPlace() == Array(repeating: true, count: 30))
                #expect(try await handle.keptBlobs() == kept)
            }
        }
    }

    @Test("A blob is not copied for its first call, and stays intact for later calls and long neighbours")
    func reused() async throws {
        try await withCluster(of: 2) { nodes in
            let blobs = try await hostEverywhere("blobs", on: nodes) { Blobs(actorSystem: $0) }[0]
            let bytes = Blob.pattern(2_000_000, 1)
            let blob = try blobs.makeBlob(bytes)
            let size = try blobs.poolBytes
            for length in [3, 0, 5000] {
                let digest = try await blobs.read(String(repeating: "x", count: length), blob, keeping: false)
                #expect(digest == Blob(bytes).digest &+ UInt64(length))
                #expect((try blobs.poolBytes == size) == (length == 3))
            }
            #expect([UInt8](blob) == bytes && [UInt8](blob[5..<9][1..<3]) == Array(bytes[6..<8]))
            #expect(try WireWriter.bytes(of: [blob[0..<9], Blob()]) == WireWriter.bytes(of: [Array(bytes[..<9]), []]))
            #expect(throws: LockstepError.self) { try blobs.group.makeBlob(count: -1) { _ in } }
        }
    }

    @Test("Calls keep their order when the pool is used up, and the pool keeps its limit", arguments: [0, 3 << 20])
    func usedUp(limit: Int) async throws {
        try await withCluster(of: 3, configure: { $0.bufferPoolBytes = limit }) { nodes in
            let handles = try await hostEverywhere("blobs", on: nodes) { Blobs(actorSystem: $0) }
            let inputs = (0..<12).map { Blob.pattern($0 % 3 == 0 ? 10 : 300_000 * $0, $0) }
            let blobs = try inputs.map(handles[0].makeBlob)
            for blob in blobs { _ = try await handles[0].pipeline.read("", blob, keeping: false) }
            #expect(try handles[0].poolBytes <= limit)
            for handle in handles { #expect(try await handle.all() == inputs.map { Blob($0).digest }) }
        }
    }

    @Test("A batch that drops a call leaves its blob intact, and a kept slice does not keep its whole argument")
    func batchesAndSlices() async throws {
        try await withCluster(of: 1) { nodes in
            let blobs = try await hostEverywhere("blobs", on: nodes) { Blobs(actorSystem: $0) }[0]
            let bytes = Blob.pattern(1_000_000, 1)
            let blob = try blobs.makeBlob(bytes)
            var list = CallList()
            #expect(throws: LockstepError.self) {
                try list.append(1) {
                    try $0.add(blob)
                    throw CancellationError()
                }
            }
            try list.append(2) { try $0.add(String(repeating: "x", count: 500)) }
            #expect([UInt8](blob) == bytes)
        }
        let message = try WireWriter.bytes(of: Blob.pattern(100_000, 1)).withUnsafeBytes { SharedBytes(copying: $0) }
        var slice: Blob?
        let kept = BlobLoan.with(message) { slice = (try? WireReader.value(in: $0) as Blob)?[10..<26] }
        #expect(kept.map(\.count) == [16] && kept.first == slice)
    }

    @Test("A large update to other hosts does not wait for a longer one, nor for one that was cancelled")
    func turns() async throws {
        try await withTestCluster(of: 3) { cluster in
            let blobs = try await cluster.host("blobs") { Blobs(actorSystem: $0) }["a"]
            let long = try blobs.group.makeBlob(count: 200_000_000) { _ in }
            let short = Blob.pattern(300_000, 1)
            let call = Task.immediate { try await blobs.read("", long, keeping: false) }
            try await blobs.read(short)
            call.cancel()
            await #expect(throws: CancellationError.self) { try await call.value }
            try await blobs.read(short)
            #expect(try await blobs.all() == [Blob(short).digest, Blob(short).digest])
        }
    }

    @Test("Pipelined calls keep their order and their bytes while members join and leave")
    func viewChanges() async throws {
        try await withCluster(of: 2) { nodes in
            let handles = try await hostEverywhere("blobs", on: nodes) { Blobs(actorSystem: $0) }
            let inputs = (0..<5).map { Blob(Blob.pattern($0 % 2 == 0 ? 1_000_000 : 10, $0)) }
            let digests = inputs.map(\.digest)
            let isDone = PendingReply()
            let sending = Task {
                var calls: [Call<UInt64>] = []
                while !isDone.isAnswered {
                    calls.append(try await handles[0].pipeline.read("", inputs[calls.count % 5], keeping: false))
                    _ = try await calls.dropLast(20).last?.value
                }
                return calls.count
            }
            defer { isDone.succeed(()) }
            var configuration = nodes[0].configuration
            for round in 0..<6 {
                configuration.name = "late-\(round)"
                let late = try await Node.join(configuration)
                let seen = try await late.host("blobs") { Blobs(actorSystem: $0) }.all()
                #expect(seen == seen.indices.map { digests[$0 % 5] })
                await late.leave()
            }
            isDone.succeed(())
            let count = try await sending.value
            for handle in handles { #expect(try await handle.all() == (0..<count).map { digests[$0 % 5] }) }
        }
    }

    @Test(
        "Blocks reach any number of hosts, from all senders at once, also while a member dies", arguments: [2, 3, 5, 8])
    func hosts(count: Int) async throws {
        try await withTestCluster(of: count) { cluster in
            let group = try await cluster.host("blobs") { Blobs(actorSystem: $0) }
            let handles = try cluster.names.map { try group[$0] }
            func send(from handles: some Sequence<Blobs.Handle>) async throws {
                try await withThrowingDiscardingTaskGroup { tasks in
                    for (seed, handle) in handles.enumerated() {
                        tasks.addTask { try await handle.read(Blob.pattern(1_500_000, seed)) }
                    }
                }
            }
            try await send(from: handles)
            let digests = try await handles[0].all()
            #expect(digests.sorted() == handles.indices.map { Blob(Blob.pattern(1_500_000, $0)).digest }.sorted())
            #expect(try await handles[0].versions == UInt64(count))
            guard count > 2 else { return }
            async let sent: Void = send(from: handles.dropLast())
            try await cluster.crash([cluster.names[count - 1]])
            try await sent
            let after = try await handles[0].all()
            #expect(after.count == 2 * count - 1 && Set(after) == Set(digests))
            for handle in handles.dropLast() { #expect(try await handle.all() == after) }
        }
    }

    @Test("A durable replica takes large updates only up to its limit, also if many of them have waited in the ring")
    func heldBytes() async throws {
        let folder = try TemporaryFolder()
        try await withCluster(of: 1, configure: { $0.dataDirectory = folder.path }) { nodes in
            let options = onDedicatedThread { $0.durability = .everyMember }
            let slow = try await nodes[0].host("slow", options: options) { Slow(actorSystem: $0) }
            func held() async throws -> ResourceUse {
                try #require(await nodes[0].report().resources.first { $0.kind == .unapplied })
            }
            let latches = ["held-bytes-1", "held-bytes-2"]
            try await withThrowingDiscardingTaskGroup { tasks in
                defer { for name in latches { Latch.named(name).open() } }
                func append(_ count: Int, ofBytes size: Int) {
                    for _ in 0..<count { tasks.addTask { try await slow.append(sizeOf: Blob(Blob.pattern(size, 1))) } }
                }
                // Updates of the ring fill the limit behind the first latch. The second latch and the large updates wait in the ring.
                tasks.addTask { _ = try await slow.pass(latches[0]) }
                try await Latch.named(latches[0]).waitForArrivals(1)
                append(84, ofBytes: 100_000)
                while try await held().used < held().limit { try await Task.sleep(for: .milliseconds(10)) }
                tasks.addTask { _ = try await slow.pass(latches[1]) }
                try await Task.sleep(for: .milliseconds(100))
                append(30, ofBytes: 1 << 20)
                try await Task.sleep(for: .milliseconds(500))
                Latch.named(latches[0]).open()
                while Latch.named(latches[1]).arrivals == 0 { try await Task.sleep(for: .milliseconds(10)) }
                for _ in 0..<15 {
                    #expect(try await held().used < held().limit + 2 << 20)
                    try await Task.sleep(for: .milliseconds(100))
                }
            }
        }
    }

    @Test("Four parts of a long message fit into one lap of a ring", arguments: [4096, 1 << 16, 1 << 20])
    func partsFillTheRing(size: Int) {
        let length = Record.partMax(ring: size)
        var place = 0
        for _ in 0..<4 { place += Record.padding(before: length, at: place, ring: size) + Record.size(payload: length) }
        #expect((size - 512...size).contains(place))
    }

    @Test("Each node receives each block once, and none sends more than one copy", arguments: 2...64)
    func routes(count: Int) {
        let pipeline = BinomialPipeline(count: count)
        var sent = [Int](repeating: 0, count: count)
        for tree in 0..<pipeline.trees {
            var reached = [0]
            for place in 0..<count where place < reached.count {
                let next = pipeline.successors(of: reached[place], in: tree)
                sent[reached[place]] += next.count
                reached += next
            }
            #expect(reached.sorted() == Array(0..<count))
        }
        #expect(sent.allSatisfy { $0 <= pipeline.trees })
    }
}
