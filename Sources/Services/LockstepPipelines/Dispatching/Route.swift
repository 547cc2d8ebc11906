import Lockstep

/// The requests of one pipeline on their way through its pools.
final class Route {
    /// The memory and the descriptors that the values of waiting requests take at the dispatcher.
    struct Load {
        var bytes = 0
        var buffers = 0

        mutating func add(_ value: Value, times: Int) {
            bytes += value.byteCount * times
            if case .buffer = value { buffers += times }
        }

        func exceeds(_ limit: Load) -> Bool { bytes > limit.bytes || buffers > limit.buffers }
    }

    static let requestsMax = 16_384

    private(set) var graph: Graph
    let pools: [Pool]
    var figures = PipelineFigures()
    /// The requests by their callers and numbers.
    private var requests: [Peer: [UInt64: Request]] = [:]
    private var requestCount = 0
    /// No request has an earlier deadline.
    private var earliestDeadline = Int64.max
    private var (arguments, results) = (Load(), Load())
    private var largeResults = (count: 0, bytes: 0)
    /// The limit of ``arguments``, above which requests are refused, and of ``results``, above which not all requests may run.
    private let loadMax: Load
    /// The workers that keep values, by the IDs of their depots.
    private var keepers: [UInt64: Peer] = [:]
    /// The stages that take each value.
    private let takers: [[Int]]
    private let outbox: Outbox

    init(_ graph: Graph, loadMax: Load, _ outbox: Outbox, at time: Int64) {
        self.graph = graph
        self.loadMax = loadMax
        self.outbox = outbox
        pools = graph.stages.map { Pool($0, at: time) }
        takers = (0..<graph.result(of: pools.count)).map { value in
            graph.stages.indices.filter { graph.stages[$0].inputs.contains(value) }
        }
    }

    /// Takes the options of a graph that fits.
    func adopt(_ graph: Graph) {
        self.graph = graph
        for (pool, stage) in zip(pools, graph.stages) { pool.options = stage.options }
    }

    // MARK: - Beginning and ending

    /// - Parameter canGrow: Returns true if a launcher can add workers to a stage.
    func submit(
        _ number: UInt64, _ values: [Value], from caller: Peer, timeout: Int64, at time: Int64, canGrow: (Int) -> Bool
    ) {
        guard requests[caller]?[number] == nil else { return }
        if let error = objection(to: values, timeout: timeout, canGrow) {
            figures.count(error.code)
            return outbox.answer(number, with: .failure(error), to: caller)
        }
        begin(
            Request(
                from: caller, number: number, arguments: values, stages: pools.count, arrival: time,
                deadline: time.deadline(after: max(0, timeout))), at: time)
    }

    private func objection(to values: [Value], timeout: Int64, _ canGrow: (Int) -> Bool) -> PipelineError? {
        func overloaded(_ reason: String) -> PipelineError {
            PipelineError(
                .overloaded, "The pipeline \"\(graph.name)\" is overloaded: \(reason). Try again later, or add workers."
            )
        }
        guard values.count == graph.argumentCount else {
            return PipelineError(
                .mismatch, "The pipeline \"\(graph.name)\" takes \(graph.argumentCount) arguments, not \(values.count)."
            )
        }
        guard requestCount < Self.requestsMax, !arguments.exceeds(loadMax), values.allSatisfy(\.isPresent) else {
            return overloaded("it has \(requestCount) requests with \(arguments.bytes) bytes of arguments")
        }
        let ownTime = pools.reduce(0) { $0 + $1.batchTime }
        for (stage, pool) in pools.enumerated() {
            let bound = pool.options.workers.upperBound
            let share = pool.unfinished / (canGrow(stage) ? bound : max(1, min(bound, pool.workers.count)))
            // The second estimate is for a stage whose time grows with its batch, which may never be full.
            let wait = max(
                Int64(share / pool.options.batch) * pool.batchTime, share > 1 ? Int64(share) * pool.requestTime : 0)
            // A margin keeps the accepted requests from waiting until just before their deadlines.
            if wait > 0, wait + ownTime > timeout / 10 * 9 {
                return overloaded(
                    "the stage \"\(graph.stages[stage].name)\" could not finish its \(pool.unfinished) requests before the deadline"
                )
            }
        }
        return nil
    }

