import Synchronization

/// Decides how many messages a durable replica keeps while it catches up. It may drop messages, because a further round of its state
/// transfer fetches them from another member's log. `docs/internals/state-transfer.md` has the rules.
struct CatchUpRounds {
    /// The number of rounds with a snapshot after which no message is dropped. The sources have not kept enough of their logs then.
    private static let loadsMax = 3
    /// A round receives and runs each byte, so the senders get half a byte for it.
    private static let workPerPacedByte = 4

    private let keptBytesMax: Int
    private var loads = 0
    /// The size of the messages that have come during the present round, and during the round before.
    private var arrivedBytes = 0
    private var formerBytes = Int.max
    /// True once a round has not halved the replica's lag. The senders are then slowed down.
    private var isPaced = false
    /// The session whose loaded replica the present round brings up to date; nil between rounds, and during a load.
    private var continued: LogSession?

    init(keptBytesMax: Int) { self.keptBytesMax = keptBytesMax }

    func drops(keptBytes: Int) -> Bool { keptBytes >= keptBytesMax && loads < Self.loadsMax }

    /// False while the senders have to wait for the progress of the round.
    var takesMessage: Bool {
        guard isPaced, let continued else { return true }
        return arrivedBytes <= keptBytesMax / 8 + continued.roundWork.load(ordering: .relaxed) / Self.workPerPacedByte
    }

    mutating func noteMessage(bytes: Int) { arrivedBytes += bytes }

    mutating func begin(continuing session: LogSession?) {
        session?.roundWork.store(0, ordering: .relaxed)
        continued = session
        arrivedBytes = 0
    }

    /// Ends a round that another round must follow.
    mutating func end(wasInterrupted: Bool) {
        defer { continued = nil }
        guard !wasInterrupted else { return }
        if continued == nil { loads += 1 }
        if arrivedBytes > formerBytes / 2 { isPaced = true }
        formerBytes = arrivedBytes
    }
}
