/// Something that a soak counts. The raw value is its key in the JSON of the report.
enum SoakCount: String {
    // The faults that the soak gives to single members.
    case kills, stops, cuts, leaves, joins
    /// Members that were removed from the view although nothing was done to them.
    case falseSuspicions

    /// Restarts of all members, together or in turn, after which all were at work again.
    case restarts
    /// Kills of one or two members, while the others went on.
    case partialKills
    case recoveryKills, damages, fullDisks
    /// Members that ended by themselves with the exit code that asks for a restart.
    case exclusions

    // The results of the checks.
    case acknowledged, lost, duplicated
    /// Results and answers given to callers that differ from the replicas'.
    case wrong
    /// Calls of locks, barriers, queues and the like that were checked.
    case checked

    /// The name of the count's row in the report.
    var title: String {
        switch self {
        case .kills, .stops, .cuts, .leaves, .joins, .lost: rawValue
        case .falseSuspicions: "members left out without a fault"
        case .restarts: "restarts of all"
        case .partialKills: "kills of one or two"
        case .recoveryKills: "kills during recovery"
        case .damages: "damaged directories"
        case .fullDisks: "full disks"
        case .exclusions: "members left out"
        case .acknowledged: "updates answered"
        case .duplicated: "run twice"
        case .wrong: "wrong results"
        case .checked: "coordination calls checked"
        }
    }
}
