import DequeModule
import Lockstep

/// The workers of one stage, and the requests that wait for them.
///
/// At most ``size`` workers run at a time. The worker that was busy last gets the next batch, so the others are on standby without
/// knowing it. Resizing changes only that number.
final class Pool {
    final class Worker {
        let peer: Peer
        let launched: Launched?
        /// Nil while the worker has no batch.
        var batch: Batch?
        /// The time since which the worker has a batch, or has not been ready; nil while it is idle.
        var busySince: Int64?
        /// The single requests for which the stage has thrown an error since this worker's last result.
        var failuresInRow = 0

        init(_ peer: Peer, _ launched: Launched?, at time: Int64) {
            self.peer = peer
            self.launched = launched
            busySince = time
        }
    }

    struct Batch {
        var requests: [Request]
        /// True if a worker has died with the request. The next death counts only if the worker has confirmed its start, because
        /// the dispatcher may give the request to a worker that is already dying.
        var isSuspect = false
    }

    /// The most bytes of a batch's inputs that are sent in its message, and the most large inputs.
    private static let (inlineBytesMax, buffersMax) = (4 << 20, 128)

    let inputs: [Int]
    var options: StageOptions {
        didSet { size = min(max(size, options.workers.lowerBound), options.workers.upperBound) }
    }
    private(set) var size: Int
    private(set) var workers: [Peer: Worker] = [:]
    /// The worker that was busy last is at the end.
    private(set) var idle: [Worker] = []
    private(set) var running = 0
    /// The number of the pipeline's requests for which this stage has not finished.
    var unfinished = 0
    /// A cautious estimate of the nanoseconds of one batch.
    private(set) var batchTime: Int64 = 0
    /// A cautious estimate of the nanoseconds for each request of a batch that has several.
    private(set) var requestTime: Int64 = 0
    var figures = StageFigures()

    private var queue: Deque<(request: Request, since: Int64)> = []
    /// The parts of failed batches. They run before the queue, and take no other requests.
    private var retries: Deque<Batch> = []
    private var replacedAt = Int64.min / 2
    private var grownAt = Int64.min / 2
    /// The start of the present measurement of the load, and the nanoseconds for which workers have been busy since then.
    private var (measuredSince, busyTime): (Int64, Int64)

    init(_ stage: Graph.Stage, at time: Int64) {
        inputs = stage.inputs
        options = stage.options
        size = stage.options.workers.lowerBound
        measuredSince = time
        busyTime = 0
    }

    var waiting: Int { queue.count + retries.reduce(0) { $0 + $1.requests.count } }

    /// The number of workers that launchers are to provide.
    var wanted: Int { min(size + options.standby, options.workers.upperBound) }

    // MARK: - Workers

    func add(_ worker: Worker) { workers[worker.peer] = worker }

    /// Makes a worker idle, and returns its batch.
    @discardableResult
    func free(_ worker: Worker, at time: Int64) -> Batch? {
        guard let since = worker.busySince.take() else { return nil }
        idle.append(worker)
        guard let batch = worker.batch.take() else { return nil }
        running -= 1
        busyTime += time - max(since, measuredSince)
        // The estimate falls at once and rises slowly, so that one slow batch does not make the pipeline refuse requests.
        batchTime = min(time - since, batchTime + (time - since - batchTime) / 4)
        let share = (time - since) / Int64(max(1, batch.requests.count))
        if batch.requests.count > 1 { requestTime += requestTime == 0 ? share : (share - requestTime) / 4 }
        requestTime = min(requestTime, share)
        figures.add(batchOf: batch.requests.count, nanoseconds: time - since)
        return batch
    }

