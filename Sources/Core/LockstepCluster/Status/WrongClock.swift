/// A member whose wall clock disagrees with the time of its cluster, or has done so lately.
package struct WrongClock: Sendable {
    package let member: String
    /// The seconds by which the clock is ahead; negative if it is behind.
    package let seconds: Int
    /// The time at which the clock was last found wrong, on the monotonic clock.
    package let foundAt: Int64
    /// False if the clock has been corrected, or the member has gone.
    package var lasts = true

    package init(member: String, seconds: Int, foundAt: Int64) {
        self.member = member
        self.seconds = seconds
        self.foundAt = foundAt
    }

    /// The fault, as a sentence.
    package var text: String {
        let error = "\(abs(seconds)) s \(seconds > 0 ? "ahead of" : "behind")"
        return "The clock of the member \"\(member)\" \(lasts ? "is" : "was") \(error) the cluster's time."
    }

    package static let advice =
        "Check the time service (NTP) on that member's host. Updates and timers use the time of the other clocks meanwhile."
}
