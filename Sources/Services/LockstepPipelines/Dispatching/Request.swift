/// One request at the dispatcher, with the values that its stages still need.
final class Request {
    let caller: Peer
    /// The caller's number for the request.
    let number: UInt64
    let (arrival, deadline): (Int64, Int64)
    /// The values by their numbers in the ``Graph``. The arguments stay until the end, so that the request can begin again.
    var values: [Value?]
    /// A bit for each value that has been computed.
    var done: UInt64
    /// The number of times that the request has begun again. After the first time, its workers keep no results.
    var restarts = 0
    /// The bytes of the results in ``values`` that are too large to be passed in a message.
    var largeResultBytes = 0
    var hasStarted = false
    var hasEnded = false
    /// The number of workers that have died with the request, by stage.
    var deaths: [Int: Int] = [:]

    init(from caller: Peer, number: UInt64, arguments: [Value?], stages: Int, arrival: Int64, deadline: Int64) {
        self.caller = caller
        self.number = number
        self.arrival = arrival
        self.deadline = deadline
        values = arguments + repeatElement(nil, count: stages)
        done = 1 << UInt64(arguments.count) - 1
    }

    func has(_ value: Int) -> Bool { done & 1 << UInt64(value) != 0 }
}

/// The requests that a stage may run. A pipeline whose waiting results are at their limit runs only the requests that free memory.
enum Eligibility {
    case all
    case started
    case holding(bytes: Int)

    func covers(_ request: Request) -> Bool {
        switch self {
        case .all: true
        case .started: request.hasStarted
        case .holding(let bytes): request.largeResultBytes >= bytes
        }
    }
}
