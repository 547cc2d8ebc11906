import Dispatch
import Lockstep
import Synchronization

/// A worker's side of the protocol: it has at most one batch, and the results count only on the connection that has sent the batch.
struct WorkerState: Role {
    struct Batch {
        let inputs: [Value]
        let (isSuspect, mayKeep): (Bool, Bool)
    }

    let hello: Hello
    var outbox: [Packet] = []
    /// The results that this worker keeps for other workers.
    let shelf = Shelf()
    /// True while the worker runs a batch, which may be one of an earlier connection.
    private(set) var isBusy = false
    /// The batch that has arrived on the present connection.
    private(set) var batch: Batch?
    private var (isWelcome, isReady) = (false, false)

    init(_ graph: Graph, stage: Int, _ launched: Launched?) { hello = .worker(graph, stage: stage, launched) }

    var hasNews: Bool { batch != nil && !isBusy }

    /// Returns the inputs of the next batch, if one has arrived.
    mutating func start() -> [Value]? {
        guard !isBusy, let batch else { return nil }
        isBusy = true
        if batch.isSuspect { outbox.append(Packet(.started)) }
        return batch.inputs
    }

    mutating func finish(with packet: Packet) {
        isBusy = false
        if batch.take() != nil { outbox.append(packet) } else { announce() }
    }

    private mutating func announce() {
        if isWelcome, !isBusy, !exchange(&isReady, with: true) { outbox.append(Packet(.ready)) }
    }

    mutating func receive(_ packet: Packet, at time: Int64) {
        switch packet.message {
        case .welcome:
            isWelcome = true
            announce()
        case .batch(let isSuspect, let mayKeep):
            batch = Batch(inputs: packet.values, isSuspect: isSuspect, mayKeep: mayKeep)
        case .release(let numbers): shelf.remove(numbers)
        // A dispatcher sends the other messages only to callers and launchers.
        default: break
        }
    }

    mutating func disconnect() {
        batch = nil
        isWelcome = false
        isReady = false
        shelf.removeAll()
    }

    func tick(at time: Int64, obstacle: String?) {}
}

/// A connection that runs the batches of one stage, whose values are bytes. One thread at a time takes a batch and finishes it.
package final class Worker: Sendable {
    private let uplink: Uplink<WorkerState>
    private let inputCount: Int
    /// Nil if the large results of this worker pass through the dispatcher.
    private let depot: Depot?
    private let fetcher: Fetcher
    /// The number of requests in the running batch, and the places of those whose inputs have not arrived.
    private let running = Mutex<(count: Int, incomplete: [Int])>((0, []))

    /// - Parameters:
    ///   - address: The address at which workers of other hosts fetch this worker's large results.
    ///   - sharesMemory: False lets a test reach the depot as if it were on another host.
    package init(
        of graph: Graph, stage: Int, _ client: Client, launched: Launched? = nil,
        listeningAt address: NodeAddress? = nil,
        sharesMemory: Bool = true
    ) async throws {
        guard graph.stages.indices.contains(stage) else {
            throw PipelineError(.invalid, "The pipeline \"\(graph.name)\" has no stage with the number \(stage).")
        }
        let state = WorkerState(graph, stage: stage, launched)
        let credentials = try client.channelCredentials()
        inputCount = graph.stages[stage].inputs.count
        depot =
            if let address { try await Depot(state.shelf, credentials, at: address, onThisHost: sharesMemory) } else {
                nil
            }
        fetcher = Fetcher(credentials)
        uplink = try Uplink(state, of: client)
    }

    /// Returns the inputs of the next batch, for each request in turn; nil at the deadline. They are bytes or buffers.
    package func nextBatch(until deadline: Int64) throws -> [Value]? {
        while let batch = try uplink.wait(until: deadline, { $0.start() }) {
            running.withLock { $0 = (batch.count / inputCount, []) }
            if batch.allSatisfy(\.isPresent) { return batch }
            let inputs = fetcher.resolve(batch)
            let requests = stride(from: 0, to: inputs.count, by: inputCount).map { inputs[$0...].prefix(inputCount) }
            let incomplete = requests.indices.filter { !requests[$0].allSatisfy(\.isPresent) }
            running.withLock { $0 = (requests.count, incomplete) }
            if incomplete.count < requests.count { return requests.flatMap { $0.allSatisfy(\.isPresent) ? $0 : [] } }
            finish(with: [])
        }
        return nil
    }

    func nextBatch(on queue: DispatchQueue) async throws -> [Value] {
        try await uplink.wait(on: queue) { try self.nextBatch(until: .max) }
    }

    /// Sends one result or failure for each request that ``nextBatch(until:)`` has returned.
    package func finish(with results: [Value]) {
        let (count, incomplete) = running.withLock { $0 }
        guard results.count == count - incomplete.count else {
            return fail(
                "it has returned \(results.count) results for \(count - incomplete.count) requests. Return one for each."
            )
        }
        var values = results
        for place in incomplete { values.insert(.lost, at: place) }
        uplink.update { state, isOnDispatchersHost in
            // On the dispatcher's host a buffer is passed without a copy, and outlives this worker.
            if let depot, !isOnDispatchersHost, state.batch?.mayKeep == true { values = values.map(depot.keep) }
            state.finish(with: Packet(.results, values))
        }
    }

    /// Reports that the stage has thrown an error. The dispatcher finds out which request has caused it.
    package func fail(_ reason: String) {
        uplink.update { state, _ in state.finish(with: Packet(.failed(PipelineError(.stageFailed, reason)))) }
    }

    package func close() { uplink.close() }
}
