/// The size of a stage's batches, and the bounds of its pool of workers.
public struct StageOptions: Sendable, Hashable, Codable {
    /// The most requests of one batch, from 1 to 1024. A worker takes the requests that wait, and never waits for more.
    public var batch: Int
    /// The bounds of the pool's size, which is the number of workers that may run at a time. Further workers are on standby.
    public var workers: ClosedRange<Int>
    /// The most batches that one worker runs at a time, from 1 to 1024. Raise it for a stage that mostly awaits other services.
    public var concurrency = 1
    /// The number of standby workers that `lockstep serve` keeps ready, within the upper bound of ``workers``.
    public var standby = 1
    /// The pool grows by one worker when a request has waited for this time, and at most once in this time.
    public var targetWait = Duration.milliseconds(20)
    /// The time over which the pool measures its load. The pool shrinks if fewer workers would have been busy for at most 70 % of it.
    public var shrinkAfter = Duration.seconds(10)
    /// The time limit of one batch. A worker that exceeds it counts as dead.
    public var timeout = Duration.seconds(300)
    /// The number of workers that may die with one request before the request is set aside: at least 2.
    public var attempts = 3

    /// Creates options with the defaults for everything else.
    public init(batch: Int = 1, workers: ClosedRange<Int> = 1...8) {
        self.batch = batch
        self.workers = workers
    }

    /// The most workers of a stage. Each worker is a connection of the dispatcher, and takes one of its descriptors.
    static let workersMax = 1024
    /// The most requests of a batch. When a worker dies, each request of its batch runs again alone.
    private static let batchMax = 1024
    /// The valid times. The dispatcher adds them to its clock in nanoseconds, which a day cannot overflow.
    private static let times = Duration.milliseconds(1) ... .seconds(86_400)

    /// A sentence about the first option that is out of bounds; nil if all options are valid.
    var problem: String? {
        if !(1...Self.batchMax).contains(batch) { return "`batch` is \(batch); it must be from 1 to 1024." }
        if workers.lowerBound < 0 || !(1...Self.workersMax).contains(workers.upperBound) {
            return "`workers` is \(workers); the lower bound must be at least 0, and the upper bound from 1 to 1024."
        }
        if !(0...Self.workersMax).contains(standby) { return "`standby` is \(standby); it must be from 0 to 1024." }
        if !(1...Self.batchMax).contains(concurrency) {
            return "`concurrency` is \(concurrency); it must be from 1 to 1024."
        }
        if attempts < 2 { return "`attempts` is \(attempts); it must be at least 2." }
        let times = [("target wait", targetWait), ("time before shrinking", shrinkAfter), ("timeout", timeout)]
        return times.first { !Self.times.contains($1) }
            .map { "The \($0) is \($1); it must be from a millisecond to a day." }
    }
}
