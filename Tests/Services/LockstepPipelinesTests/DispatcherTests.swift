import Lockstep
import Synchronization
import Testing

@testable import LockstepPipelines

let anyVersion = Demand(pipeline: "p", encoding: "")

/// A dispatcher with one pipeline of one stage, a caller as peer 1, and a clock in milliseconds.
private final class Bench {
    let dispatcher = Dispatcher(loadMax: .init(bytes: 1 << 20, buffers: 0))
    let graph: Graph
    private(set) var time: Int64 = 0
    /// The requests of each worker's batch.
    private(set) var batches: [Peer: [UInt8]] = [:]
    private(set) var answers: [UInt64: PipelineError.Code?] = [:]
    private(set) var orders: [Peer: LaunchOrder] = [:]
    private(set) var dismissed: [Int32] = []
    private(set) var refusals: [Peer] = []

    init(_ options: StageOptions, workers: [Peer]) throws {
        graph = try Graph(
            name: "p", version: "1", encoding: "", argumentCount: 1,
            stages: [.init(name: "s", inputs: [0], options: options)])
        for worker in workers { add(worker) }
        send(.hello(.caller(anyVersion)), from: 1)
    }

    var pool: Pool { dispatcher.routes.first!.pools[0] }

    func add(_ worker: Peer, launcher: UInt64 = 7) {
        send(.hello(.worker(graph, stage: 0, Launched(by: launcher, process: Int32(worker)))), from: worker)
        send(.ready, from: worker)
    }

    func submit(_ requests: ClosedRange<UInt8>, milliseconds: Int64 = 1_000_000) {
        for request in requests {
            send(.submit(UInt64(request), milliseconds * 1_000_000), [.bytes([request])], from: 1)
        }
    }

    func finish(_ worker: Peer) {
        send(
            .results(ticket(of: worker)), batches.removeValue(forKey: worker)?.map { .bytes([$0]) } ?? [], from: worker)
    }

    func fail(_ worker: Peer) { send(.failed(ticket(of: worker), PipelineError(.stageFailed, "")), from: worker) }

    private func ticket(of worker: Peer) -> UInt64 {
        dispatcher.routes.compactMap { $0.pools[0].workers[worker]?.batches.last?.tickets.lowerBound }.first ?? 0
    }

    func kill(_ worker: Peer) {
        batches[worker] = nil
        dispatcher.remove(worker, at: time)
        turn()
    }

    func pass(_ milliseconds: Int) {
        for _ in 0..<milliseconds {
            time += 1_000_000
            let isTick = time % Pace.tickNanoseconds == 0
            if isTick { dispatcher.tick(at: time) }
            if isTick || dispatcher.deadline <= time { turn() }
        }
    }

    func send(_ message: Message, _ values: [Value] = [], from peer: Peer) {
        dispatcher.receive(Packet(message, values), from: peer, at: time)
        turn()
    }

    private func turn() {
        dispatcher.advance(to: time)
        #expect(dispatcher.checkInvariants() == [])
        for (peer, packet) in dispatcher.outbox.takePackets() {
            switch packet.message {
            case .batch:
                batches[peer] = packet.values.compactMap { if case .bytes(let bytes) = $0 { bytes[0] } else { nil } }
            case .answers(let numbers):
                for (number, value) in zip(numbers, packet.values) {
                    answers[number] = if case .failure(let error) = value { .some(error.code) } else { .some(nil) }
                }
            case .orders(let orders):
                self.orders[peer] = orders.stages.first
                dismissed += orders.stages.flatMap(\.dismissed)
            case .refusal: refusals.append(peer)
            default: break
            }
        }
    }
}

