import DequeModule
import Lockstep

/// The requests of a caller that have no answer yet.
///
/// This is the one place at which an answer counts: the first answer removes its request, and any later answer finds none.
struct CallerState: ClientRole {
    struct PendingRequest {
        let arguments: [Value]
        let deadline: Int64
    }

    let hello: Hello
    var outbox: [Packet] = []
    /// The requests without an answer, by their numbers.
    private(set) var unanswered: [UInt64: PendingRequest] = [:]
    /// The requests that the present dispatcher has not been sent yet. They wait here, where they can still be withdrawn.
    private var unsent: Deque<UInt64> = []
    private var answers: [Caller.Answer] = []
    /// True if a dispatcher has welcomed the caller on the present connection.
    private var isWelcome = false
    private let pipeline: String

    init(pipeline: String, encoding: String) {
        hello = .caller(pipeline: pipeline, encoding: encoding)
        self.pipeline = pipeline
    }

    var hasNews: Bool { !answers.isEmpty }

    mutating func takeAnswers() -> [Caller.Answer]? { answers.isEmpty ? nil : exchange(&answers, with: []) }

    mutating func submit(_ request: UInt64, _ arguments: [Value], deadline: Int64) {
        // An argument is a failure if this process had no room for its bytes.
        for case .failure(let error) in arguments {
            answers.append((request, .failure(error)))
            return
        }
        guard unanswered.count < Route.requestsMax else {
            let text =
                "This caller has \(unanswered.count) unanswered requests for the pipeline \"\(pipeline)\". Try again later."
            return answers.append((request, .failure(PipelineError(.overloaded, text))))
        }
        unanswered[request] = PendingRequest(arguments: arguments, deadline: deadline)
        if isWelcome { unsent.append(request) }
    }

    mutating func takeDeferredPacket(at time: Int64) -> Packet? {
        while let request = unsent.popFirst() {
            // A withdrawn request needs no answer, and `tick` answers a request that is past its deadline.
            guard let pending = unanswered[request], pending.deadline > time else { continue }
            return Packet(.submit(request, pending.deadline - time), pending.arguments)
        }
        return nil
    }

    mutating func cancel(_ request: UInt64) {
        guard unanswered.removeValue(forKey: request) != nil else { return }
        if isWelcome { outbox.append(Packet(.cancel(request))) }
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

    /// Fails the requests that are past their deadlines.
    ///
    /// A dispatcher can name the stage that is late, so a caller that has a dispatcher waits one more tick for that better error.
    mutating func tick(at time: Int64, problem: String?) {
        unsent.removeAll { [unanswered] in unanswered[$0] == nil }
        let limit = isWelcome ? time - Pace.tickNanoseconds : time
        for (request, entry) in unanswered where entry.deadline <= limit {
            let text =
                "The pipeline \"\(pipeline)\" has not answered by the deadline. \(problem ?? "Allow more time.")"
            cancel(request)
            answers.append((request, .failure(PipelineError(.timedOut, text))))
        }
    }
}

extension PipelineError {
    fileprivate static let noRoomForAnswer = PipelineError(
        .invalid, "This process has no room for a large result. Give it more memory or descriptors (`ulimit -n`).")
}
