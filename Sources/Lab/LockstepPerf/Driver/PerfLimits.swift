import ArgumentParser

/// The timeouts of a measurement.
enum PerfLimits {
    /// The time for all members to find each other.
    static let join = Duration.seconds(20)
    /// The time for members to find each other when they are started by hand, one host after another.
    static let joinByHand = Duration.seconds(300)
    /// The time for the next report of any member, beyond the time that it measures.
    static let answer = Duration.seconds(60)
    /// The time for a member to end, once it is told to.
    static let leave = Duration.seconds(5)
    /// The longest measurement: a day.
    static let secondsMax = 86_400.0
    /// The most groups that a member hosts.
    static let groupsMax = 10_000
    /// The ring of a group that stays idle.
    static let idleRingBytes = 4096
}

extension ValidationError {
    /// Throws if `seconds` is not a valid length for a measurement.
    static func check(seconds: Double) throws {
        guard seconds > 0, seconds <= PerfLimits.secondsMax else {
            throw ValidationError("--seconds must be more than 0 and at most 86400, not \(seconds).")
        }
    }
}
