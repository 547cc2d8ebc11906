import Lockstep

/// The requests of one version of a pipeline on their way through its pools. Times are in nanoseconds.
final class Route {
    /// The memory and the descriptors that the values of waiting requests take at the dispatcher.
    struct Load: Equatable {
        var bytes = 0
        var buffers = 0

        /// Counts a value in with `times` 1, or out with `times` −1.
        mutating func add(_ value: Value, times: Int) {
            bytes += value.byteCount * times
            if case .buffer = value { buffers += times }
        }

        func exceeds(_ limit: Load) -> Bool { bytes > limit.bytes || buffers > limit.buffers }
    }

    /// The most unanswered requests of a pipeline. It bounds the memory of small requests, and the search for late requests.
    static let requestsMax = 16_384
    /// The most times that a request begins again. A value that is lost so often does not fit into some process.
    private static let restartsMax = 3
    /// The least time between two searches for late requests, because a search goes through all requests.
    private static let deadlineResolution: Int64 = 5_000_000

    /// The most pieces of a stream that its caller has not consumed. A worker pauses long before.
    private static let unconsumedPiecesMax = 1024

    private(set) var graph: Graph
    /// The pool of each stage.
    let pools: [Pool]
    var figures = PipelineFigures()
    /// The launchers of this version, the oldest first.
    var launchers: [ConnectedLauncher] = []
    /// True if a worker may run a request that has ended.
    private var hasWithdrawals = false
    /// The requests by their callers and numbers.
    private var requests: [Peer: [UInt64: Request]] = [:]
    private var requestCount = 0
    /// The time of the next search for late requests.
    private var earliestDeadline = Int64.max
    /// The load of the arguments of all requests.
    private var arguments = Load()
    /// The load of the results that wait for later stages.
    private var results = Load()
    /// The number and the size of those waiting results that are too large to be passed in a message.
    private var largeResults = (count: 0, bytes: 0)
    /// The limit of ``arguments``, above which requests are refused, and of ``results``, above which not all requests may run.
    private let loadMax: Load
    /// The workers that keep results, by the IDs of their result servers.
    private var workersByResultServer: [UInt64: Peer] = [:]
    /// The stages that take each value, by the value's number in the graph.
    private let consumers: [[Int]]
    private let outbox: Outbox

    init(_ graph: Graph, loadMax: Load, _ outbox: Outbox, at time: Int64) {
        self.graph = graph
        self.loadMax = loadMax
        self.outbox = outbox
        pools = graph.stages.map { Pool($0, at: time) }
        consumers = (0..<graph.result(of: pools.count)).map { value in
            graph.stages.indices.filter { graph.stages[$0].inputs.contains(value) }
        }
    }

    /// Takes over the options of a graph that has the same stages. A further process does not make its version newer.
    func adopt(_ graph: Graph) {
        let releaseTime = isWanted ? min(self.graph.releaseTime, graph.releaseTime) : graph.releaseTime
        self.graph = graph
        self.graph.releaseTime = releaseTime
        for (pool, stage) in zip(pools, graph.stages) { pool.options = stage.options }
    }

    // MARK: - Versions

    var hasProcesses: Bool { !launchers.isEmpty || pools.contains { !$0.workers.isEmpty } }

    /// False if the version has only the workers of launchers that have ended, as it has while it drains after an update.
    var isWanted: Bool { !launchers.isEmpty || pools.contains { $0.workers.values.contains { $0.launched == nil } } }

    /// True if all stages are served. A launcher replaces a dead worker, so that death does not bring an older version back.
    var isReady: Bool { pools.indices.allSatisfy(isServed) }

    private func isServed(_ stage: Int) -> Bool {
        pools[stage].hasHadWorker
            && (hasLauncher(for: stage) || pools[stage].workers.values.contains { $0.phase != .leaving })
    }

    private func hasLauncher(for stage: Int) -> Bool { launchers.contains { $0.serves(stage) } }

    /// Lets the requests that need a stage without workers begin again in another version.
    func moveStrandedRequests(at time: Int64, to successor: (Demand) -> Route?) {
        for stage in pools.indices where !isServed(stage) {
            let running = Set(
                pools[stage].workers.values.flatMap(\.batches).flatMap(\.requests).map(ObjectIdentifier.init))
            for request in requests.values.flatMap(\.values).sorted(by: { $0.arrival < $1.arrival }) {
                let isStranded = !request.has(graph.result(of: stage)) && !running.contains(ObjectIdentifier(request))
                guard isStranded, let next = successor(request.demand) else { continue }
                next.begin(copy(of: request, stages: next.pools.count), at: time)
                end(request, with: nil, at: time)
            }
        }
    }

