@_spi(Services) import Lockstep
import Synchronization

/// The tasks that wait for a ``Caller``, and the thread that gives them their answers.
final class PendingCalls: Sendable {
    private struct State {
        /// The waiting tasks, by the numbers of their requests.
        var replies: [UInt64: Promise<Value>] = [:]
        var lastRequest: UInt64 = 0
        /// The error with which the caller has ended; nil while it runs.
        var end: (any Error)?
    }

    /// The state that the thread shares. The thread must not hold the ``PendingCalls``, whose release ends the thread.
    private final class Table: Sendable {
        let state = Mutex(State())
    }

    private let caller: Caller
    private let table = Table()

    init(_ caller: Caller) throws {
        self.caller = caller
        _ = try ServiceThread(name: "lockstep-answer") { [table] in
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
        let reply = Promise<Value>()
        let request = try table.state.withLock { state in
            if let error = state.end { throw error }
            state.lastRequest += 1
            state.replies[state.lastRequest] = reply
            return state.lastRequest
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
