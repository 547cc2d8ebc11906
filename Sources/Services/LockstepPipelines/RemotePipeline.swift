import Lockstep
import Synchronization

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

/// The tasks that wait for a ``Caller``, and the thread that gives them their answers.
final class PendingCalls: Sendable {
    private final class Table: Sendable {
        let state = Mutex<(replies: [UInt64: PendingReply], last: UInt64, end: (any Error)?)>(([:], 0, nil))
    }

    private let caller: Caller
    private let table = Table()

    init(_ caller: Caller) throws {
        self.caller = caller
        _ = try BlockingThread(name: "lockstep-answer") { [table] in
            do {
                while let answers = try caller.answers(until: .max) {
                    let replies = table.state.withLock { state in answers.map { state.replies[$0.request] } }
                    for (reply, answer) in zip(replies, answers) { reply?.succeed(answer.value) }
                }
            } catch {
                let replies = table.state.withLock { state in
                    state.end = error
                    return state.replies.values
                }
                for reply in replies { reply.fail(error) }
            }
        }
    }

    deinit { caller.close() }

    func answer(to argument: Value, timeout: Duration?) async throws -> Value {
        let reply = PendingReply(onCancel: .ends)
        let request = try table.state.withLock { state in
            if let error = state.end { throw error }
            state.last += 1
            state.replies[state.last] = reply
            return state.last
        }
        defer { table.state.withLock { $0.replies[request] = nil } }
        caller.submit(request, [argument], timeout: timeout)
        do {
            return try await reply.value()
        } catch {
            caller.cancel(request)
            throw error
        }
    }
}