    /// Removes a worker. Each request of its batch runs again alone; the result is those that have had all their attempts.
    func remove(_ worker: Worker, of stage: Int) -> [Request] {
        workers[worker.peer] = nil
        idle.removeAll { $0 === worker }
        guard let batch = worker.batch.take() else { return [] }
        running -= 1
        var exhausted: [Request] = []
        for request in batch.requests where !request.hasEnded {
            if !batch.isSuspect { request.deaths[stage, default: 0] += 1 }
            if request.deaths[stage, default: 0] >= options.attempts {
                exhausted.append(request)
            } else {
                retries.append(Batch(requests: [request], isSuspect: true))
            }
        }
        return exhausted
    }

    /// Returns true if a worker is to be replaced, because an error may have spoiled its process, as an error of a GPU does. Bad requests
    /// look the same, so a pool replaces one worker in ten seconds at most.
    func takesForSpoiled(_ worker: Worker, at time: Int64) -> Bool {
        guard worker.launched != nil, worker.failuresInRow >= 5, time >= replacedAt + 10_000_000_000 else {
            return false
        }
        replacedAt = time
        return true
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
        retries.removeAll { $0.requests.allSatisfy(\.hasEnded) }
    }

    /// Gives a batch to a worker, if both are there.
    func assign(_ eligible: Eligibility, at time: Int64) -> Worker? {
        guard let due = growthTime(for: eligible) else { return nil }
        if running >= size {
            guard due <= time else { return nil }
            size = size + 1
            grownAt = time
        }
        guard let worker = idle.popLast() else { return nil }
        var batch = retries.popFirst() ?? takeFromQueue(eligible, at: time)
        batch.requests.removeAll(where: \.hasEnded)
        worker.batch = batch
        worker.busySince = time
        running = running + 1
        return worker
    }

    /// Returns the time at which a full pool grows for the requests that wait; nil if no request waits.
    private func growthTime(for eligible: Eligibility) -> Int64? {
        while queue.first?.request.hasEnded == true { queue.removeFirst() }
        while retries.first?.requests.allSatisfy(\.hasEnded) == true { retries.removeFirst() }
        let oldest = queue.first { !$0.request.hasEnded && eligible.covers($0.request) }?.since
        guard let since = oldest ?? retries.first?.requests.first?.arrival else { return nil }
        guard size < options.workers.upperBound else { return .max }
        return size == 0 ? since : max(since, grownAt) + options.targetWait.nanoseconds
    }

    /// Returns the time at which ``assign(_:at:)`` has work although nothing has happened.
    func deadline(for eligible: Eligibility) -> Int64 { running >= size ? growthTime(for: eligible) ?? .max : .max }

    private func takeFromQueue(_ eligible: Eligibility, at time: Int64) -> Batch {
        var requests = [Request]()
        var inlineBytes = 0
        var buffers = 0
        while requests.count < options.batch, inlineBytes < Self.inlineBytesMax, buffers < Self.buffersMax,
            let place = queue.firstIndex(where: { eligible.covers($0.request) })
        {
            let (request, since) = queue.remove(at: place)
            guard !request.hasEnded else { continue }
            request.hasStarted = true
            requests.append(request)
            figures.add(wait: time - since)
            for input in inputs {
                if case .bytes(let bytes) = request.values[input] { inlineBytes += bytes.count } else { buffers += 1 }
            }
        }
        return Batch(requests: requests)
    }

    // MARK: - Shrinking

    /// Ends a measurement of the load if its time is over, and shrinks the pool to that load. Returns true if it has done so.
    func shrinkIfDue(at time: Int64) -> Bool {
        let span = time - measuredSince
        guard span >= options.shrinkAfter.nanoseconds else { return false }
        let start = exchange(&measuredSince, with: time)
        let busy = workers.values.reduce(exchange(&busyTime, with: 0)) { sum, worker in
            worker.batch == nil ? sum : sum + time - max(worker.busySince ?? time, start)
        }
        guard grownAt < start, waiting == 0 || running > 0 else { return false }
        size = min(size, max(options.workers.lowerBound, Int((Double(busy) / Double(span) / 0.7).rounded(.up))))
        return true
    }
}
