import Lockstep
import LockstepTesting
import Testing

@testable import LockstepPipelines

/// Runs the real dispatcher, callers and workers over a network that delays and breaks, while workers and dispatchers die
/// and new versions take over.
private final class Simulation {
    /// A rule that a test takes out, to see that the checks notice.
    enum InjectedBug: CaseIterable {
        case callerForgets, workerAnswersOldBatch, releasesAreLost, versionsShareAName, withdrawalsAreLost
    }

    private enum Kind { case good, stream, bad(stage: Int), deadly(stage: Int) }

    private struct Request {
        let kind: Kind
        let deadline: Int64
        var isCancelled = false
        var answers = 0
        var deaths = 0
        var pieces: [[UInt8]] = []
    }

    /// A stream at its worker, which waits for the consumption of each piece. Each run of a request gives other pieces.
    private struct Stream {
        let run: UInt8
        var sent: UInt8 = 0
        var consumed: UInt8 = 0
    }

    /// A connection. Each end learns of a break at a time of its own.
    private final class Wire {
        let peer: Peer
        let dispatcher: Dispatcher
        var up = [Packet]()
        var down = [Packet]()
        var isBroken = false

        init(_ peer: Peer, _ dispatcher: Dispatcher) {
            self.peer = peer
            self.dispatcher = dispatcher
        }
    }

    private final class Process<Role: ClientRole> {
        var role: Role
        var wire: Wire?
        /// For a worker: its stage, the inputs that it runs, and the results that it keeps.
        var stage = 0
        var version: UInt8 = 1
        var running: [[Item]] = []
        var streams: [UInt64: Stream] = [:]
        var withdrawn = Set<UInt64>()
        var keptResults = [UInt64: [UInt8]]()
        var resultServer: UInt64 = 0

        init(_ role: Role) { self.role = role }
    }

    private var random: SeededRandom
    private let injectedBug: InjectedBug?
    private let graph: Graph
    private var dispatcher = Dispatcher(loadMax: .init(bytes: 200, buffers: 0))
    private var wires: [Wire] = []
    private var callers: [Process<CallerState>] = []
    private var workers: [Process<WorkerState>] = []
    private var requests: [Request] = []
    private var version: UInt8 = 1
    private var time: Int64 = 0
    private var lastID: UInt64 = 0
    private(set) var violations: [String] = []
    private(set) var outcomes: Set<String> = []

    init(seed: UInt64, injectedBug: InjectedBug? = nil) throws {
        var random = SeededRandom(seed: seed)
        let count = random.pick(1...5)
        var inputs = (0..<count).map { stage in (0..<random.pick(1...2)).map { _ in random.pick(0...stage) } }
        inputs[count - 1] += (1..<count).filter { value in !inputs.contains { $0.contains(value) } }
        let stages = inputs.enumerated().map { stage, inputs in
            var options = StageOptions(
                batch: random.pick([1, 3, 16]), workers: random.pick(0...1)...random.pick(1...3))
            options.concurrency = random.pick([1, 1, 4])
            options.shrinkAfter = .seconds(1)
            return Graph.Stage(name: "s\(stage)", inputs: inputs, options: options)
        }
        graph = try Graph(name: "p", version: "1", encoding: "", argumentCount: 1, stages: stages)
        self.random = random
        self.injectedBug = injectedBug
        callers = (0..<2).map { _ in Process(CallerState(anyVersion)) }
        for stage in stages.indices { for _ in 0..<self.random.pick(1...3) { workers.append(makeWorker(stage)) } }
    }

