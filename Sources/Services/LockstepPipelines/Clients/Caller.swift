import Lockstep

/// A connection for the requests to one pipeline, whose values are bytes.
package final class Caller: Sendable {
    private let connection: DispatcherConnection<CallerState>
    private let defaultTimeout: Duration

    package init(_ demand: Demand, _ client: Client) throws {
        try Graph.check(name: demand.pipeline)
        connection = try DispatcherConnection(CallerState(demand), of: client)
        defaultTimeout = client.configuration.callTimeout
    }

    /// A descriptor that is readable when ``answers(until:)`` has work.
    package var descriptor: Int32 { connection.descriptor }

    /// Sends a request, whose number must be new. It gets exactly one answer, unless it is cancelled or the caller ends.
    package func submit(_ request: UInt64, _ arguments: [Value], timeout: Duration?) {
        let nanoseconds = (timeout ?? defaultTimeout).nanoseconds
        connection.update { state, _ in state.submit(request, arguments, timeout: nanoseconds, at: LocalClock.now) }
    }

    package func cancel(_ request: UInt64) { connection.update { state, _ in state.cancel(request) } }

    /// Lets the worker of a stream make a further piece.
    package func consume(_ request: UInt64) {
        connection.update { state, _ in state.consume(request, at: LocalClock.now) }
    }

    /// Returns the next answers and pieces; nil at the deadline. After an error no request gets an answer.
    package func answers(until deadline: Int64) throws -> [Item]? {
        try connection.wait(until: deadline) { $0.takeAnswers() }
    }

    package func close() { connection.close() }
}
