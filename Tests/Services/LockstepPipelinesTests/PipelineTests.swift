import Glibc
import Lockstep
import LockstepTesting
import Synchronization
import Testing

@testable import LockstepPipelines

private struct Refusal: Error {}

private let words = Stage("words", StageOptions(batch: 8)) { (texts: [String]) in
    if texts.contains("bad") { throw Refusal() }
    try await Task.sleep(for: .milliseconds(1))
    return texts.map { $0.split(separator: " ").count }
}
private let shout = Stage("shout", StageOptions(batch: 8)) { (texts: [String]) in texts.map { $0.uppercased() } }
private let label = Stage("label", StageOptions(batch: 8)) { (counts: [Int], texts: [String]) in
    zip(counts, texts).map { "\($0) \($1)" }
}

private func review() throws -> Pipeline<String, String> { try Pipeline("review") { label(words($0), shout($0)) } }

private func connect(to node: Node) async throws -> Client {
    var configuration = ClientConfiguration(cluster: node.configuration.cluster)
    configuration.key = node.configuration.key
    configuration.security = .plaintext
    configuration.seeds = node.configuration.fabric.isTCP ? node.membership.view.members.compactMap(\.address) : []
    return try await Client.connect(configuration)
}

extension FabricChoice {
    fileprivate var isTCP: Bool { if case .tcp = self { true } else { false } }
}

private func host(on nodes: [Node]) async throws {
    try await withThrowingDiscardingTaskGroup { group in
        for node in nodes { group.addTask { try await node.hostPipelines() } }
    }
}

private func code(of call: () async throws -> some Any) async -> PipelineError.Code? {
    do { _ = try await call() } catch { return (error as? PipelineError)?.code }
    return nil
}

private func useTCP(_ configuration: inout NodeConfiguration) {
    let address = NodeAddress(randomLoopbackHost(), port: 7400)
    configuration.fabric = .tcp(.plaintext)
    configuration.listen = address
    configuration.seeds = [address]
}

@Suite("Pipelines", .timeLimit(.minutes(10)))
struct PipelineTests {
    @Test("A pipeline with a join answers as in one process, and one bad request fails alone")
    func answers() async throws {
        try await withCluster(of: 1) { nodes in
            try await host(on: nodes)
            let client = try await connect(to: nodes[0])
            let pipeline = try review()
            let remote = try client.pipeline(pipeline)
            let serving = Task { try await client.serve(pipeline) }
            defer { serving.cancel() }
            await withDiscardingTaskGroup { group in
                for number in 0..<100 {
                    group.addTask {
                        if number % 10 == 3 { return #expect(await code { try await remote("bad") } == .stageFailed) }
                        let text = "text \(number)" + String(repeating: " long", count: number % 20 == 0 ? 50_000 : 0)
                        #expect(await (try? remote(text)) == (try? pipeline(text)) ?? "")
                    }
                }
            }
            while try await client.pipelineStatus().first?.results != 90 {
                try await Task.sleep(for: .milliseconds(50))
            }
            let status = try await client.pipelineStatus()[0]
            #expect(status.errors == [.stageFailed: 10] && status.stages.map(\.after) == [[], [], ["words", "shout"]])
        }
    }

    @Test("A stage that does not lead to the result is refused")
    func unusedStage() {
        let error = #expect(throws: PipelineError.self) {
            try Pipeline<String, String>("chat") { text in
                let answer = shout(text)
                _ = words(answer)
                return answer
            }
        }
        #expect(error?.message.contains("the stage \"words\"") == true)
    }