@Suite("The dispatcher's choices")
struct DispatcherTests {
    @Test("The invariants notice a request that a pool has lost")
    func invariantsNoticeALostRequest() throws {
        let bench = try Bench(StageOptions(workers: 1...1), workers: [10])
        bench.submit(1...1)
        // Only the route may take a batch from a worker, because it has to record the results.
        bench.pool.takeBatch(at: 0, from: try #require(bench.pool.workers[10]), at: bench.time)
        #expect(bench.dispatcher.checkInvariants() == ["Stage 0: The requests [1] are ready, but the pool holds []."])
    }

    @Test("A worker takes the requests that wait, up to its limit, and never waits for more")
    func batching() throws {
        let bench = try Bench(StageOptions(batch: 3, workers: 1...1), workers: [10])
        bench.submit(1...6)
        for expected: [UInt8] in [[1], [2, 3, 4], [5, 6]] {
            #expect(bench.batches == [10: expected])
            bench.finish(10)
        }
    }

    @Test("A pool grows by a standby worker when a request has waited, and shrinks by dismissing only idle workers")
    func elasticity() throws {
        let bench = try Bench(StageOptions(workers: 1...3), workers: [10, 11])
        bench.send(.hello(.launcher(bench.graph, stages: [0], id: 7)), from: 2)
        bench.submit(1...4)
        bench.pass(19)
        #expect(bench.batches == [11: [1]])
        bench.pass(1)
        #expect(bench.batches == [11: [1], 10: [2]])
        bench.pass(80)
        #expect(bench.orders[2]?.count == 3)
        bench.add(12)
        #expect(bench.batches[12] == [3] && bench.pool.size == 3)
        for worker: Peer in [10, 10, 12] { bench.finish(worker) }
        bench.pass(20_000)
        #expect(bench.pool.size == 2 && bench.pool.workers.count == 3 && bench.batches == [11: [1]])
        bench.finish(11)
        bench.pass(19_900)
        #expect(bench.pool.size == 1 && bench.pool.workers.count == 2)
        #expect(bench.orders[2]?.count == 2 && bench.dismissed == [10])
    }

    @Test("Launchers share the wanted workers, kill a worker that hangs, and learn of a worker that is silent")
    func launchers() throws {
        var options = StageOptions(workers: 3...3)
        options.timeout = .seconds(1)
        let bench = try Bench(options, workers: [10, 11])
        bench.send(.hello(.launcher(bench.graph, stages: [0], id: 7)), from: 2)
        bench.send(.hello(.launcher(bench.graph, stages: [0], id: 8)), from: 3)
        bench.submit(1...1)
        bench.pass(1100)
        #expect(
            bench.orders[2] == LaunchOrder(stage: 0, count: 2, connected: [10], dismissed: [11])
                && bench.orders[3]?.count == 1)
        #expect(bench.batches[10] == [1])
        bench.kill(10)
        bench.pass(100)
        #expect(bench.orders[2]?.connected == [])
    }

    @Test(
        "Other hosts stand in for a host that cannot load its model, until that host has a worker", arguments: [1, 2])
    func launcherWithoutWorkers(wanted: Int) throws {
        let bench = try Bench(StageOptions(workers: wanted...wanted), workers: [])
        bench.send(.hello(.launcher(bench.graph, stages: [0], id: 7)), from: 2)
        bench.send(.hello(.launcher(bench.graph, stages: [0], id: 8)), from: 3)
        if wanted == 2 { bench.add(11, launcher: 8) }
        bench.pass(1000)
        #expect(bench.orders[2]?.count == 1 && bench.orders[3]?.count == wanted - 1)
        bench.pass(2000)
        #expect(bench.orders[2]?.count == 1 && bench.orders[3]?.count == wanted)
        bench.add(10)
        bench.pass(100)
        #expect(bench.orders[2]?.count == 1 && bench.orders[3]?.count == wanted - 1)
    }

    @Test(
        "Large results that wait for a slow stage stay within their limit, although all requests have started",
        arguments: [1, 33_000])
    func largeResults(firstBytes: Int) throws {
        let stages = (0..<3).map { Graph.Stage(name: "s\($0)", inputs: [$0], options: StageOptions(workers: 1...1)) }
        let graph = try Graph(name: "p", version: "1", encoding: "", argumentCount: 1, stages: stages)
        let route = Route(graph, loadMax: .init(bytes: 15 << 20, buffers: 0), Outbox(), at: 0)
        let workers = (0..<3).map { ConnectedWorker(Peer($0), nil, at: 0) }
        for (pool, worker) in zip(route.pools, workers) {
            pool.add(worker)
            pool.noteReady(worker)
        }
        func run(_ stage: Int, resultBytes: Int) {
            route.advance(to: 0)
            guard let ticket = workers[stage].batches.first?.tickets.first else { return }
            let result = Value.bytes(Array(repeating: 0, count: resultBytes))
            route.finish(ticket, on: workers[stage], of: stage, with: .success([result]), at: 0)
            #expect(route.checkInvariants() == [])
        }
        for number: UInt64 in 1...50 { route.submit(number, [.bytes([])], from: 9, anyVersion, timeout: 1, at: 0) }
        for _ in 1...50 { run(0, resultBytes: firstBytes) }
        for _ in 1...50 { run(1, resultBytes: 4 << 20) }
        #expect(route.pools[1].unfinished == 46)
        for _ in 1...50 { for stage in [2, 1] { run(stage, resultBytes: 1 << 18) } }
        #expect(route.isEmpty)
    }

