import Lockstep

/// One request at the dispatcher, with the values that its stages still need.
final class Request {
    enum Phase {
        /// No stage has taken the request from its queue yet.
        case waiting
        case started
        /// The request was answered, cancelled or begun again. Queues and batches may still name it, and its results are dropped.
        case ended
    }

    /// The state of a request that has sent a piece. It cannot run again, because it could give other pieces.
    struct Stream {
        let worker: Peer
        let ticket: UInt64
        var unconsumed = 0
    }

    let caller: Peer
    let demand: Demand
    /// The caller's number for the request.
    let number: UInt64
    /// The time at which the request has reached the dispatcher.
    let arrival: Int64
    /// The time at which the request fails with `timedOut`. Each piece of a stream renews it.
    var deadline: Int64
    let timeout: Int64
    var stream: Stream?
    var phase = Phase.waiting
    /// The values by their numbers in the ``Graph``. The arguments stay until the end, so that the request can begin again.
    var values: [Value?]
    /// The number of times that the request has begun again. After the first time, its workers keep no results.
    var restarts = 0
    /// The bytes of the results in ``values`` that are too large to be passed in a message.
    var largeResultBytes = 0
    /// The number of workers that have died with the request, by stage.
    var deaths: [Int: Int] = [:]
    /// A bit for each value that has been computed. The bit stays when the value is dropped.
    private var computed: UInt64

    init(
        from caller: Peer, _ demand: Demand, number: UInt64, arguments: [Value?], stages: Int, arrival: Int64,
        timeout: Int64
    ) {
        self.demand = demand
        self.caller = caller
        self.number = number
        self.arrival = arrival
        self.timeout = timeout
        deadline = arrival.deadline(after: timeout)
        values = arguments + repeatElement(nil, count: stages)
        computed = (1 << UInt64(arguments.count)) - 1
    }

    var hasEnded: Bool { phase == .ended }
    var hasUnconsumedPieces: Bool { !hasEnded && stream.map { $0.unconsumed > 0 } == true }

    /// Returns true if the value with a number in the ``Graph`` is an argument, or has been computed.
    func has(_ value: Int) -> Bool { computed & (1 << UInt64(value)) != 0 }

    /// Stores the result of a stage under its number in the ``Graph``.
    func store(_ result: Value, as number: Int) {
        values[number] = result
        computed |= 1 << UInt64(number)
    }
}