    @Test("A new version takes over from a running version, which takes the requests back when the new version ends")
    func otherVersion() async throws {
        try await withCluster(of: 1) { nodes in
            try await host(on: nodes)
            let client = try await connect(to: nodes[0])
            let running = try Pipeline<String, String>("loud") { shout($0) }
            let exclaim = Stage("exclaim") { (texts: [String]) in texts.map { $0 + "!" } }
            let next = try Pipeline<String, String>("loud", version: "2") { exclaim($0) }
            let serving = Task { try await client.serve(running) }
            defer { serving.cancel() }
            let remote = try client.pipeline(running)
            #expect(try await remote("a") == "A")
            let update = Task { try await client.serve(next) }
            while case let answer = try await remote("a"), answer != "a!" { try #require(answer == "A") }
            update.cancel()
            _ = await update.result
            #expect(try await remote("b") == "B")
        }
    }

    @Test("Requests are answered while workers end, and while the dispatcher is cut off, comes back and crashes")
    func failover() async throws {
        try await withTestCluster(of: 3) { cluster in
            try await host(on: cluster.names.map { try cluster[$0] })
            let client = try await connect(to: cluster["b"])
            let pipeline = try review()
            let remote = try client.pipeline("review", from: String.self, to: String.self)
            let answered = Counter()
            var serving = Task { try await client.serve(pipeline) }
            defer { serving.cancel() }
            let load = (0..<8).map { task in
                Task {
                    while !Task.isCancelled {
                        let text = "\(task) \(answered.value)"
                        let answer = try await remote(text)
                        #expect(answer == "2 \(text)")
                        answered.add()
                    }
                }
            }
            var faults: [() async throws -> Void] = [
                {}, { exchange(&serving, with: Task { try await client.serve(pipeline) }).cancel() },
            ]
            // In the end, the dispatcher is a member that has rejoined.
            for name in cluster.names {
                faults.append {
                    try await cluster.partition([name])
                    while try cluster[name].timeSinceLeaseExpired < .seconds(2) {
                        try await Task.sleep(for: .milliseconds(20))
                    }
                }
                faults.append { try await cluster.heal() }
            }
            faults.append { try await cluster.crash(["a"]) }
            for fault in faults {
                try await fault()
                try await answered.wait(for: answered.value + 200)
            }
            for task in load {
                task.cancel()
                if case .failure(let error) = await task.result { #expect(error is CancellationError) }
            }
        }
    }

    @Test("A request ends at its deadline, and no stage runs for a cancelled request")
    func deadlines() async throws {
        try await withCluster(of: 1) { nodes in
            try await host(on: nodes)
            let client = try await connect(to: nodes[0])
            let runs = Counter()
            let first = Stage("first") { (numbers: [Int]) in numbers }
            let second = Stage("second") { (numbers: [Int]) in
                runs.add()
                return numbers
            }
            let pipeline = try Pipeline("late") { second(first($0)) }
            let remote = try client.pipeline(pipeline)
            #expect(await code { try await remote.within(.milliseconds(10))(1) } == .timedOut)
            let early = Task { try await client.serve(pipeline, stages: ["first"]) }
            defer { early.cancel() }
            let cancelled = Task { try await remote(2) }
            while try await client.pipelineStatus().first?.stages[1].waiting != 1 {
                try await Task.sleep(for: .milliseconds(50))
            }
            cancelled.cancel()
            await #expect(throws: CancellationError.self) { try await cancelled.value }
            let error = await #expect(throws: PipelineError.self) { try await remote.within(.milliseconds(10))(3) }
            #expect(error?.code == .timedOut)
            let late = Task { try await client.serve(pipeline, stages: ["second"]) }
            #expect(try await remote(4) == 4 && runs.value == 1)
            await client.close()
            await #expect(throws: LockstepError.self) { try await late.value }
            await #expect(throws: LockstepError.self) { try await remote(5) }
        }
    }

    @Test(
        "Between hosts a worker fetches a large result from its producer, and the request begins again if the producer is gone"
    )
    func resultServers() async throws {
        try await withCluster(of: 1, configure: useTCP) { nodes in
            try await host(on: nodes)
            let client = try await connect(to: nodes[0])
            let runs = Counter()
            let make = Stage("make") { (bytes: [UInt8]) in
                runs.add()
                return bytes.map { [UInt8](repeating: $0, count: 3 << 20) }
            }
            let turn = Stage("turn") { (arrays: [[UInt8]]) in arrays.map { $0 + [0] } }
            let pipeline = try Pipeline("large") { turn(make($0)) }
            let remote = try client.pipeline(pipeline)
            func start(_ stage: Int) async throws -> Task<Void, any Error> {
                let worker = try await Worker(
                    of: pipeline.graph, stage: stage, client, listeningAt: "127.0.0.1:0", sharesMemory: false)
                return Task { try await worker.run(pipeline.functions[stage], inputCount: 1) }
            }
            let producer = try await start(0)
            let orphan = Task { try await remote(7) }
            while try await client.pipelineStatus().first?.stages[1].waiting != 1 {
                try await Task.sleep(for: .milliseconds(50))
            }
            producer.cancel()
            _ = await producer.result
            let workers = [try await start(0), try await start(1)]
            defer { for worker in workers { worker.cancel() } }
            #expect(try await orphan.value == [UInt8](repeating: 7, count: 3 << 20) + [0] && runs.value == 2)
            #expect(try await remote(8) == [UInt8](repeating: 8, count: 3 << 20) + [0] && runs.value == 3)
        }
    }

    @Test("Shared memory is written again only after its last reader has let go, also of a mapping")
    func buffers() throws {
        func make(_ byte: UInt8) throws -> (file: UInt, mapping: SharedBuffer.Mapping) {
            let value = [UInt8](repeating: byte, count: 9 << 20).withUnsafeBytes { Value(copying: [$0]) }
            guard case .buffer(let buffer) = value else { throw Refusal() }
            var status = stat()
            fstat(buffer.descriptor.number, &status)
            return (status.st_ino, try SharedBuffer.Mapping(buffer))
        }
        let kept = try make(1)
        let files = try (2...9).map { try make($0).file }
        #expect(kept.mapping.memory.last == 1 && !files.contains(kept.file) && Set(files).count < files.count)
    }

    @Test("A stage that is used twice, a wrong option and a wrong name are refused")
    func refusals() async throws {
        let wide = Stage("wide", StageOptions(batch: 0)) { (texts: [String]) in texts }
        #expect(await code { try Pipeline("twice") { shout(shout($0)) } } == .invalid)
        #expect(await code { try Pipeline("wide") { wide($0) } } == .invalid)
        #expect(await code { try Pipeline("two words") { shout($0) } } == .invalid)
        #expect(await code { try Pipeline<Int, Int>("empty") { $0 } } == .invalid)
    }
}

private final class Counter: Sendable {
    private let count = Atomic(0)

    var value: Int { count.load(ordering: .relaxed) }

    func add() { count.add(1, ordering: .relaxed) }

    func wait(for target: Int) async throws { while value < target { try await Task.sleep(for: .milliseconds(10)) } }
}