    private func copy(of request: Request, stages: Int) -> Request {
        Request(
            from: request.caller, request.demand, number: request.number,
            arguments: Array(request.values[..<graph.argumentCount]), stages: stages, arrival: request.arrival,
            timeout: request.timeout)
    }

    // MARK: - Beginning and ending

    /// Begins a request, or answers it with the reason why it is refused. A request that is known already is ignored.
    func submit(
        _ number: UInt64, _ values: [Value], from caller: Peer, _ demand: Demand, timeout: Int64, at time: Int64
    ) {
        guard requests[caller]?[number] == nil else { return }
        if let error = reasonToRefuse(values, timeout: timeout) {
            figures.count(error.code)
            outbox.answer(number, with: .failure(error), to: caller)
            return
        }
        let request = Request(
            from: caller, demand, number: number, arguments: values, stages: pools.count, arrival: time,
            timeout: max(0, timeout))
        begin(request, at: time)
    }

    private func reasonToRefuse(_ values: [Value], timeout: Int64) -> PipelineError? {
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
        // An argument is missing if the dispatcher had no room to receive it.
        let hasRoom = requestCount < Self.requestsMax && !arguments.exceeds(loadMax) && values.allSatisfy(\.isPresent)
        guard hasRoom else {
            return overloaded("it has \(requestCount) requests with \(arguments.bytes) bytes of arguments")
        }
        let runningTime = pools.reduce(0) { $0 + $1.batchTime }
        // A margin of a tenth keeps the accepted requests from waiting until just before their deadlines.
        let availableTime = timeout / 10 * 9
        for (stage, pool) in pools.enumerated() {
            let wait = expectedWait(in: pool, canGrow: hasLauncher(for: stage))
            if wait > 0, wait + runningTime > availableTime {
                return overloaded(
                    "the stage \"\(graph.stages[stage].name)\" could not finish its \(pool.unfinished) requests before the deadline"
                )
            }
        }
        return nil
    }

    /// Returns a low estimate of the time that a pool needs for the requests that the pipeline has accepted.
    private func expectedWait(in pool: Pool, canGrow: Bool) -> Int64 {
        let workersMax = pool.options.workers.upperBound
        let workerCount = canGrow ? workersMax : max(1, min(workersMax, pool.workers.count))
        let requestsPerWorker = pool.unfinished / (workerCount * pool.options.concurrency)
        let timeOfFullBatches = Int64(requestsPerWorker / pool.options.batch) * pool.batchTime
        // This estimate is for a stage whose time grows with its batch, which may never be full.
        let timeOfRequests = requestsPerWorker > 1 ? Int64(requestsPerWorker) * pool.requestTime : 0
        return max(timeOfFullBatches, timeOfRequests)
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
        guard !request.hasEnded else { return }
        request.phase = .ended
        requests[request.caller]?[request.number] = nil
        requestCount -= 1
        for value in request.values.indices { drop(value, of: request) }
        for (stage, pool) in pools.enumerated() where !request.has(graph.result(of: stage)) { pool.unfinished -= 1 }
        if answer?.isPresent != true { hasWithdrawals = true }
        guard let answer else { return }
        if case .failure(let error) = answer {
            figures.count(error.code)
        } else {
            figures.add(latency: time - request.arrival)
        }
        outbox.answer(request.number, with: answer, to: request.caller)
    }

    /// Frees a value of a request, unless that value is gone already.
    private func drop(_ number: Int, of request: Request) {
        guard let value = request.values[number].take() else { return }
        if number < graph.argumentCount {
            arguments.add(value, times: -1)
        } else {
            count(value, of: request, times: -1)
        }
        release(value)
    }

    /// Counts a waiting result in with `times` 1, or out with `times` −1.
    private func count(_ result: Value, of request: Request, times: Int) {
        results.add(result, times: times)
        guard result.byteCount > Value.inlineBytesMax else { return }
        request.largeResultBytes += times * result.byteCount
        largeResults.count += times
        largeResults.bytes += times * result.byteCount
    }

    /// Tells the worker that keeps a value that no stage needs that value any more.
    private func release(_ value: Value) {
        guard case .kept(let kept) = value, let peer = workersByResultServer[kept.server.id] else { return }
        outbox.release(kept.number, at: peer)
    }