    func run() {
        for _ in 0..<1500 {
            switch random.pick(0...199) {
            case 0..<12: submit()
            case 12: cancel()
            case 13: kill(random.pick(0...workers.count - 1))
            case 14: if !wires.isEmpty { cut(random.pick(wires)) }
            case 15 where random.oneIn(3):
                wires.forEach(cut)
                dispatcher = Dispatcher(loadMax: .init(bytes: 200, buffers: 0))
            case 16 where random.oneIn(4):
                version += 1
                workers += graph.stages.indices.map(makeWorker)
            case 17: workers.first { $0.version < version }?.role.leave()
            default: step()
            }
        }
        for _ in 0..<20_000 where requests.contains(where: { $0.answers == 0 && !$0.isCancelled }) { step() }
        for _ in 0..<3000 { step(nanoseconds: 2_000_000) }
        check(requests.allSatisfy { $0.answers == 1 || $0.isCancelled }, "a request has no answer")
        check(dispatcher.routes.allSatisfy(\.isEmpty), "the dispatcher has kept something")
        check(workers.allSatisfy(\.running.isEmpty), "a worker is not free")
        check(workers.allSatisfy(\.keptResults.isEmpty), "a worker has kept a value")
        for pool in dispatcher.routes.flatMap(\.pools) {
            check(pool.size == pool.options.workers.lowerBound, "an idle pool has not shrunk")
        }
    }

    private func check(_ condition: Bool, _ violation: String) { if !condition { violations.append(violation) } }

    // MARK: - Requests

    /// A value has the number of its request, a hash of all that went into it, and the version of its stage.
    private func compute(_ stage: Int, _ inputs: [[UInt8]], version: UInt8) -> [UInt8] {
        inputs[0].prefix(2) + [inputs.joined().reduce(UInt8(stage)) { $0 &* 31 &+ $1 }, version]
    }

    private func argument(of request: Int) -> [UInt8] { [UInt8(request >> 8), UInt8(request & 255), 0] }

    private func request(of value: [UInt8]) -> Int { Int(value[0]) << 8 | Int(value[1]) }

    private func submit() {
        let stage = random.pick(0...graph.stages.count - 1)
        let kind =
            random.oneIn(15)
            ? Kind.bad(stage: stage) : random.oneIn(30) ? .deadly(stage: stage) : random.oneIn(4) ? .stream : .good
        let number = requests.count
        let deadline = random.oneIn(10) ? time + 5_000_000 : 1 << 50
        requests.append(Request(kind: kind, deadline: deadline))
        callers[number % 2].role.submit(
            UInt64(number), [.bytes(argument(of: number))], timeout: deadline - time, at: time)
    }

    private func cancel() {
        guard let number = requests.indices.last(where: { requests[$0].answers == 0 && random.oneIn(3) }) else {
            return
        }
        requests[number].isCancelled = true
        callers[number % 2].role.cancel(UInt64(number))
    }

    private func judge(_ number: Int, _ answer: Value) {
        requests[number].answers += 1
        let request = requests[number]
        check(request.answers == 1 && !request.isCancelled, "a request has a superfluous answer")
        switch (answer, request.kind) {
        case (.bytes(let bytes), .stream):
            check(
                request.pieces == (0..<3).map { [bytes[0], $0] }, "a stream has the pieces of two runs, or lacks some")
            outcomes.insert("stream")
        case (.bytes(let bytes), .good):
            let values = graph.stages.indices.reduce(into: [argument(of: number)]) { values, stage in
                values.append(
                    compute(stage, graph.stages[stage].inputs.map { values[$0] }, version: bytes[bytes.count - 1]))
            }
            check(bytes == values.last, "a result is wrong")
            outcomes.insert("result")
        case (.failure(let error), let kind):
            outcomes.insert(error.code.rawValue)
            switch (error.code, kind) {
            case (.stageFailed, .bad), (.interrupted, .stream): break
            case (.timedOut, _): check(request.deadline <= time, "a request has timed out early")
            case (.overloaded, _): break
            // The dispatcher cannot tell whether the batch has reached the first worker that dies.
            case (.setAside, _): check(request.deaths >= 2, "a harmless request was set aside")
            default: check(false, "a request has failed without a cause: \(error)")
            }
        default: check(false, "a request that cannot succeed has a result")
        }
    }

    // MARK: - Workers

    private func makeWorker(_ stage: Int) -> Process<WorkerState> {
        let name = injectedBug == .versionsShareAName ? "1" : "\(version)"
        var released = try! Graph(name: "p", version: name, encoding: "", argumentCount: 1, stages: graph.stages)
        released.releaseTime = Int64(version)
        let worker = Process(WorkerState(released, stage: stage, nil))
        worker.version = version
        lastID += 1
        worker.stage = stage
        worker.resultServer = random.oneIn(2) ? lastID : 0
        return worker
    }

