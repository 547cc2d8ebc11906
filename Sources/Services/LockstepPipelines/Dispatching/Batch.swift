/// Some requests that a worker runs together. Times are in nanoseconds.
struct Batch {
    var requests: [Request]
    /// True if a worker has died with the request. The next death counts only if the worker has confirmed its start, because
    /// the dispatcher may give the request to a worker that is already dying.
    var isSuspect = false
    /// True at the last attempt of a request. Its worker then runs nothing else, so that another request cannot get it set aside.
    var runsAlone = false
    /// The worker's numbers for the requests.
    var tickets: Range<UInt64> = 0..<0
    var start: Int64 = 0
    /// The time of the start, or of the last piece.
    var lastProgress: Int64 = 0
    /// The tickets of the requests whose end the worker knows.
    var knownEnds: Set<UInt64> = []

    var hasEnded: Bool { requests.allSatisfy(\.hasEnded) }

    subscript(ticket: UInt64) -> Request { requests[Int(ticket - tickets.lowerBound)] }
}
