/// A member whose wall clock disagrees with the time of its cluster, or has done so lately.
struct WrongClock: Sendable {
    let member: String
    /// The seconds by which the clock is ahead; negative if it is behind.
    let seconds: Int
    /// The time at which the clock was last found wrong, on the monotonic clock.
    let foundAt: Int64
    /// False if the clock has been corrected, or the member has gone.
    var lasts = true

    /// The fault, as a sentence.
    var text: String {
        let error = "\(abs(seconds)) s \(seconds > 0 ? "ahead of" : "behind")"
        return "The clock of the member \"\(member)\" \(lasts ? "is" : "was") \(error) the cluster's time."
    }

    static let advice =
        "Check the time service (NTP) on that member's host. Updates and timers use the time of the other clocks meanwhile."
}
