import LockstepConsole
import LockstepProcessCluster

/// The events and the verdicts of all clusters of a soak.
final class SoakReport: PrintableReport {
    private let memberCount: Int
    /// The counts that this kind of soak reports. The progress line shows the first.
    private let reported: [SoakCount]
    /// The seed of the first cluster. Each further cluster has the next.
    private let seed: UInt64
    /// The options that repeat a cluster, except for `--seed`.
    private let options: [String]
    private let start = ContinuousClock.now
    private var clusters: UInt64 = 0
    private var counts: [SoakCount: UInt64] = [:]

    /// The promise that the last cluster broke; nil if all were kept.
    var violation: String?
    /// The last events of the current cluster.
    private(set) var story: [String] = []
    /// The folder with the files of the cluster that failed.
    var keptFolder: String?

    /// With `--rolling`, the longest time from a SIGTERM to the end of its process.
    var longestLeave: Duration?
    /// With `--durable`, the reason why no small file system could be mounted.
    var mountFailure: String?

    /// The most events that a report keeps: all those of a durable cluster, and the last waves of the others.
    private static let storyMax = 120

    init(members memberCount: Int, counting reported: [SoakCount], seed: UInt64, options: [String]) {
        self.memberCount = memberCount
        self.reported = reported
        self.seed = seed
        self.options = options
    }

    var seconds: Double { (.now - start) / .seconds(1) }

    subscript(count: SoakCount) -> UInt64 {
        get { counts[count, default: 0] }
        set { counts[count] = newValue }
    }

    /// Counts one more cluster, and returns its seed.
    func beginCluster() -> UInt64 {
        clusters += 1
        story = []
        return currentSeed
    }

    /// Records an event of the current cluster.
    func tell(_ event: String) { story = (story + [event]).suffix(Self.storyMax) }

    /// Appends the state in which a failed cluster was found. No event is dropped for it.
    func addEvidence(_ lines: [String]) { story += lines }

    /// Adds the verdict on a cluster that came to its end.
    func add(_ verdict: RunVerdict) {
        self[.acknowledged] += verdict.acknowledged
        self[.lost] += verdict.lost
        self[.duplicated] += verdict.duplicated
        self[.wrong] += verdict.wrong
        self[.checked] += verdict.checked
        if !verdict.isGood { violation = verdict.sentence }
    }

    private var currentSeed: UInt64 { seed &+ clusters &- 1 }

    // MARK: - Text

    var progress: String { "\(seconds.fixed(0)) s: \(self[reported[0]].grouped) \(reported[0].title)" }

    var text: String {
        let table = rows.map { "  " + $0.title.rightPadded(to: 34) + $0.value.leftPadded(to: 12) }
        return ([heading] + table + notes + conclusion).map { $0 + "\n" }.joined()
    }

    private var heading: String {
        let number = clusters == 1 ? "One cluster" : "\(clusters.spelled.capitalizedFirst) clusters"
        return "\(number) of \(memberCount) members, for \(seconds.fixed(0)) s from seed \(seed):"
    }

    private var rows: [(title: String, value: String)] {
        var rows = reported.map { (title: $0.title, value: self[$0].grouped) }
        if let longestLeave { rows.append(("longest leave", "\((longestLeave / .milliseconds(1)).fixed(0)) ms")) }
        return rows
    }

    private var notes: [String] {
        var notes: [String] = []
        if self[.falseSuspicions] > 0 {
            notes.append("This host is too busy for the time in which a member has to answer.")
        }
        if let mountFailure { notes.append("No disk was filled: this user cannot mount a tmpfs (\(mountFailure)).") }
        return notes
    }

    private var conclusion: [String] {
        guard let violation else { return ["Every answered update is on every replica exactly once."] }
        var lines = story + ["The cluster with the seed \(currentSeed) went wrong. \(violation)"]
        if let keptFolder { lines.append("Its files are in \(keptFolder).") }
        let command = ["lockstep-lab", "soak"] + options + ["--seed", "\(currentSeed)"]
        return lines + ["The same faults again: \(command.joined(separator: " "))"]
    }

    // MARK: - JSON

    var json: JSONObject {
        let hasFailed = violation != nil
        var members: [(String, any Encodable)] = [
            ("seconds", seconds), ("seed", seed), ("clusters", clusters), ("violation", violation),
            ("failedSeed", hasFailed ? currentSeed : nil), ("story", hasFailed ? story : []), ("folder", keptFolder),
            ("members", memberCount),
        ]
        for count in reported { members.append((count.rawValue, self[count])) }
        if reported.contains(.fullDisks) { members.append(("mountFailure", mountFailure)) }
        if let longestLeave { members.append(("longestLeaveSeconds", longestLeave / .seconds(1))) }
        return JSONObject(members: members)
    }
}
