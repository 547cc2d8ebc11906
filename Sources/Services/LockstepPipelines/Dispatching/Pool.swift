import DequeModule
import Lockstep

/// The workers of one stage, and the requests that wait for them. Times are in nanoseconds.
///
/// At most ``size`` workers run at a time. The worker that was busy last gets the next batch, so the other workers are on standby
/// without knowing it. Resizing changes only that number.
final class Pool {
    /// A batch takes no further request when its small inputs have this many bytes, because they all travel in one message.
    private static let inlineBytesMax = 4 << 20
    /// A batch takes no further request when it has this many large inputs, because each takes a descriptor in the worker.
    private static let buffersMax = 128
    /// The number of failed requests in a row after which a worker's process is taken to be broken.
    private static let failuresInRowMax = 5
    /// The least time between two replacements. Bad requests look like a broken worker, and must not empty the pool.
    private static let replacementInterval: Int64 = 10_000_000_000
    /// The share of their time for which the workers are busy after the pool has shrunk. The rest is room for bursts.
    private static let targetUtilization = 0.7
    /// A new measurement moves an estimate by one part in this many.
    private static let smoothing: Int64 = 4
    /// A time before all others, to which an interval can be added without an overflow.
    private static let longAgo = Int64.min / 2

    /// The numbers of the values that the stage takes.
    let inputs: [Int]
    var options: StageOptions {
        didSet { size = min(max(size, options.workers.lowerBound), options.workers.upperBound) }
    }
    /// The number of workers that may run at a time.
    private(set) var size: Int
    private(set) var workers: [Peer: ConnectedWorker] = [:]
    /// The workers that wait for a batch. The worker that was busy last is at the end.
    private(set) var idle: [ConnectedWorker] = []
    /// The number of workers that have a batch.
    private(set) var running = 0
    /// True if some worker has been ready, which shows that the stage can be loaded.
    private(set) var hasHadWorker = false
    /// The number of the pipeline's requests for which this stage has not finished.
    var unfinished = 0
    /// A low estimate of the time of one batch.
    private(set) var batchTime: Int64 = 0
    /// A low estimate of the time for each request of a batch that has several.
    private(set) var requestTime: Int64 = 0
    var figures = StageFigures()

    private var queue: Deque<(request: Request, since: Int64)> = []
    /// The parts of failed batches. They run before the queue, and take no other requests.
    private var retries: Deque<Batch> = []
    private var replacedAt = Pool.longAgo
    private var grownAt = Pool.longAgo
    /// The start of the present measurement of the load.
    private var measuredSince: Int64
    /// The time that the finished batches have taken since ``measuredSince``.
    private var busyTime: Int64 = 0

    init(_ stage: Graph.Stage, at time: Int64) {
        inputs = stage.inputs
        options = stage.options
        size = stage.options.workers.lowerBound
        measuredSince = time
    }

    /// The number of requests that wait for a worker.
    var waiting: Int { queue.count + retries.reduce(0) { $0 + $1.requests.count } }

    /// The number of workers that launchers are to provide.
    var wanted: Int { min(size + options.standby, options.workers.upperBound) }

    // MARK: - Workers

    func add(_ worker: ConnectedWorker) { workers[worker.peer] = worker }

    /// Notes that a worker can take a batch.
    func noteReady(_ worker: ConnectedWorker) {
        guard worker.phase != .leaving else { return }
        if worker.phase == .starting { idle.append(worker) }
        worker.phase = .asking
        hasHadWorker = true
    }

    func noteLeaving(_ worker: ConnectedWorker) {
        if worker.isRunning { running -= 1 }
        worker.phase = .leaving
        idle.removeAll { $0 === worker }
    }

    /// Takes a finished batch from its worker.
    @discardableResult
    func takeBatch(at index: Int, from worker: ConnectedWorker, at time: Int64) -> Batch {
        let batch = worker.batches.remove(at: index)
        updateEstimates(requestCount: batch.requests.count, elapsed: time - batch.start)
        figures.add(batchOf: batch.requests.count, nanoseconds: time - batch.start)
        noteReady(worker)
        if worker.batches.isEmpty, worker.phase != .leaving {
            idle.append(worker)
            running -= 1
            busyTime += time - max(worker.busySince, measuredSince)
        }
        return batch
    }

