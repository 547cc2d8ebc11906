import Dispatch
import Lockstep
import Synchronization

/// A connection that runs the batches of one stage, whose values are bytes. One thread at a time takes a batch and finishes it.
package final class Worker: Sendable {
    /// The batch that the stage is running.
    private struct RunningBatch {
        var requestCount = 0
        /// The indices of the requests whose inputs could not be fetched. The stage does not see these requests.
        var incomplete: [Int] = []
    }

    private let connection: DispatcherConnection<WorkerState>
    /// The number of values that the stage takes for each request.
    private let inputCount: Int
    /// Nil if the large results of this worker pass through the dispatcher.
    private let resultServer: ResultServer?
    private let fetcher: ResultFetcher
    private let running = Mutex(RunningBatch())

    /// - Parameters:
    ///   - address: The address at which workers of other hosts fetch this worker's large results.
    ///   - sharesMemory: False lets a test reach the result server as if it were on another host.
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
        if let address {
            resultServer = try await ResultServer(state.keptResults, credentials, at: address, onThisHost: sharesMemory)
        } else {
            resultServer = nil
        }
        fetcher = ResultFetcher(credentials)
        connection = try DispatcherConnection(state, of: client)
    }

    /// Returns the inputs of the next batch, for each request in turn; nil at the deadline. They are bytes or buffers.
    package func nextBatch(until deadline: Int64) throws -> [Value]? {
        while let batch = try connection.wait(until: deadline, { $0.start() }) {
            running.withLock { $0 = RunningBatch(requestCount: batch.count / inputCount) }
            if batch.allSatisfy(\.isPresent) { return batch }
            let inputs = fetcher.resolve(batch)
            let requests = stride(from: 0, to: inputs.count, by: inputCount).map { inputs[$0...].prefix(inputCount) }
            let incomplete = requests.indices.filter { !requests[$0].allSatisfy(\.isPresent) }
            running.withLock { $0 = RunningBatch(requestCount: requests.count, incomplete: incomplete) }
            let complete = requests.filter { $0.allSatisfy(\.isPresent) }
            if !complete.isEmpty { return Array(complete.joined()) }
            finish(with: [])
        }
        return nil
    }

    func nextBatch(on queue: DispatchQueue) async throws -> [Value] {
        try await connection.wait(on: queue) { try self.nextBatch(until: .max) }
    }

    /// Sends one result or failure for each request that ``nextBatch(until:)`` has returned.
    package func finish(with results: [Value]) {
        let batch = running.withLock { $0 }
        let expected = batch.requestCount - batch.incomplete.count
        guard results.count == expected else {
            return fail("it has returned \(results.count) results for \(expected) requests. Return one for each.")
        }
        var values = results
        for index in batch.incomplete { values.insert(.lost, at: index) }
        connection.update { state, isOnDispatchersHost in
            // On the dispatcher's host a buffer is passed without a copy, and outlives this worker.
            let keepsResults = !isOnDispatchersHost && state.batch?.mayKeep == true
            if keepsResults, let resultServer { values = values.map(resultServer.keep) }
            state.finish(with: Packet(.results, values))
        }
    }

    /// Reports that the stage has thrown an error. The dispatcher finds out which request has caused it.
    package func fail(_ reason: String) {
        connection.update { state, _ in state.finish(with: Packet(.failed(PipelineError(.stageFailed, reason)))) }
    }

    package func close() { connection.close() }
}
