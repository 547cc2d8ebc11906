import DequeModule
import Dispatch
import Lockstep

/// The requests of a caller that have no answer yet.
///
/// This is the one place at which an answer counts: the first answer removes its request, and any later answer finds none.
struct CallerState: Role {
    let hello: Hello
    var outbox: [Packet] = []
    private(set) var unanswered: [UInt64: (arguments: [Value], deadline: Int64)] = [:]
    /// The requests that the present dispatcher has not been sent yet. They wait here, where they can still be withdrawn.
    private var unsent: Deque<UInt64> = []
    private var answers: [Caller.Answer] = []
    private var isWelcome = false
    private let pipeline: String

    init(pipeline: String, encoding: String) {
        hello = .caller(pipeline: pipeline, encoding: encoding)
        self.pipeline = pipeline
    }

    var hasNews: Bool { !answers.isEmpty }

    mutating func takeAnswers() -> [Caller.Answer]? { answers.isEmpty ? nil : exchange(&answers, with: []) }

    mutating func submit(_ request: UInt64, _ arguments: [Value], deadline: Int64) {
        for case .failure(let error) in arguments { return answers.append((request, .failure(error))) }
        guard unanswered.count < Route.requestsMax else {
            let text =
                "This caller has \(unanswered.count) unanswered requests for the pipeline \"\(pipeline)\". Try again later."
            return answers.append((request, .failure(PipelineError(.overloaded, text))))
        }
        unanswered[request] = (arguments, deadline)
        if isWelcome { unsent.append(request) }
    }

    mutating func takeDeferredPacket(at time: Int64) -> Packet? {
        while let request = unsent.popFirst() {
            // A withdrawn request needs no answer, and `tick` answers a request that is past its deadline.
            guard let (arguments, deadline) = unanswered[request], deadline > time else { continue }
            return Packet(.submit(request, deadline - time), arguments)
        }
        return nil
    }

    mutating func cancel(_ request: UInt64) {
        if unanswered.removeValue(forKey: request) != nil, isWelcome { outbox.append(Packet(.cancel(request))) }
    }

    mutating func receive(_ packet: Packet, at time: Int64) {
        switch packet.message {
        case .welcome:
            isWelcome = true
            unsent = Deque(unanswered.keys.sorted())
        case .answers(let requests):
            for (request, value) in zip(requests, packet.values) where unanswered.removeValue(forKey: request) != nil {
                if case .lost = value {
                    answers.append((request, .failure(.noRoomForAnswer)))
                } else {
                    answers.append((request, value))
                }
            }
        // A dispatcher sends the other messages only to workers and launchers.
        default: break
        }
    }

    mutating func disconnect() {
        isWelcome = false
        unsent = []
    }

    /// The dispatcher keeps the deadlines, and can name the stage that is late. The caller keeps them if the dispatcher does not.
    mutating func tick(at time: Int64, obstacle: String?) {
        unsent.removeAll { [unanswered] in unanswered[$0] == nil }
        let limit = isWelcome ? time - Pace.tickNanoseconds : time
        for (request, entry) in unanswered where entry.deadline <= limit {
            let text =
                "The pipeline \"\(pipeline)\" has not answered by the deadline. \(obstacle ?? "Allow more time.")"
            cancel(request)
            answers.append((request, .failure(PipelineError(.timedOut, text))))
        }
    }
}

extension PipelineError {
    fileprivate static let noRoomForAnswer = PipelineError(
        .invalid, "This process has no room for a large result. Give it more memory or descriptors (`ulimit -n`).")
}

/// A connection for the requests to one pipeline, whose values are bytes.
package final class Caller: Sendable {
    /// The answer to a request: bytes, a buffer or a failure.
    package typealias Answer = (request: UInt64, value: Value)

    private let uplink: Uplink<CallerState>
    private let usualTimeout: Duration

    package init(of pipeline: String, encoding: String, _ client: Client) throws {
        try Graph.check(name: pipeline)
        uplink = try Uplink(CallerState(pipeline: pipeline, encoding: encoding), of: client)
        usualTimeout = client.configuration.callTimeout
    }

    /// A descriptor that is readable when ``answers(until:)`` has work.
    package var descriptor: Int32 { uplink.descriptor }

    /// Sends a request, whose number must be new. It gets exactly one answer, unless it is cancelled or the caller ends.
    package func submit(_ request: UInt64, _ arguments: [Value], timeout: Duration?) {
        let deadline = (timeout ?? usualTimeout).deadline
        uplink.update { state, _ in state.submit(request, arguments, deadline: deadline) }
    }

    package func cancel(_ request: UInt64) { uplink.update { state, _ in state.cancel(request) } }

    /// Returns the next answers; nil at the deadline. After an error no request gets an answer.
    package func answers(until deadline: Int64) throws -> [Answer]? {
        try uplink.wait(until: deadline) { $0.takeAnswers() }
    }

    package func close() { uplink.close() }
}