    private func kill(_ index: Int) {
        workers[index].wire.map(cut)
        workers[index] = makeWorker(workers[index].stage)
    }

    /// Returns the bytes of an input; nil if its worker no longer keeps them.
    private func fetch(_ value: Value) -> [UInt8]? {
        switch value {
        case .bytes(let bytes): bytes
        case .kept(let kept): workers.first { $0.resultServer == kept.server.id }?.keptResults[kept.number]
        default: nil
        }
    }

    private func takeItems(_ worker: Process<WorkerState>) {
        let stage = graph.stages[worker.stage]
        guard let items = worker.role.take() else { return }
        for item in items where item.kind == .consumed { worker.streams[item.request]?.consumed += 1 }
        for item in items where item.kind == .withdrawn && injectedBug != .withdrawalsAreLost {
            worker.withdrawn.insert(item.request)
        }
        guard items[0].kind == .value else { return }
        var complete: [Item] = []
        for (ticket, inputs) in Dictionary(grouping: items, by: \.request).sorted(by: { $0.key < $1.key }) {
            let fetched = inputs.compactMap { fetch($0.value) }
            if fetched.count == inputs.count {
                complete += fetched.map { Item(ticket, .bytes($0)) }
            } else {
                worker.role.noteIncomplete(ticket)
                outcomes.insert("lost")
            }
        }
        guard !complete.isEmpty else { return worker.role.finish(items[0].request, with: []) { $0 } }
        worker.running.append(complete)
        worker.role.ask()
        check(items.count <= stage.options.batch * stage.inputs.count, "a batch is too large")
        check(worker.running.count <= stage.options.concurrency, "a worker has too many batches")
    }

    /// Returns true if the stream has ended.
    private func advanceStream(_ ticket: UInt64, on worker: Process<WorkerState>) -> Bool {
        var stream = worker.streams[ticket] ?? Stream(run: UInt8(random.pick(0...255)))
        if stream.consumed == stream.sent {
            worker.role.yield(.bytes([stream.run, stream.sent]), for: ticket, isLast: stream.sent == 3)
            stream.sent += 1
        }
        worker.streams[ticket] = stream
        return stream.sent > 3 || worker.withdrawn.contains(ticket)
    }

    private func work(_ index: Int) {
        let worker = workers[index]
        guard !worker.running.isEmpty, random.oneIn(2) else { return takeItems(worker) }
        let items = worker.running.remove(at: random.pick(0...worker.running.count - 1))
        let ticket = items[0].request
        let inputCount = graph.stages[worker.stage].inputs.count
        var results: [Value] = []
        var streams: [UInt64] = []
        for first in stride(from: 0, to: items.count, by: inputCount) {
            let inputs = items[first...].prefix(inputCount).compactMap { fetch($0.value) }
            results.append(.bytes(compute(worker.stage, inputs, version: worker.version)))
            switch requests[request(of: inputs[0])].kind {
            case .bad(worker.stage): return worker.role.fail(ticket, "")
            case .deadly(worker.stage): return kill(index)
            case .stream where worker.stage == graph.stages.count - 1: streams.append(items[first].request)
            default: break
            }
        }
        guard !streams.map({ advanceStream($0, on: worker) }).contains(false) else {
            return worker.running.append(items)
        }
        if injectedBug == .workerAnswersOldBatch, ticket < worker.role.firstTicket {
            worker.role.outbox.append(Packet(.results(ticket), results))
        }
        worker.role.finish(ticket, with: results) { [self] value in
            guard worker.resultServer != 0, case .bytes(let bytes) = value else { return value }
            lastID += 1
            worker.keptResults[lastID] = bytes
            return .kept(
                KeptValue(
                    server: ChannelAddress(id: worker.resultServer, port: nil), number: lastID, count: bytes.count))
        }
    }

    // MARK: - The network

    /// Breaks a connection. The messages that the dispatcher has been sent still arrive.
    private func cut(_ wire: Wire) {
        wire.isBroken = true
        wire.down = []
    }

