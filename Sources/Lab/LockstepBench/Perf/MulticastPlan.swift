/// The schedule of a measurement. The parts take turns, several times, so that a machine that becomes slower or faster
/// changes all of them alike.
struct MulticastPlan {
    /// Rounds that count; one before them, a fifth as long, warms up.
    static let rounds = 5
    /// The shortest length of a part that gives a meaningful result.
    private static let nanosecondsMin: Int64 = 5_000_000
    /// The limit on a part that occupies the poller; after longer, the poller could be considered stuck.
    private static let nanosecondsAtOnceMax: Int64 = 2_000_000_000

    /// The time for which messages are sent, over all rounds.
    let seconds: Double

    /// The parts of a round, in nanoseconds.
    struct Slices: Equatable {
        var bareRing: Int64
        var multicast: Int64
        var bareWake: Int64
        var latency: Int64

        var sum: Int64 { bareRing + multicast + bareWake + latency }
    }

    /// The parts of a round; round 0 warms up.
    func slices(round: Int) -> Slices {
        let multicast = seconds * 1e9 / Double(Self.rounds) / (round == 0 ? 5 : 1)
        return Slices(
            bareRing: min(Self.nanosecondsAtOnceMax, Self.nanoseconds(multicast / 2)),
            multicast: Self.nanoseconds(multicast),
            bareWake: min(Self.nanosecondsAtOnceMax, Self.nanoseconds(multicast / 5)),
            latency: Self.nanoseconds(multicast / 5)
        )
    }

    /// Returns the progress text to show during the measurement.
    func progress(roundsDone: Int) -> String {
        roundsDone == 0 ? "Warming up" : "Round \(min(roundsDone, Self.rounds)) of \(Self.rounds)"
    }

    private static func nanoseconds(_ value: Double) -> Int64 { max(nanosecondsMin, Int64(value)) }
}
