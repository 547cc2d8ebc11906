/// The times at which a timer runs, and its name.
package struct TimerPlan: Sendable {
    /// The shortest period, so that a timer leaves its group time for other updates.
    private static let periodMin = Duration.milliseconds(1)

    package let due: Timestamp
    /// The nanoseconds between two runs; nil for a timer that runs once.
    package let period: Int64?
    /// The name of the timer among those of its actor; nil for a timer without a name.
    package let name: String?

    package init(due: Timestamp, name: String? = nil) {
        self.due = due
        period = nil
        self.name = name
    }

    package init(every interval: Duration, from start: Timestamp, name: String? = nil) {
        let interval = max(interval, Self.periodMin)
        due = start + interval
        period = interval.nanoseconds
        self.name = name
    }

    /// Returns the next due time of a repeating timer that runs at `now`. Missed runs are not made up for.
    package static func due(after due: Timestamp, period: Int64, at now: Timestamp) -> Timestamp {
        let next = due + .nanoseconds(period)
        return next > now ? next : now + .nanoseconds(period)
    }
}