    /// Lets the estimates fall at once and rise slowly, so that one slow batch does not make the pipeline refuse requests.
    private func updateEstimates(requestCount: Int, elapsed: Int64) {
        batchTime = min(elapsed, batchTime + (elapsed - batchTime) / Self.smoothing)
        let timePerRequest = elapsed / Int64(max(1, requestCount))
        if requestCount > 1 {
            let isFirstEstimate = requestTime == 0
            requestTime += isFirstEstimate ? timePerRequest : (timePerRequest - requestTime) / Self.smoothing
        }
        requestTime = min(requestTime, timePerRequest)
    }

    /// Removes a worker, and lets each of its requests run again in a batch of its own. Returns the requests that must not run again.
    func remove(_ worker: ConnectedWorker, of stage: Int) -> [Request] {
        workers[worker.peer] = nil
        noteLeaving(worker)
        var exhausted: [Request] = []
        for batch in exchange(&worker.batches, with: []) {
            for request in batch.requests where !request.hasEnded {
                if !batch.isSuspect { request.deaths[stage, default: 0] += 1 }
                let attemptsLeft = options.attempts - request.deaths[stage, default: 0]
                if attemptsLeft <= 0 || request.stream != nil {
                    exhausted.append(request)
                } else {
                    retries.append(Batch(requests: [request], isSuspect: true, runsAlone: attemptsLeft == 1))
                }
            }
        }
        return exhausted
    }

    /// Returns true if a worker that keeps failing is to be replaced now, and notes the time of that replacement.
    ///
    /// Some errors break a process for good, as an error of a GPU does. Only a worker that has a launcher can be replaced.
    func decideToReplace(_ worker: ConnectedWorker, at time: Int64) -> Bool {
        guard isDueForReplacement(worker, at: time), worker.batches.isEmpty else { return false }
        replacedAt = time
        return true
    }

    private func isDueForReplacement(_ worker: ConnectedWorker, at time: Int64) -> Bool {
        let seemsBroken = worker.failuresInRow >= Self.failuresInRowMax && !worker.isStreaming
        return worker.launched != nil && seemsBroken && time >= replacedAt + Self.replacementInterval
    }

    // MARK: - Requests

    func enqueue(_ request: Request, at time: Int64) { queue.append((request, time)) }

    /// Lets each half of a failed batch run again, which finds one bad request among n with 2 log n batches.
    func bisect(_ requests: [Request]) {
        let half = requests.count / 2
        retries.prepend(contentsOf: [
            Batch(requests: Array(requests[..<half])), Batch(requests: Array(requests[half...])),
        ])
    }

    /// Forgets the requests that have ended while they waited.
    func prune() {
        queue.removeAll { $0.request.hasEnded }
        retries.removeAll { $0.hasEnded }
    }

    /// Gives a batch to a worker, and returns that worker; nil if no request waits, or no further worker may run.
    func assign(_ eligible: Eligibility, at time: Int64) -> ConnectedWorker? {
        guard let growthTime = growthTime(for: eligible), let worker = takeWorker(mayGrow: growthTime <= time, at: time)
        else { return nil }
        var batch = retries.popFirst() ?? takeFromQueue(eligible, at: time)
        batch.requests.removeAll(where: \.hasEnded)
        batch.tickets = worker.nextTicket..<worker.nextTicket + UInt64(batch.requests.count)
        batch.start = time
        batch.lastProgress = time
        if worker.batches.isEmpty {
            running += 1
            worker.busySince = time
        }
        worker.nextTicket = batch.tickets.upperBound
        worker.batches.append(batch)
        worker.phase = .occupied
        return worker
    }

    /// Returns an idle worker within the pool's size, or else a running worker that has room, or else a standby worker.
    private func takeWorker(mayGrow: Bool, at time: Int64) -> ConnectedWorker? {
        if running < size, let worker = idle.popLast() { return worker }
        if let worker = workerWithRoom(at: time) {
            // The streams of a worker take turns on one thread, so a standby worker serves a further stream better.
            guard worker.isStreaming, !idle.isEmpty, size < options.workers.upperBound else { return worker }
        } else {
            guard running >= size, mayGrow else { return nil }
        }
        size += 1
        grownAt = time
        return idle.popLast()
    }