    private func begin(_ request: Request, at time: Int64) {
        requests[request.caller, default: [:]][request.number] = request
        requestCount += 1
        earliestDeadline = min(earliestDeadline, request.deadline)
        for case let value? in request.values { arguments.add(value, times: 1) }
        for pool in pools {
            pool.unfinished += 1
            if pool.inputs.allSatisfy(request.has) { pool.enqueue(request, at: time) }
        }
    }

    /// Ends a request, and sends its answer if there is one. Every later result for the request is dropped.
    private func end(_ request: Request, with answer: Value?, at time: Int64) {
        guard !exchange(&request.hasEnded, with: true) else { return }
        requests[request.caller]?[request.number] = nil
        requestCount -= 1
        for value in request.values.indices { drop(value, of: request) }
        for (stage, pool) in pools.enumerated() where !request.has(graph.result(of: stage)) { pool.unfinished -= 1 }
        guard let answer else { return }
        if case .failure(let error) = answer {
            figures.count(error.code)
        } else {
            figures.add(latency: time - request.arrival)
        }
        outbox.answer(request.number, with: answer, to: request.caller)
    }

    private func drop(_ index: Int, of request: Request) {
        guard let value = request.values[index].take() else { return }
        if index < graph.argumentCount { arguments.add(value, times: -1) } else { count(value, of: request, times: -1) }
        release(value)
    }

    private func count(_ result: Value, of request: Request, times: Int) {
        results.add(result, times: times)
        guard result.byteCount > Value.inlineBytesMax else { return }
        request.largeResultBytes += times * result.byteCount
        largeResults = (largeResults.count + times, largeResults.bytes + times * result.byteCount)
    }

    private func release(_ value: Value) {
        if case .kept(let kept) = value, let peer = keepers[kept.depot.id] { outbox.release(kept.number, at: peer) }
    }

    /// Begins a request anew, because one of its values is lost.
    private func restart(_ request: Request, at time: Int64) {
        let again = Request(
            from: request.caller, number: request.number, arguments: Array(request.values[..<graph.argumentCount]),
            stages: pools.count, arrival: request.arrival, deadline: request.deadline)
        again.restarts = request.restarts + 1
        again.deaths = request.deaths
        guard again.restarts <= 3 else {
            let text =
                "A process of the pipeline \"\(graph.name)\" has no room for a value. Give it more memory or descriptors."
            return end(request, with: .failure(PipelineError(.invalid, text)), at: time)
        }
        end(request, with: nil, at: time)
        begin(again, at: time)
    }

    func cancel(_ number: UInt64, of caller: Peer, at time: Int64) {
        if let request = requests[caller]?[number] { end(request, with: nil, at: time) }
    }

    func remove(caller: Peer, at time: Int64) {
        for request in requests.removeValue(forKey: caller)?.values ?? [:].values { end(request, with: nil, at: time) }
    }

    // MARK: - Workers

    /// Takes a worker's results, or the error of its whole batch.
    func finish(_ worker: Pool.Worker, of stage: Int, with outcome: Result<[Value], PipelineError>, at time: Int64) {
        // A worker that breaks the protocol is disconnected, and other workers then run its batch.
        guard let count = worker.batch?.requests.count else { return outbox.closings.append(worker.peer) }
        if case .success(let values) = outcome, values.count != count { return outbox.closings.append(worker.peer) }
        guard let requests = pools[stage].free(worker, at: time)?.requests else {
            return outbox.closings.append(worker.peer)
        }
        switch outcome {
        case .failure where count > 1: pools[stage].bisect(requests)
        case .failure(let error):
            worker.failuresInRow += 1
            record(.failure(error), of: stage, for: requests[0], at: time)
        case .success(let values):
            worker.failuresInRow = 0
            for (request, value) in zip(requests, values) {
                if case .kept(let kept) = value { keepers[kept.depot.id] = worker.peer }
                record(value, of: stage, for: request, at: time)
            }
        }
    }