    /// Begins a request anew, because one of its values is lost.
    private func restart(_ request: Request, at time: Int64) {
        guard request.stream == nil else {
            return end(request, with: .failure(.interrupted(by: "a piece that did not fit into memory")), at: time)
        }
        let again = copy(of: request, stages: pools.count)
        again.restarts = request.restarts + 1
        again.deaths = request.deaths
        guard again.restarts <= Self.restartsMax else {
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

    /// Ends all requests of a caller whose connection has ended.
    func remove(caller: Peer, at time: Int64) {
        guard let abandoned = requests.removeValue(forKey: caller) else { return }
        for request in abandoned.values { end(request, with: nil, at: time) }
    }

    // MARK: - Workers

    /// Takes a worker's results, or the error of its whole batch.
    func finish(
        _ ticket: UInt64, on worker: ConnectedWorker, of stage: Int, with outcome: Result<[Value], PipelineError>,
        at time: Int64
    ) {
        // A worker that breaks the protocol is disconnected, and other workers then run its batches.
        guard let index = worker.indexOfBatch(with: ticket) else { return outbox.closings.append(worker.peer) }
        let count = worker.batches[index].requests.count
        if case .success(let values) = outcome, values.count != count { return outbox.closings.append(worker.peer) }
        let requests = pools[stage].takeBatch(at: index, from: worker, at: time).requests
        switch outcome {
        case .failure(let error) where count > 1:
            for request in requests where request.stream != nil {
                record(.failure(error), of: stage, for: request, at: time)
            }
            pools[stage].bisect(requests)
        case .failure(let error):
            worker.failuresInRow += 1
            record(.failure(error), of: stage, for: requests[0], at: time)
        case .success(let values):
            worker.failuresInRow = 0
            for (request, value) in zip(requests, values) {
                if case .kept(let kept) = value { workersByResultServer[kept.server.id] = worker.peer }
                record(value, of: stage, for: request, at: time)
            }
        }
    }

    /// Takes the outcome of a stage for one request, and ends the request or passes it to the stages that can run now.
    private func record(_ value: Value, of stage: Int, for request: Request, at time: Int64) {
        guard !request.hasEnded else { return release(value) }
        switch value {
        case .failure(let error):
            guard error.code != .badInput else { return end(request, with: value, at: time) }
            let text = "The stage \"\(graph.stages[stage].name)\" has failed: \(error.message)"
            return end(request, with: .failure(PipelineError(error.code, text)), at: time)
        case .lost: return restart(request, at: time)
        case .bytes, .buffer, .kept: break
        }
        guard stage < pools.count - 1 else { return end(request, with: value, at: time) }
        let result = graph.result(of: stage)
        request.store(value, as: result)
        count(value, of: request, times: 1)
        pools[stage].unfinished -= 1
        for input in pools[stage].inputs where !isNeeded(input, by: request) { drop(input, of: request) }
        for consumer in consumers[result] where pools[consumer].inputs.allSatisfy(request.has) {
            pools[consumer].enqueue(request, at: time)
        }
    }

    /// Returns true if a value is an argument, which a restart needs, or the input of a stage that has not finished.
    private func isNeeded(_ value: Int, by request: Request) -> Bool {
        value < graph.argumentCount || consumers[value].contains { !request.has(graph.result(of: $0)) }
    }

    /// Removes a worker that has died or hung, and sets aside the requests with which too many workers have done so.
    func remove(_ worker: ConnectedWorker, of stage: Int, at time: Int64) {
        workersByResultServer = workersByResultServer.filter { $0.value != worker.peer }
        for request in pools[stage].remove(worker, of: stage) {
            guard request.stream == nil else {
                end(request, with: .failure(.interrupted(by: "the death of its worker")), at: time)
                continue
            }
            let error = PipelineError(
                .setAside,
                """
                The request is set aside: \(pools[stage].options.attempts) workers of the stage "\(graph.stages[stage].name)" have \
                died or hung while they ran it. Look for the cause in their output, and do not send the request again.
                """)
            end(request, with: .failure(error), at: time)
        }
    }

    // MARK: - Streams

    /// Passes a piece of the last stage on to its caller.
    func pass(_ piece: Value, for ticket: UInt64, from worker: ConnectedWorker, isLast: Bool, at time: Int64) {
        guard let index = worker.indexOfBatch(with: ticket) else { return outbox.closings.append(worker.peer) }
        let request = worker.batches[index][ticket]
        worker.batches[index].lastProgress = time
        if isLast { worker.batches[index].knownEnds.insert(ticket) }
        guard !isLast, piece.isPresent, !request.hasEnded else {
            return record(piece, of: pools.count - 1, for: request, at: time)
        }
        var stream = request.stream ?? Request.Stream(worker: worker.peer, ticket: ticket)
        stream.unconsumed += 1
        guard stream.unconsumed <= Self.unconsumedPiecesMax else {
            return end(
                request, with: .failure(.interrupted(by: "a worker that does not wait for its caller")), at: time)
        }
        request.stream = stream
        request.deadline = time.deadline(after: request.timeout)
        outbox.send(.piece(request.number, isLast: false), [piece], to: request.caller)
    }

    func noteConsumed(_ number: UInt64, by caller: Peer, at time: Int64) {
        guard let request = requests[caller]?[number], let stream = request.stream, stream.unconsumed > 0 else {
            return
        }
        request.stream?.unconsumed -= 1
        request.deadline = time.deadline(after: request.timeout)
        outbox.send(.consumed(stream.ticket), to: stream.worker)
    }

    private func tellWorkersOfWithdrawals() {
        for worker in pools.flatMap(\.workers.values) {
            for (index, batch) in worker.batches.enumerated() {
                for ticket in batch.tickets where batch[ticket].hasEnded && !batch.knownEnds.contains(ticket) {
                    worker.batches[index].knownEnds.insert(ticket)
                    outbox.send(.cancel(ticket), to: worker.peer)
                }
            }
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
        if exchange(&hasWithdrawals, with: false) { tellWorkersOfWithdrawals() }
        // The later stages come first, because their requests are older.
        for (stage, pool) in pools.enumerated().reversed() {
            while let worker = pool.assign(eligible, at: time), let batch = worker.batches.last {
                var values: [Value] = []
                for request in batch.requests {
                    for input in pool.inputs { values.append(request.values[input] ?? .lost) }
                }
                // The last result goes to the caller, and a request that has lost a kept value must not lose another.
                let mayKeep = stage < pools.count - 1 && batch.requests.allSatisfy { $0.restarts == 0 }
                let plain = batch.requests.indices.filter {
                    stage == pools.count - 1 && batch.requests[$0].demand.wantsPlainResults
                }.map { UInt64($0) }
                outbox.send(.batch(isSuspect: batch.isSuspect, mayKeep: mayKeep, plain: plain), values, to: worker.peer)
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
        earliestDeadline = max(earliest, time + Self.deadlineResolution)
    }

    // MARK: - Invariants

    /// True if the route has no request.
    var isEmpty: Bool { requestCount == 0 }

    /// Returns a sentence for each broken invariant of the route and its pools. It goes through all requests, so only tests call it.
    func checkInvariants() -> [String] {
        let active = requests.values.flatMap(\.values)
        var violations = checkCounts(of: active)
        for (stage, pool) in pools.enumerated() {
            violations += (pool.checkInvariants() + checkProgress(of: active, in: stage)).map {
                "Stage \(stage): \($0)"
            }
        }
        return violations
    }

    /// Checks that each request has exactly the values that it needs, and that the counts are the sums of those values.
    private func checkCounts(of active: [Request]) -> [String] {
        var violations: [String] = []
        var actualArguments = Load()
        var actualResults = Load()
        var actualLarge = (count: 0, bytes: 0)
        for request in active {
            if request.hasEnded { violations.append("Request \(request.number) has ended, but is still listed.") }
            var largeBytes = 0
            for (number, value) in request.values.enumerated() {
                let mustBeKept = request.has(number) && isNeeded(number, by: request)
                if mustBeKept != (value != nil) {
                    violations.append("Request \(request.number) has dropped value \(number) too early or too late.")
                }
                guard let value else { continue }
                guard number >= graph.argumentCount else {
                    actualArguments.add(value, times: 1)
                    continue
                }
                actualResults.add(value, times: 1)
                if value.byteCount > Value.inlineBytesMax {
                    actualLarge.count += 1
                    largeBytes += value.byteCount
                }
            }
            actualLarge.bytes += largeBytes
            if request.largeResultBytes != largeBytes {
                violations.append("Request \(request.number) has miscounted its \(largeBytes) bytes of large results.")
            }
        }
        if requestCount != active.count { violations.append("\(active.count) requests count as \(requestCount).") }
        if arguments != actualArguments {
            violations.append("The arguments, \(actualArguments), count as \(arguments).")
        }
        if results != actualResults { violations.append("The results, \(actualResults), count as \(results).") }
        if largeResults != actualLarge {
            violations.append("The large results, \(actualLarge), count as \(largeResults).")
        }
        return violations
    }

    /// Checks that a pool holds each request that is ready for its stage exactly once, and no other request.
    private func checkProgress(of active: [Request], in stage: Int) -> [String] {
        var violations: [String] = []
        let pool = pools[stage]
        let unfinished = active.filter { !$0.has(graph.result(of: stage)) }
        if pool.unfinished != unfinished.count {
            violations.append("\(unfinished.count) unfinished requests count as \(pool.unfinished).")
        }
        let ready = unfinished.filter { pool.inputs.allSatisfy($0.has) }
        let held = pool.heldRequests.filter { !$0.hasEnded }
        if held.map(ObjectIdentifier.init).sorted() != ready.map(ObjectIdentifier.init).sorted() {
            violations.append(
                "The requests \(ready.map(\.number)) are ready, but the pool holds \(held.map(\.number)).")
        }
        return violations
    }
}