    /// Returns the running worker with the fewest batches that can take a further batch.
    private func workerWithRoom(at time: Int64) -> ConnectedWorker? {
        guard options.concurrency > 1, retries.first?.runsAlone != true else { return nil }
        return workers.values
            .filter { $0.phase == .asking && (1..<options.concurrency).contains($0.batches.count) }
            .filter { !$0.batches[0].runsAlone && !isDueForReplacement($0, at: time) }
            .min { ($0.batches.count, $0.peer) < ($1.batches.count, $1.peer) }
    }

    /// Returns the time at which a full pool grows for the requests that wait; nil if no request waits.
    private func growthTime(for eligible: Eligibility) -> Int64? {
        while let first = queue.first, first.request.hasEnded { queue.removeFirst() }
        while let first = retries.first, first.hasEnded { retries.removeFirst() }
        let oldestQueued = queue.first { !$0.request.hasEnded && eligible.covers($0.request) }
        guard let waitingSince = oldestQueued?.since ?? retries.first?.requests.first?.arrival else { return nil }
        guard size < options.workers.upperBound else { return .max }
        guard size > 0 else { return waitingSince }
        return max(waitingSince, grownAt) + options.targetWait.nanoseconds
    }

    /// Returns the time at which ``assign(_:at:)`` has work although nothing has happened.
    func deadline(for eligible: Eligibility) -> Int64 {
        guard running >= size, let growthTime = growthTime(for: eligible) else { return .max }
        return growthTime
    }

    private func takeFromQueue(_ eligible: Eligibility, at time: Int64) -> Batch {
        var requests: [Request] = []
        var inlineBytes = 0
        var buffers = 0
        var hasRoom: Bool {
            requests.count < options.batch && inlineBytes < Self.inlineBytesMax && buffers < Self.buffersMax
        }
        while hasRoom, let index = queue.firstIndex(where: { eligible.covers($0.request) }) {
            let (request, since) = queue.remove(at: index)
            guard !request.hasEnded else { continue }
            request.phase = .started
            requests.append(request)
            figures.add(wait: time - since)
            for input in inputs {
                if case .bytes(let bytes) = request.values[input] { inlineBytes += bytes.count } else { buffers += 1 }
            }
        }
        return Batch(requests: requests)
    }

    // MARK: - Shrinking

    /// Ends a measurement of the load if its time is over, and shrinks the pool to that load. Returns true if it has done both.
    func shrinkIfDue(at time: Int64) -> Bool {
        let start = measuredSince
        let span = time - start
        guard span >= options.shrinkAfter.nanoseconds else { return false }
        var busy = busyTime
        for worker in workers.values {
            if worker.isRunning { busy += time - max(worker.busySince, start) }
        }
        measuredSince = time
        busyTime = 0

        // In both cases the workers were less busy than the requests would have kept them.
        let hasGrown = grownAt >= start
        let isStalled = waiting > 0 && running == 0
        guard !hasGrown, !isStalled else { return false }
        let needed = Int((Double(busy) / Double(span) / Self.targetUtilization).rounded(.up))
        size = min(size, max(options.workers.lowerBound, needed))
        return true
    }

    // MARK: - Invariants

    /// The requests in the queue, in the retries and in the workers' batches, including requests that have ended.
    var heldRequests: [Request] {
        queue.map(\.request) + retries.flatMap(\.requests) + workers.values.flatMap(\.batches).flatMap(\.requests)
    }

    /// Returns a sentence for each broken invariant of the pool.
    func checkInvariants() -> [String] {
        var violations: [String] = []
        if !options.workers.contains(size) { violations.append("The size \(size) is outside \(options.workers).") }
        let batchCount = workers.values.count(where: \.isRunning)
        if running != batchCount {
            violations.append("\(batchCount) workers have a batch, but \(running) count as running.")
        }
        let idlePeers = workers.values.filter { $0.phase == .asking && $0.batches.isEmpty }.map(\.peer).sorted()
        if idle.map(\.peer).sorted() != idlePeers {
            violations.append("The workers \(idlePeers) are idle, but \(idle.map(\.peer)) are listed as idle.")
        }
        return violations
    }
}
