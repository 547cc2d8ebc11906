import LockstepCoreTesting
import LockstepFleet

/// The soak's record of one process of a member or a client.
final class HostProcess {
    let name: String
    let child: ChildProcess
    /// The time at which the process is killed if it has not left by then; nil unless it was told to end.
    var deadline: ContinuousClock.Instant?
    /// The footprint after each wave.
    var footprints: [Footprint] = []
    /// The last answered update.
    private(set) var lastUpdate: JournalAnswer?
    /// The updates of the member's replica, as far as the member has reported them.
    private(set) var replica: [UInt64] = []
    private(set) var hasReported = false
    /// The last lines of output that are not messages.
    private(set) var log: [String] = []

    private static let logMax = 10

    init(name: String, child: ChildProcess) {
        self.name = name
        self.child = child
    }

    /// Reads the process's new output, and returns the answers and the lines of its log.
    func read() -> (answers: [JournalAnswer], lines: [String]) {
        var answers: [JournalAnswer] = []
        var lines: [String] = []
        for line in child.newLines() {
            switch JournalMessage(line) {
            case .answer(let answer): answers.append(answer)
            case .entry(let update): replica.append(update)
            case .end: hasReported = true
            case nil: lines.append(line)
            }
        }
        lastUpdate = answers.last { $0.update != nil } ?? lastUpdate
        if !lines.isEmpty { log = (log + lines).suffix(Self.logMax) }
        return (answers, lines)
    }

    /// Returns true if an update was answered that began after `time`.
    func isServed(since time: UInt64) -> Bool { (lastUpdate?.began ?? 0) > time }
}
