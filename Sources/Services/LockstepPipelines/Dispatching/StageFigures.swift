/// The measurements of a stage since the last report. Times are in nanoseconds.
struct StageFigures {
    /// The number of finished batches.
    private(set) var batches = 0
    /// The number of requests in the finished batches.
    private(set) var requests = 0
    /// The time of all finished batches together.
    private(set) var batchTime: Int64 = 0
    /// The number of requests that have left the queue.
    private(set) var waits = 0
    /// The time that those requests have spent in the queue together.
    private(set) var waitTime: Int64 = 0

    mutating func add(batchOf count: Int, nanoseconds: Int64) {
        batches += 1
        requests += count
        batchTime += nanoseconds
    }

    mutating func add(wait nanoseconds: Int64) {
        waits += 1
        waitTime &+= nanoseconds
    }
}
