import LockstepConsole
import LockstepProcessCluster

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

    /// Starts members on this host that follow the plan, shows their progress, and returns their results.
    ///
    /// - Parameter silentRoundsMax: The rounds for which a member may be silent, beyond ``PerfLimits/answer``.
    func run(
        _ command: String, _ arguments: [String], count: Int, over fabric: PerfFabric, silentRoundsMax: Int
    ) throws -> PerfFindings<RoundResults> {
        Interruption.watch()
        let timeout = Duration.nanoseconds(slices(round: 1).sum) * silentRoundsMax + PerfLimits.answer
        let members = try SteppedMembers(running: command, arguments, count: count, timeout: timeout, over: fabric)
        let progress = ProgressLine()
        defer { progress.clear() }
        for round in 0...Self.rounds {
            progress.show(round == 0 ? "Warming up" : "Round \(round) of \(Self.rounds)")
            _ = try members.answers(SteppedMembers.Figures.self)
        }
        return PerfFindings(try members.answers(RoundResults.self))
    }

    private static func nanoseconds(_ value: Double) -> Int64 { max(nanosecondsMin, Int64(value)) }
}
