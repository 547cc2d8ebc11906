import LockstepConsole
import LockstepFleet

/// The events and the verdicts of all clusters of a durable soak.
final class DurableSoakReport {
    /// The restarts of all members after which all were at work again.
    var restarts: UInt64 = 0
    /// The kills of one or two members, while the others went on.
    var partialKills: UInt64 = 0
    var recoveryKills: UInt64 = 0
    var damages: UInt64 = 0
    var fullDisks: UInt64 = 0
    /// The members that ended by themselves with the exit code that asks for a restart.
    var exclusions: UInt64 = 0
    /// The reason why no small file system could be mounted.
    var mountFailure: String?
    var violation: String?
    /// The events of the last cluster.
    var story: [String] = []
    private var (answered, lost, duplicated, wrong): (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)
    private let seed: UInt64
    private let start = ContinuousClock.now

    init(seed: UInt64) { self.seed = seed }

    var seconds: Double { (.now - start) / .seconds(1) }

    func add(_ verdict: FleetVerdict) {
        answered += verdict.acknowledged
        lost += verdict.lost
        duplicated += verdict.duplicated
        wrong += verdict.wrong
        if !verdict.isGood { violation = verdict.sentence }
    }

    var text: String {
        let counts: KeyValuePairs = [
            "restarts of all": restarts, "kills of one or two": partialKills, "kills during recovery": recoveryKills,
            "damaged directories": damages, "full disks": fullDisks, "members left out": exclusions,
            "updates answered": answered, "lost": lost, "run twice": duplicated, "wrong results": wrong,
        ]
        var lines = ["A durable group, for \(seconds.fixed(0)) s from seed \(seed):"]
        lines += counts.map { "  \($0.rightPadded(to: 22))\($1.grouped.leftPadded(to: 12))" }
        if let mountFailure { lines.append("No disk was filled: this user cannot mount a tmpfs (\(mountFailure)).") }
        lines += violation.map { story + [$0] } ?? ["Every answered update is on every replica exactly once."]
        return lines.map { $0 + "\n" }.joined()
    }

    var json: JSONObject {
        [
            "seed": seed, "seconds": seconds, "restarts": restarts,
            "partialKills": partialKills, "recoveryKills": recoveryKills,
            "damages": damages, "fullDisks": fullDisks,
            "mountFailure": mountFailure, "exclusions": exclusions,
            "acknowledged": answered, "lost": lost, "duplicated": duplicated,
            "wrong": wrong, "violation": violation,
            "story": violation == nil ? [] : story,
        ]
    }
}
