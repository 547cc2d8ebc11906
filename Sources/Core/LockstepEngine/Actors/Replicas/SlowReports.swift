/// Chooses the slow runs that the log reports. On a busy host any method is slow now and then, so a report must say something new.
///
/// Times and durations are in nanoseconds.
struct SlowReports {
    /// The time after which a method is reported again although it has not become slower: an hour.
    static let silence: Int64 = 3_600_000_000_000

    private var lastReports: [UInt32: (time: Int64, duration: Int64)] = [:]

    /// Returns true for the first slow run of a method, and for a run that took twice as long as the last reported run.
    mutating func admit(_ method: UInt32, taking duration: Int64, at now: Int64) -> Bool {
        if let last = lastReports[method], duration < 2 * last.duration, now - last.time < Self.silence { return false }
        lastReports[method] = (now, duration)
        return true
    }
}
