/// Decides when a party gets a large repair. Its status does not show the bytes that are still on their way, and sending them again at
/// every tick would swamp a slow link.
struct RepairPace {
    /// The weight up to which a repair is sent at once.
    static let smallBytesMax = 16 << 10

    private let firstPause: Int64
    private var pause: Int64 = 0
    private var position: [UInt64] = []
    /// The last time at which the party was nearly up to date, or got a large repair.
    private var servedAt: Int64 = 0
    private var (dueAt, drainedAt) = (Int64(0), Int64(0))

    /// - Parameter turn: The number of parties that help before this party does.
    init(turn: Int) { firstPause = 200_000_000 + 500_000_000 * Int64(turn) }

    /// Returns true if the party has made no progress for so long that it may get a large repair.
    ///
    /// - Parameter executed: The last batch of the party that helps.
    mutating func allowsLarge(for status: Status, behind executed: UInt64, at now: Int64) -> Bool {
        if status.executed + 2 >= executed { servedAt = now }
        let present = [status.view, status.executed, status.hasProposal ? 1 : 0]
        if exchange(&position, with: present) != present {
            // Progress cannot put the repair off for ever, because a liar may be feeding the party one batch at a time.
            pause = firstPause
            dueAt = min(now, servedAt + 3_000_000_000) + firstPause
        }
        return now >= max(dueAt, drainedAt)
    }

    /// Doubles the pause after a large repair. No status, however false, draws more than 16 MB a second.
    mutating func noteSent(bytes: Int, at now: Int64) {
        guard bytes > Self.smallBytesMax else { return }
        pause = min(2 * pause + 1_000_000_000, 30_000_000_000)
        drainedAt = now + 60 * Int64(bytes)
        servedAt = drainedAt
        dueAt = drainedAt + pause
    }
}

extension [Message] {
    /// The weight of the messages that carry batches or states.
    var bulk: Int { filter(\.isBulky).map(\.weight).reduce(0, +) }
}

extension Message {
    var isBulky: Bool {
        switch self {
        case .proposal, .viewChange, .decision, .checkpoint: true
        default: false
        }
    }
}