    private func record(_ value: Value, of stage: Int, for request: Request, at time: Int64) {
        guard !request.hasEnded else { return release(value) }
        switch value {
        case .failure(let error):
            let text = "The stage \"\(graph.stages[stage].name)\" has failed: \(error.message)"
            return end(request, with: .failure(PipelineError(error.code, text)), at: time)
        case .lost: return restart(request, at: time)
        case _ where stage == pools.count - 1: return end(request, with: value, at: time)
        default: break
        }
        let result = graph.result(of: stage)
        request.values[result] = value
        request.done |= 1 << UInt64(result)
        count(value, of: request, times: 1)
        pools[stage].unfinished -= 1
        for input in pools[stage].inputs
        where input >= graph.argumentCount && takers[input].allSatisfy({ request.has(graph.result(of: $0)) }) {
            drop(input, of: request)
        }
        for taker in takers[result] where pools[taker].inputs.allSatisfy(request.has) {
            pools[taker].enqueue(request, at: time)
        }
    }

    func remove(_ worker: Pool.Worker, of stage: Int, at time: Int64) {
        keepers = keepers.filter { $0.value != worker.peer }
        for request in pools[stage].remove(worker, of: stage) {
            let error = PipelineError(
                .setAside,
                """
                The request is set aside: \(pools[stage].options.attempts) workers of the stage "\(graph.stages[stage].name)" have \
                died or hung while they ran it. Look for the cause in their output, and do not send the request again.
                """)
            end(request, with: .failure(error), at: time)
        }
    }

    // MARK: - Time

    private var eligible: Eligibility {
        guard results.exceeds(loadMax) else { return .all }
        // Some request always holds the mean size. A request that holds less may have its largest result still to come.
        return largeResults.count > 0 ? .holding(bytes: largeResults.bytes / largeResults.count) : .started
    }

    /// The time at which ``advance(to:)`` has work although nothing has happened.
    var deadline: Int64 {
        pools.reduce(requestCount > 0 ? earliestDeadline : .max) { min($0, $1.deadline(for: eligible)) }
    }

    /// Ends the requests that are late, and gives batches to free workers.
    func advance(to time: Int64) {
        if earliestDeadline <= time { endLateRequests(at: time) }
        // The later stages come first, because their requests are older.
        for (stage, pool) in pools.enumerated().reversed() {
            while let worker = pool.assign(eligible, at: time), let batch = worker.batch {
                var values: [Value] = []
                for request in batch.requests {
                    for input in pool.inputs { values.append(request.values[input] ?? .lost) }
                }
                let mayKeep = stage < pools.count - 1 && batch.requests.allSatisfy { $0.restarts == 0 }
                outbox.send(.batch(isSuspect: batch.isSuspect, mayKeep: mayKeep), values, to: worker.peer)
            }
        }
    }

    private func endLateRequests(at time: Int64) {
        var earliest = Int64.max
        for request in requests.values.flatMap(\.values) {
            guard request.deadline <= time else {
                earliest = min(earliest, request.deadline)
                continue
            }
            let stage = pools.indices.first { !request.has(graph.result(of: $0)) } ?? 0
            let advice =
                pools[stage].workers.isEmpty
                ? "That stage has no worker; start one." : "Allow more time, or add workers."
            let text =
                "The pipeline \"\(graph.name)\" had not finished the stage \"\(graph.stages[stage].name)\" at the deadline."
            end(request, with: .failure(PipelineError(.timedOut, "\(text) \(advice)")), at: time)
        }
        // The search goes through all requests, so it runs at most every five milliseconds.
        earliestDeadline = max(earliest, time + 5_000_000)
    }

    /// True if no request, value or count is left. A simulation checks it at its end.
    var isEmpty: Bool {
        requestCount == 0 && [arguments, results].allSatisfy { !$0.exceeds(Load()) }
            && pools.allSatisfy { $0.unfinished == 0 }
    }
}

extension Value {
    /// True if the value's bytes are here.
    var isPresent: Bool {
        switch self {
        case .bytes, .buffer: true
        case .kept, .failure, .lost: false
        }
    }
}
