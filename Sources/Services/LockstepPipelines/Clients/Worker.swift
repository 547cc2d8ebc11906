import Dispatch
import Lockstep

/// A connection that runs the batches of one stage, whose values are bytes. One thread at a time takes the batches.
package final class Worker: Sendable {
    private let connection: DispatcherConnection<WorkerState>
    /// Nil if the large results of this worker pass through the dispatcher.
    private let resultServer: ResultServer?
    private let fetcher: ResultFetcher
    private let overlapsBatches: Bool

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

        if let address {
            resultServer = try await ResultServer(state.keptResults, credentials, at: address, onThisHost: sharesMemory)
        } else {
            resultServer = nil
        }
        overlapsBatches = graph.stages[stage].options.concurrency > 1
        fetcher = ResultFetcher(credentials)
        connection = try DispatcherConnection(state, of: client)
    }

    /// A descriptor that is readable when ``items(until:)`` has work.
    package var descriptor: Int32 { connection.descriptor }

    /// Returns the inputs of the next batch, for each request in turn, or some notices; nil at the deadline.
    package func items(until deadline: Int64) throws -> [Item]? {
        while var items = try connection.wait(until: deadline, { $0.take() }) {
            if items.allSatisfy(\.value.isPresent) { return items }
            for (index, value) in fetcher.resolve(items.map(\.value)).enumerated() { items[index].value = value }
            let incomplete = Set(items.filter { !$0.value.isPresent }.map(\.request))
            connection.update { state, _ in for ticket in incomplete.sorted() { state.noteIncomplete(ticket) } }
            let complete = items.filter { !incomplete.contains($0.request) }
            if !complete.isEmpty { return complete }
            finish(items[0].request, with: [])
        }
        return nil
    }

    func items(on queue: DispatchQueue) async throws -> [Item] {
        try await connection.wait(on: queue) { try self.items(until: .max) }
    }

    /// Asks for a further batch while others run, up to ``StageOptions/concurrency``.
    package func ask() { if overlapsBatches { connection.update { state, _ in state.ask() } } }

    /// Tells the dispatcher to send no further batch.
    package func leave() { connection.update { state, _ in state.leave() } }

    /// Sends a piece of a request's stream. The last piece is the answer, and the request's result in its batch is then ignored.
    package func yield(_ piece: Value, for ticket: UInt64, isLast: Bool) {
        connection.update { state, _ in state.yield(piece, for: ticket, isLast: isLast) }
    }

    /// Sends one result or failure for each request of the batch that has a ticket.
    package func finish(_ ticket: UInt64, with results: [Value]) {
        connection.update { state, isOnDispatchersHost in
            // On the dispatcher's host a buffer is passed without a copy, and outlives this worker.
            let server = isOnDispatchersHost ? nil : resultServer
            state.finish(ticket, with: results) { server?.keep($0) ?? $0 }
        }
    }

    /// Reports that the stage has thrown an error for a batch. The dispatcher finds out which request has caused it.
    package func fail(_ ticket: UInt64, _ reason: String) {
        connection.update { state, _ in state.fail(ticket, reason) }
    }

    package func close() { connection.close() }
}
