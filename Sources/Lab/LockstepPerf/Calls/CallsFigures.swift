import LockstepConsole
import LockstepProcessCluster

/// The results of measuring calls: the figures of a multicast with calls in place of messages, and raw messages in place of the
/// bare ring.
struct CallsFigures {
    let setup: CallsSetup
    private let figures: MulticastFigures
    private let limits: LimitFigures

    /// Combines the members' results. Throws unless every member has executed every call.
    init(_ setup: CallsSetup, _ found: PerfFindings<RoundResults>) throws {
        self.setup = setup
        figures = try MulticastFigures(
            setup.raw, found,
            subjects: RoundCheck.Subjects(messages: "executed", ring: "Of raw messages", item: "calls")
        )
        limits = figures.limits
    }

    // MARK: - Figures

    /// Calls that every member executed.
    var calls: UInt64 { figures.messages }

    var callsPerSecond: Double { figures.messagesPerSecond }

    /// The CPU time per call, summed over all members.
    var cpuNanosecondsPerCall: Double { figures.cpuNanosecondsPerMessage }

    /// The latency of an awaited call, with no other caller.
    var latency: Percentiles { limits.latency }

    var rawMessagesPerSecond: Double { figures.rawMessagesPerSecond }

    /// The latency of an awaited raw message, with no other sender.
    var rawAwaited: Percentiles { limits.wake }

    /// The number of view changes during the measurement; 0 unless a member was suspected.
    var viewChanges: UInt64 { limits.viewChanges }

    var rawRatio: Double { callsPerSecond / max(1, rawMessagesPerSecond) }

    var rawAwaitedRatio: Double { Double(latency.p50) / Double(max(1, rawAwaited.p50)) }

    /// The median time of a plain request and answer, and an awaited call as a multiple of it; nil without TCP.
    var roundTrip: (nanoseconds: UInt64, ratio: Double)? {
        let median = limits.roundTrip.p50
        return median > 0 ? (median, Double(latency.p50) / Double(median)) : nil
    }
}

extension CallsFigures {
    var report: GoalReport { GoalReport(heading, rows: rows, fields: fields) }

    private var fields: [String: any Encodable] {
        [
            "members": setup.members,
            "callers": setup.callers,
            "mode": setup.mode.rawValue,
            "caller": setup.caller.rawValue,
            "pollers": setup.pollers,
            "fabric": setup.fabric.rawValue,
            "seconds": setup.seconds,
            "messages": calls,
            "messagesPerSecond": callsPerSecond,
            "cpuNanosecondsPerMessage": cpuNanosecondsPerCall,
            "latencyNanoseconds": latency.json,
            "latencyMessages": latency.count,
            "rawSize": setup.raw.size,
            "rawMessagesPerSecond": rawMessagesPerSecond,
            "rawRatio": rawRatio,
            "rawAwaitedNanoseconds": rawAwaited.p50,
            "rawAwaitedRatio": rawAwaitedRatio,
            "roundTripNanoseconds": roundTrip.map { $0.nanoseconds },
            "roundTripRatio": roundTrip.map { $0.ratio },
            "roundMessagesPerSecond": figures.roundRates,
            "roundRawMessagesPerSecond": figures.roundRingRates,
            "viewChanges": viewChanges,
            "rdma": figures.writeJSON,
        ]
    }

    private var rows: [GoalReport.Table.Row] {
        let rate = "\(callsPerSecond.withThreeDigits) calls/s"
        let processor = "\(cpuNanosecondsPerCall.withThreeDigits) ns of processor time each"
        let part = "of which the calls reach \((rawRatio * 100).withThreeDigits) %"
        var rows: [GoalReport.Table.Row] = [
            ("calls", "\(rate)   \(processor)"),
            ("raw messages", "\(rawMessagesPerSecond.withThreeDigits) messages/s   \(part)"),
            ("latency", latency.text),
            ("raw latency", rawAwaited.briefText),
        ]
        if let (median, ratio) = roundTrip {
            let comparison = "a call takes \(ratio.withThreeDigits) times as long"
            rows.append(("plain round trip", "p50 \(median.asNanoseconds)   \(comparison)"))
        }
        rows.append(("view changes", viewChanges.grouped))
        return rows + figures.writeRows
    }

    private var heading: String {
        let members = setup.members == 1 ? "One member" : "\(setup.members.spelled.capitalizedFirst) members"
        let callers =
            setup.callers == setup.members
            ? "all call" : "\(setup.callers.spelled) of them \(setup.callers == 1 ? "calls" : "call")"
        let who = setup.members == 1 ? members : "\(members), \(callers)"
        let way = setup.mode == .awaited ? "each awaited" : "\(setup.callsAtOnce) at once"
        return "\(who): calls of three integers \(setup.caller.note), \(way)\(setup.fabric.note)."
    }
}
