import Lockstep

/// A pipeline that runs on the workers of a cluster. Any number of tasks may call it at a time.
public struct RemotePipeline<Input: Codable & Sendable, Output: Codable & Sendable>: Sendable {
    let calls: PendingCalls
    var timeout: Duration?

    /// Returns the pipeline's result for one request. The result arrives once, although workers or members die meanwhile.
    ///
    /// Cancelling the task withdraws the request: no further stage begins for it.
    ///
    /// - Throws: ``PipelineError``, or `CancellationError`. The deadline is the client's `callTimeout`, or that of ``within(_:)``.
    public func callAsFunction(_ input: Input) async throws -> Output {
        try await calls.answer(to: Value(encoding: input), timeout: timeout).decode()
    }

    /// Returns this pipeline with another time limit for each request.
    public func within(_ timeout: Duration) -> RemotePipeline { RemotePipeline(calls: calls, timeout: timeout) }
}