    private func serve<Role>(_ process: Process<Role>) {
        if process.wire?.isBroken == true {
            process.role.disconnect()
            process.wire = nil
            process.role.outbox = []
            process.keptResults = [:]
        } else if let wire = process.wire {
            if !wire.down.isEmpty, case let packet = wire.down.removeFirst() {
                if case .release(let numbers) = packet.message, injectedBug != .releasesAreLost {
                    for number in numbers { process.keptResults[number] = nil }
                }
                process.role.receive(packet, at: time)
                if case .welcome = packet.message, injectedBug == .callerForgets, Role.self == CallerState.self {
                    while process.role.takeDeferredPacket(at: time) != nil {}
                }
            }
            wire.up += exchange(&process.role.outbox, with: [])
            if let packet = process.role.takeDeferredPacket(at: time) { wire.up.append(packet) }
        } else {
            lastID += 1
            let wire = Wire(lastID, dispatcher)
            wire.up = [Packet(.hello(process.role.hello))]
            process.wire = wire
            wires.append(wire)
        }
    }

    private func step(nanoseconds: Int64 = 100_000) {
        let isTick = (time + nanoseconds) / Pace.tickNanoseconds > time / Pace.tickNanoseconds
        time += nanoseconds
        for caller in callers {
            if random.oneIn(2) { serve(caller) }
            if isTick { caller.role.tick(at: time, problem: nil) }
            for item in caller.role.takeAnswers() ?? [] {
                if item.kind == .piece, case .bytes(let bytes) = item.value {
                    requests[Int(item.request)].pieces.append(bytes)
                    caller.role.consume(item.request, at: time)
                } else {
                    judge(Int(item.request), item.value)
                }
            }
        }
        for index in workers.indices {
            if random.oneIn(2) { work(index) }
            if random.oneIn(2) { serve(workers[index]) }
        }
        for wire in wires where random.oneIn(2) {
            if !wire.up.isEmpty {
                wire.dispatcher.receive(wire.up.removeFirst(), from: wire.peer, at: time)
            } else if wire.isBroken {
                noteEnd(of: wire)
            }
        }
        if isTick { dispatcher.tick(at: time) }
        dispatcher.advance(to: time)
        for (peer, packet) in dispatcher.outbox.takePackets() {
            wires.first { $0.peer == peer && !$0.isBroken }?.down.append(packet)
        }
        check(exchange(&dispatcher.outbox.closings, with: []).isEmpty, "the dispatcher has refused a message")
        violations += dispatcher.checkInvariants()
        for pool in dispatcher.routes.flatMap(\.pools) {
            check(pool.running <= pool.options.workers.upperBound, "a pool is above its bound")
        }
    }

    private func noteEnd(of wire: Wire) {
        for pool in wire.dispatcher.routes.flatMap(\.pools) {
            let begun = pool.workers[wire.peer]?.batches.filter { !$0.isSuspect } ?? []
            for request in begun.flatMap(\.requests) { requests[Int(request.number)].deaths += 1 }
        }
        wire.dispatcher.remove(wire.peer, at: time)
        wires.removeAll { $0 === wire }
    }
}

@Suite("Pipelines in simulation")
struct PipelineSimulationTests {
    @Test(
        "Every request gets one right answer while workers, connections and dispatchers fail, and nothing is left behind"
    )
    func faults() throws {
        var outcomes: Set<String> = []
        for seed in UInt64(1)...60 {
            let simulation = try Simulation(seed: seed)
            simulation.run()
            #expect(Set(simulation.violations) == [], "seed \(seed)")
            outcomes.formUnion(simulation.outcomes)
        }
        #expect(
            outcomes.isSuperset(of: [
                "result", "stream", "interrupted", "lost", "stageFailed", "setAside", "timedOut", "overloaded",
            ]))
    }

    @Test("The simulation notices a rule that is taken out", arguments: Simulation.InjectedBug.allCases)
    fileprivate func injectedBugs(_ injectedBug: Simulation.InjectedBug) throws {
        let isNoticed = try (UInt64(1)...60).contains { seed in
            let simulation = try Simulation(seed: seed, injectedBug: injectedBug)
            simulation.run()
            return !simulation.violations.isEmpty
        }
        #expect(isNoticed)
    }
}
