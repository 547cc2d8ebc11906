import DequeModule
import Lockstep

/// The requests of a caller that have no answer yet.
///
/// This is the one place at which an answer counts: the first answer removes its request, and any later answer finds none.
struct CallerState: ClientRole {
    struct PendingRequest {
        let arguments: [Value]
        let timeout: Int64
        var deadline: Int64
        /// True after the first piece. The request must then not run again, because it could give other pieces.
        var isStreaming = false

        mutating func noteProgress(at time: Int64) {
            isStreaming = true
            deadline = time.deadline(after: timeout)
        }
    }

    let hello: Hello
    var outbox: [Packet] = []
    /// The requests without an answer, by their numbers.
    private(set) var unanswered: [UInt64: PendingRequest] = [:]
    /// The requests that the present dispatcher has not been sent yet. They wait here, where they can still be withdrawn.
    private var unsent: Deque<UInt64> = []
    private var answers: [Item] = []
    /// True if a dispatcher has welcomed the caller on the present connection.
    private var isWelcome = false
    private let pipeline: String

    init(_ demand: Demand) {
        hello = .caller(demand)
        pipeline = demand.pipeline
    }

    var hasNews: Bool { !answers.isEmpty }

    mutating func takeAnswers() -> [Item]? { answers.isEmpty ? nil : exchange(&answers, with: []) }

    mutating func submit(_ request: UInt64, _ arguments: [Value], timeout: Int64, at time: Int64) {
        // An argument is a failure if this process had no room for its bytes.
        for case .failure(let error) in arguments {
            answers.append(Item(request, .failure(error)))
            return
        }
        guard unanswered.count < Route.requestsMax else {
            let text =
                "This caller has \(unanswered.count) unanswered requests for the pipeline \"\(pipeline)\". Try again later."
            return answers.append(Item(request, .failure(PipelineError(.overloaded, text))))
        }
        unanswered[request] = PendingRequest(
            arguments: arguments, timeout: max(0, timeout), deadline: time.deadline(after: max(0, timeout)))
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

    mutating func consume(_ request: UInt64, at time: Int64) {
        guard unanswered[request]?.isStreaming == true else { return }
        unanswered[request]?.noteProgress(at: time)
        outbox.append(Packet(.consumed(request)))
    }

    mutating func receive(_ packet: Packet, at time: Int64) {
        switch packet.message {
        case .welcome:
            isWelcome = true
            unsent = Deque(unanswered.keys.sorted())
        case .answers(let requests):
            for (request, value) in zip(requests, packet.values) where unanswered.removeValue(forKey: request) != nil {
                if case .lost = value {
                    answers.append(Item(request, .failure(.noRoomForAnswer)))
                } else {
                    answers.append(Item(request, value))
                }
            }
        case .piece(let request, _) where unanswered[request] != nil:
            guard let piece = packet.values.first, piece.isPresent else {
                cancel(request)
                return answers.append(Item(request, .failure(.noRoomForAnswer)))
            }
            unanswered[request]?.noteProgress(at: time)
            answers.append(Item(request, piece, kind: .piece))
        // A dispatcher sends the other messages only to workers and launchers.
        default: break
        }
    }

    mutating func disconnect() {
        isWelcome = false
        unsent = []
        for (request, pending) in unanswered where pending.isStreaming {
            unanswered[request] = nil
            answers.append(Item(request, .failure(.interrupted(by: "the loss of the dispatcher"))))
        }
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
            answers.append(Item(request, .failure(PipelineError(.timedOut, text))))
        }
    }
}

extension PipelineError {
    fileprivate static let noRoomForAnswer = PipelineError(
        .invalid, "This process has no room for a large result. Give it more memory or descriptors (`ulimit -n`).")
}
