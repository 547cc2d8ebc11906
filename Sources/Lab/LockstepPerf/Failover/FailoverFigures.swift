import LockstepConsole
import LockstepProcessCluster

/// The results of measuring failovers.
struct FailoverFigures {
    let kind: FailoverKind
    let members: Int
    let stateBytes: Int
    /// The longest pause of each trial, in nanoseconds.
    let pauses: [UInt64]
    /// The longest pause in the undisturbed tenth of a second before each trial, in nanoseconds.
    let quiet: [UInt64]
    let verdict: RunVerdict

    var report: GoalReport { GoalReport(heading, rows: rows, fields: fields) }

    private var fields: [String: any Encodable] {
        [
            "kind": kind.rawValue,
            "members": members,
            "stateBytes": stateBytes,
            "trials": pauses.count,
            "pauseMilliseconds": Self.milliseconds(pauses),
            "quietMilliseconds": Self.milliseconds(quiet),
            "acknowledged": verdict.acknowledged,
            "lost": verdict.lost,
            "duplicated": verdict.duplicated,
            "equal": verdict.isEqual,
            "trialMilliseconds": Self.list(pauses),
            "quietTrialMilliseconds": Self.list(quiet),
        ]
    }

    private var rows: [GoalReport.Table.Row] {
        [
            ("pause", Self.times(pauses)),
            ("without", "\(Self.times(quiet)), in a tenth of a second before each"),
            ("updates", verdict.sentence),
        ]
    }

    private var heading: String {
        let times = pauses.count == 1 ? "once" : "\(pauses.count.spelled) times"
        let state = stateBytes == 0 ? "" : ", with \(stateBytes.grouped) bytes of state"
        return "\(members.spelled.capitalizedFirst) members\(state): \(kind.sentence) \(times)."
    }

    private static func milliseconds(_ pauses: [UInt64]) -> JSONObject {
        func number(_ part: Int) -> Double { milliseconds(percentile(part, of: pauses)) }
        return ["p50": number(50), "p99": number(99), "max": number(100)]
    }

    private static func list(_ pauses: [UInt64]) -> [Double] { pauses.map { milliseconds($0) } }

    private static func milliseconds(_ pause: UInt64) -> Double { Double(pause) / 1e6 }

    private static func times(_ pauses: [UInt64]) -> String {
        func time(_ part: Int) -> String { percentile(part, of: pauses).asNanoseconds }
        return "p50 \(time(50))   p99 \(time(99))   max \(time(100))"
    }

    /// Returns the duration that `part` percent of the pauses did not exceed.
    private static func percentile(_ part: Int, of pauses: [UInt64]) -> UInt64 {
        pauses.sorted()[max(0, (pauses.count * part + 99) / 100 - 1)]
    }
}

extension FailoverKind {
    fileprivate var sentence: String {
        switch self {
        case .kill: "one was killed"
        case .leader: "the leader was killed"
        case .allButOne: "all but one were killed"
        case .stop: "one was stopped"
        case .leave: "one left"
        case .join: "one more joined"
        case .freeze: "all were stopped for a second"
        }
    }
}
