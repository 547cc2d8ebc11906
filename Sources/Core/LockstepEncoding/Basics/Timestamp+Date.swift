import FoundationEssentials

extension Timestamp {
    /// The beginning of 2001, from which a `Date` counts.
    fileprivate static let referenceDate = Timestamp(nanoseconds: 978_307_200 * 1_000_000_000)
    /// More seconds than lie between any two timestamps.
    private static let secondsMax = 1e11

    /// Creates the point in time of a date, rounded up to a nanosecond.
    ///
    /// The result stops at the bounds of a timestamp, in the years 1677 and 2262. A date that is NaN becomes the latest timestamp.
    public init(_ date: Date) {
        let given = date.timeIntervalSinceReferenceDate
        let seconds = given.isNaN ? Self.secondsMax : min(max(given, -Self.secondsMax), Self.secondsMax)
        let whole = seconds.rounded(.down)
        let nanoseconds = ((seconds - whole) * 1e9).rounded(.up)
        self = Self.referenceDate + (Duration.seconds(Int64(whole)) + Duration.nanoseconds(Int64(nanoseconds)))
    }
}

extension Date {
    /// Creates the date that is nearest to a point in time. Present dates are about 0.1 microseconds apart.
    public init(_ time: Timestamp) {
        let (seconds, attoseconds) = (time - Timestamp.referenceDate).components
        self.init(timeIntervalSinceReferenceDate: Double(seconds) + Double(attoseconds) / 1e18)
    }
}