    @Test("A stage whose batches grow under three times its capacity refuses requests, and hardly any are late")
    func growingBatches() throws {
        let bench = try Bench(StageOptions(batch: 1024, workers: 1...1), workers: [2])
        var work = 0
        for request: UInt8 in 1...250 {
            bench.submit(request...request, milliseconds: 100)
            bench.pass(1)
            work += 1
            if work >= 3 * (bench.batches[2]?.count ?? 0) {
                bench.finish(2)
                work = 0
            }
        }
        #expect(bench.answers.values.count { $0 == .timedOut } <= 10 && bench.answers.values.count { $0 == nil } >= 50)
    }

    @Test("A request that has ended while it waited for a slow link is not sent")
    func withdrawnRequests() {
        var caller = CallerState(anyVersion)
        caller.receive(Packet(.welcome), at: 0)
        for request: UInt64 in 1...3 { caller.submit(request, [], timeout: request == 2 ? 5 : 100, at: 0) }
        caller.cancel(1)
        guard case .submit(3, 90)? = caller.takeDeferredPacket(at: 10)?.message else {
            Issue.record("The third request must come first, with the time that it has left.")
            return
        }
        #expect(caller.takeDeferredPacket(at: 10) == nil)
    }

    @Test("A request is set aside only by the deaths of workers that have begun it")
    func settingAside() throws {
        let bench = try Bench(StageOptions(batch: 4, workers: 1...1), workers: Array(10...19))
        bench.submit(1...1)
        for worker: Peer in [19, 18, 17, 16] { bench.kill(worker) }
        for worker: Peer in [15, 14] {
            #expect(bench.answers.isEmpty && bench.batches == [worker: [1]])
            bench.send(.started(0), from: worker)
            bench.kill(worker)
        }
        #expect(bench.answers == [1: .setAside])
    }

    @Test("A worker that fails five requests in a row is replaced, and bad requests do not empty the pool")
    func spoiledWorker() throws {
        let bench = try Bench(StageOptions(workers: 1...1), workers: [10, 11])
        for request: UInt8 in 1...20 {
            bench.submit(request...request)
            bench.fail(request <= 5 ? 11 : 10)
        }
        #expect(bench.answers.count == 20 && Array(bench.pool.workers.keys) == [10])
    }

    @Test("A worker that is about to be killed stays connected, so that it cannot come back for a batch")
    func retiredWorker() throws {
        let bench = try Bench(StageOptions(workers: 1...1), workers: [10])
        for request: UInt8 in 1...5 {
            bench.submit(request...request)
            bench.fail(10)
        }
        #expect(bench.pool.workers.isEmpty && bench.dispatcher.connected.contains(10))
        bench.pass(11_000)
        #expect(!bench.dispatcher.connected.contains(10))
    }

    @Test("A stage whose time grows with its batch refuses requests before a batch is full")
    func overloadWithLargeBatches() throws {
        let bench = try Bench(StageOptions(batch: 128, workers: 1...1), workers: [10])
        for round: UInt8 in 0..<20 {
            bench.submit(round * 4 + 1...round * 4 + 4)
            bench.pass(10 * (bench.batches[10]?.count ?? 0))
            bench.finish(10)
        }
        bench.submit(101...200, milliseconds: 500)
        #expect((50...70).contains(bench.answers.values.count { $0 == .overloaded }))
    }

    @Test("A request that could not meet its deadline is refused at once, and a more patient one is accepted")
    func overload() throws {
        let bench = try Bench(StageOptions(workers: 1...1), workers: [10])
        for request: UInt8 in 1...20 {
            bench.submit(request...request)
            bench.pass(10)
            bench.finish(10)
        }
        bench.submit(21...40, milliseconds: 100)
        bench.submit(41...41)
        #expect(bench.answers.filter { $0.value == .overloaded }.keys.sorted() == Array(30...40))
        for _ in 0..<10 {
            bench.pass(10)
            bench.finish(10)
        }
        #expect(bench.answers.count == 41 && !bench.answers.values.contains(.timedOut))
    }

