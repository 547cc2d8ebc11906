import Lockstep
import LockstepTesting
import Testing

@testable import LockstepPipelines

/// Runs the real dispatcher, callers and workers over a network that delays and breaks, while workers and dispatchers die.
private final class Simulation {
    /// A rule that a test takes out, to see that the checks notice.
    enum InjectedBug: CaseIterable { case callerForgets, workerAnswersOldBatch, releasesAreLost }

    private enum Kind { case good, bad(stage: Int), deadly(stage: Int) }

    private struct Request {
        let kind: Kind
        let deadline: Int64
        var isCancelled = false
        var answers = 0
        var deaths = 0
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
        var running = [Value]?.none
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
            options.shrinkAfter = .seconds(1)
            return Graph.Stage(name: "s\(stage)", inputs: inputs, options: options)
        }
        graph = try Graph(name: "p", version: "1", encoding: "", argumentCount: 1, stages: stages)
        self.random = random
        self.injectedBug = injectedBug
        callers = (0..<2).map { _ in Process(CallerState(pipeline: "p", encoding: "")) }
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
            default: step()
            }
        }
        for _ in 0..<20_000 where requests.contains(where: { $0.answers == 0 && !$0.isCancelled }) { step() }
        for _ in 0..<3000 { step(nanoseconds: 2_000_000) }
        check(requests.allSatisfy { $0.answers == 1 || $0.isCancelled }, "a request has no answer")
        check(dispatcher.routes.values.allSatisfy(\.isEmpty), "the dispatcher has kept something")
        check(workers.allSatisfy(\.keptResults.isEmpty), "a worker has kept a value")
        for pool in dispatcher.routes.values.flatMap(\.pools) {
            check(pool.size == pool.options.workers.lowerBound, "an idle pool has not shrunk")
        }
    }

    private func check(_ condition: Bool, _ violation: String) { if !condition { violations.append(violation) } }

    // MARK: - Requests

    /// A value has the number of its request, and a hash of all that went into it.
    private func compute(_ stage: Int, _ inputs: [[UInt8]]) -> [UInt8] {
        inputs[0].prefix(2) + [inputs.joined().reduce(UInt8(stage)) { $0 &* 31 &+ $1 }]
    }

    private func argument(of request: Int) -> [UInt8] { [UInt8(request >> 8), UInt8(request & 255), 0] }

    private func request(of value: [UInt8]) -> Int { Int(value[0]) << 8 | Int(value[1]) }

    private func submit() {
        let stage = random.pick(0...graph.stages.count - 1)
        let kind = random.oneIn(15) ? Kind.bad(stage: stage) : random.oneIn(30) ? .deadly(stage: stage) : .good
        let number = requests.count
        let deadline = random.oneIn(10) ? time + 5_000_000 : 1 << 50
        requests.append(Request(kind: kind, deadline: deadline))
        callers[number % 2].role.submit(UInt64(number), [.bytes(argument(of: number))], deadline: deadline)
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
        case (.bytes(let bytes), .good):
            let values = graph.stages.indices.reduce(into: [argument(of: number)]) { values, stage in
                values.append(compute(stage, graph.stages[stage].inputs.map { values[$0] }))
            }
            check(bytes == values.last, "a result is wrong")
            outcomes.insert("result")
        case (.failure(let error), let kind):
            outcomes.insert(error.code.rawValue)
            switch (error.code, kind) {
            case (.stageFailed, .bad): break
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
        let worker = Process(WorkerState(graph, stage: stage, nil))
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

    private func work(_ index: Int) {
        let worker = workers[index]
        let stage = graph.stages[workers[index].stage]
        guard let values = worker.running.take() else {
            worker.running = worker.role.start()
            let valueCount = worker.running?.count ?? 0
            return check(valueCount <= stage.options.batch * stage.inputs.count, "a batch is too large")
        }
        var results: [Value] = []
        for first in stride(from: 0, to: values.count, by: stage.inputs.count) {
            let inputs = values[first...].prefix(stage.inputs.count).compactMap(fetch)
            guard inputs.count == stage.inputs.count else {
                results.append(.lost)
                outcomes.insert("lost")
                continue
            }
            switch requests[request(of: inputs[0])].kind {
            case .bad(worker.stage): return worker.role.finish(with: Packet(.failed(PipelineError(.stageFailed, ""))))
            case .deadly(worker.stage): return kill(index)
            default: results.append(.bytes(compute(worker.stage, inputs)))
            }
        }
        for case (let place, .bytes(let bytes)) in results.enumerated()
        where worker.resultServer != 0 && worker.role.batch?.mayKeep == true {
            lastID += 1
            worker.keptResults[lastID] = bytes
            results[place] = .kept(
                KeptValue(server: ChannelAddress(id: worker.resultServer, port: nil), number: lastID, count: 3))
        }
        if injectedBug == .workerAnswersOldBatch, worker.role.batch == nil {
            worker.role.outbox.append(Packet(.results, results))
        }
        worker.role.finish(with: Packet(.results, results))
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
            for (number, value) in caller.role.takeAnswers() ?? [] { judge(Int(number), value) }
        }
        for index in workers.indices {
            if random.oneIn(4) { work(index) }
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
        for pool in dispatcher.routes.values.flatMap(\.pools) {
            check(pool.running <= pool.options.workers.upperBound, "a pool is above its bound")
        }
    }

    private func noteEnd(of wire: Wire) {
        for pool in wire.dispatcher.routes.values.flatMap(\.pools) {
            guard let batch = pool.workers[wire.peer]?.batch, !batch.isSuspect else { continue }
            for request in batch.requests { requests[Int(request.number)].deaths += 1 }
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
        #expect(outcomes.isSuperset(of: ["result", "lost", "stageFailed", "setAside", "timedOut", "overloaded"]))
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
