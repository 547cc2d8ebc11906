import Lockstep

/// A connection for the requests to one pipeline, whose values are bytes.
package final class Caller: Sendable {
    /// The answer to a request: bytes, a buffer or a failure.
    package typealias Answer = (request: UInt64, value: Value)

    private let connection: DispatcherConnection<CallerState>
    private let defaultTimeout: Duration

    package init(of pipeline: String, encoding: String, _ client: Client) throws {
        try Graph.check(name: pipeline)
        connection = try DispatcherConnection(CallerState(pipeline: pipeline, encoding: encoding), of: client)
        defaultTimeout = client.configuration.callTimeout
    }

    /// A descriptor that is readable when ``answers(until:)`` has work.
    package var descriptor: Int32 { connection.descriptor }

    /// Sends a request, whose number must be new. It gets exactly one answer, unless it is cancelled or the caller ends.
    package func submit(_ request: UInt64, _ arguments: [Value], timeout: Duration?) {
        let deadline = (timeout ?? defaultTimeout).deadline
        connection.update { state, _ in state.submit(request, arguments, deadline: deadline) }
    }

    package func cancel(_ request: UInt64) { connection.update { state, _ in state.cancel(request) } }

    /// Returns the next answers; nil at the deadline. After an error no request gets an answer.
    package func answers(until deadline: Int64) throws -> [Answer]? {
        try connection.wait(until: deadline) { $0.takeAnswers() }
    }

    package func close() { connection.close() }
}