    @Test("A new version gets the requests once it has a worker, and keeps them when the old version gains a process")
    func versions() throws {
        let bench = try Bench(StageOptions(), workers: [10])
        var next = try Graph(name: "p", version: "2", encoding: "", argumentCount: 1, stages: bench.graph.stages)
        next.releaseTime = 1
        bench.send(.hello(.launcher(bench.graph, stages: [], id: 7)), from: 4)
        bench.send(.hello(.launcher(next, stages: [0], id: 8)), from: 2)
        bench.submit(1...2)
        bench.send(.hello(.worker(next, stage: 0, nil)), from: 11)
        bench.send(.ready, from: 11)
        var restarted = bench.graph
        restarted.releaseTime = 2
        bench.send(.hello(.launcher(restarted, stages: [], id: 9)), from: 3)
        bench.submit(3...3)
        #expect(bench.batches == [10: [1], 11: [3]])
        bench.send(.leave, from: 10)
        bench.pass(100)
        for worker: Peer in [10, 11] { bench.finish(worker) }
        #expect(bench.batches == [11: [2]])
    }

    @Test("A rollback takes the requests at once, while both earlier releases still drain")
    func rollback() throws {
        let bench = try Bench(StageOptions(), workers: [10])
        var next = try Graph(name: "p", version: "2", encoding: "", argumentCount: 1, stages: bench.graph.stages)
        next.releaseTime = 1
        bench.send(.hello(.worker(next, stage: 0, Launched(by: 8, process: 11))), from: 11)
        bench.send(.ready, from: 11)
        bench.send(.hello(.launcher(bench.graph, stages: [0], id: 9)), from: 2)
        bench.submit(1...1)
        #expect(bench.batches == [10: [1]])
    }

    @Test("A worker that keeps failing gets no further batch, although it has room")
    func brokenOverlappingWorker() throws {
        var options = StageOptions(workers: 1...1)
        options.concurrency = 2
        let bench = try Bench(options, workers: [10])
        bench.submit(1...20)
        bench.send(.ready, from: 10)
        for _ in 1...6 { bench.fail(10) }
        #expect(bench.pool.workers.isEmpty)
        #expect(bench.pool.waiting == 14)
    }

    @Test("A standby worker takes the next request of a worker that streams")
    func streamsGrowThePool() throws {
        var options = StageOptions(workers: 1...2)
        options.concurrency = 2
        let bench = try Bench(options, workers: [11, 10])
        bench.submit(1...1)
        bench.send(.piece(0, isLast: false), [.bytes([0])], from: 10)
        bench.send(.ready, from: 10)
        bench.submit(2...2)
        #expect(bench.batches == [10: [1], 11: [2]])
    }

    @Test("A worker gets further batches only when it asks, and up to the stage's concurrency")
    func concurrency() throws {
        var options = StageOptions(workers: 1...1)
        options.concurrency = 2
        let bench = try Bench(options, workers: [10])
        bench.submit(1...3)
        for expected: UInt8 in [1, 2, 2] {
            #expect(bench.batches == [10: [expected]])
            bench.send(.ready, from: 10)
        }
    }

    @Test("A stream outlasts its timeout while pieces flow, and a slow caller does not get its worker killed")
    func longStream() throws {
        var options = StageOptions()
        options.timeout = .milliseconds(200)
        let bench = try Bench(options, workers: [10])
        bench.submit(1...1, milliseconds: 500)
        for _ in 0..<3 {
            bench.send(.piece(0, isLast: false), [.bytes([])], from: 10)
            bench.pass(400)
        }
        #expect(bench.answers.isEmpty)
        bench.pass(110)
        #expect(bench.answers == [1: .timedOut])
    }

    @Test("A report that has failed is sent again, although the figures have not changed")
    func failedReport() async {
        let attempts = Atomic(0)
        let reporter = Reporter { _ in
            if attempts.add(1, ordering: .relaxed).newValue == 1 { throw CancellationError() }
        }
        for _ in 0..<3 { await reporter.offer([])?.value }
        let count = attempts.load(ordering: .relaxed)
        #expect(count == 2)
    }

    @Test("Another graph or encoding is refused while the pipeline has workers, and replaces the graph afterwards")
    func mismatch() throws {
        let bench = try Bench(StageOptions(), workers: [10])
        let other = try Graph(
            name: "p", version: "1", encoding: "", argumentCount: 1,
            stages: [.init(name: "t", inputs: [0], options: .init())])
        bench.send(.hello(.worker(other, stage: 0, nil)), from: 11)
        bench.send(.hello(.caller(Demand(pipeline: "p", encoding: "pickle"))), from: 2)
        bench.kill(2)
        bench.kill(10)
        bench.send(.hello(.worker(other, stage: 0, nil)), from: 12)
        bench.pass(100)
        #expect(bench.refusals == [11, 2] && Array(bench.dispatcher.routes).map(\.graph) == [other])
    }
}
