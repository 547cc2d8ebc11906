import Lockstep

/// The state of a member's connection with its mirror, for the member's status.
struct MirrorContact {
    var isConnected = false
    /// The last lag that the mirror has reported.
    var lag = Lag()
    /// The bytes that the node had written to its log when the mirror last reported the age of its cut.
    private(set) var bytesWritten = 0
    /// The time of that report, by the monotonic clock.
    private var reportedAt = now()

    /// Returns the age of the mirror's cut, assuming that the cut has not moved since the last report.
    func lagNanoseconds(at time: Int64) -> Int64 { (lag.nanoseconds ?? 0) + time - reportedAt }

    mutating func note(_ reported: Lag, bytesWritten: Int, at time: Int64) {
        lag.bytes = reported.bytes
        lag.obstacle = reported.obstacle
        // While the mirror has no cut, the former age goes on growing.
        guard let nanoseconds = reported.nanoseconds else { return }
        lag.nanoseconds = nanoseconds
        self.bytesWritten = bytesWritten
        reportedAt = time
    }
}
