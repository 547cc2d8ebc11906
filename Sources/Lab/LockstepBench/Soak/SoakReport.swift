import LockstepConsole
import LockstepFleet

/// The results of a soak.
struct SoakReport {
    let members: Int
    /// The seed of the first cluster.
    let seed: UInt64
    /// Other options of the soak, as they are written.
    let options: String
    var seconds = 0.0
    private(set) var clusters: UInt64 = 0
    private(set) var counts = SoakCounts()
    private(set) var acknowledged: UInt64 = 0
    private(set) var lost: UInt64 = 0
    private(set) var duplicated: UInt64 = 0
    /// The number of results and answers given to callers that differ from the replicas'.
    private(set) var wrong: UInt64 = 0
    /// The number of coordination calls checked.
    private(set) var checked: UInt64 = 0
    /// The violation found in the last cluster, if any.
    private(set) var violation: String?
    private var story: [String] = []

    init(members: Int, seed: UInt64, options: String = "") {
        self.members = members
        self.seed = seed
        self.options = options
    }

    /// Adds a cluster that came to its end.
    mutating func add(_ counts: SoakCounts, story: [String], _ verdict: FleetVerdict) {
        add(counts, story: story, violation: verdict.isGood ? nil : verdict.sentence)
        acknowledged += verdict.acknowledged
        lost += verdict.lost
        duplicated += verdict.duplicated
        wrong += verdict.wrong
        checked += verdict.checked
    }

    /// Adds a cluster, with its violation if it had one.
    mutating func add(_ counts: SoakCounts, story: [String], violation: String?) {
        clusters += 1
        self.counts = self.counts + counts
        self.violation = violation
        self.story = story
    }

    // MARK: - Output

    var json: JSONObject {
        [
            "seconds": seconds,
            "members": members,
            "seed": seed,
            "clusters": clusters,
            "kills": counts.kills,
            "stops": counts.stops,
            "leaves": counts.leaves,
            "joins": counts.joins,
            "cuts": counts.cuts,
            "falseSuspicions": counts.falseSuspicions,
            "acknowledged": acknowledged,
            "lost": lost,
            "duplicated": duplicated,
            "wrong": wrong,
            "checked": checked,
            "violation": violation,
            "failedSeed": violation.map { _ in failedSeed },
        ]
    }

    var text: String {
        let clusters = clusters == 1 ? "one cluster" : "\(clusters.spelled) clusters"
        let summary = "\(clusters.capitalizedFirst) in \(seconds.fixed(0)) s, with \(counts.text).\n" + suspicions
        guard let violation else {
            return """
                \(summary)\
                \(acknowledged.grouped) updates were acknowledged, and each was on every replica of its cluster exactly once.
                \(histories)
                """
        }
        return """
            \(summary)\
            The cluster with the seed \(failedSeed) went wrong. \(violation)
            What happened last in it:
            \(story.joined(separator: "\n"))
            To see it again, perhaps: lockstep-lab soak --members \(members) --seed \(failedSeed)\(options)

            """
    }

    private var histories: String {
        guard checked > 0 else { return "" }
        return "\(checked.grouped) calls of locks, barriers, queues and the like saw what those promise.\n"
    }

    private var suspicions: String {
        guard counts.falseSuspicions > 0 else { return "" }
        let times = counts.falseSuspicions == 1 ? "Once" : "\(counts.falseSuspicions.spelled.capitalizedFirst) times"
        return """
            \(times) a member was left out to which nothing was done: \
            this host is too busy for the time in which a member has to answer.

            """
    }

    private var failedSeed: UInt64 { seed &+ clusters &- 1 }
}
