/// Decides when another party gets a large retransmission. The party's status does not show the bytes that are still on
/// their way, and sending them again at every tick would swamp a slow link. All times are in nanoseconds.
struct RetransmissionPacer {
    /// The parts of a status that change when its party makes progress.
    private struct Progress: Equatable {
        let view: UInt64
        let executed: UInt64
        let hasProposal: Bool
    }

    /// The size up to which a retransmission costs so little that it is sent at once.
    static let smallBytesMax = 16 << 10
    /// The time without progress after which the first party helps: two statuses.
    private static let firstHelperDelay: Int64 = 200_000_000
    /// The further wait of each later helper, so that the parties do not all send the same bytes.
    private static let delayPerTurn: Int64 = 500_000_000
    /// The longest time for which progress puts help off. A faulty party may be feeding the party one batch at a time.
    private static let postponementMax: Int64 = 3_000_000_000
    /// The time that is added to the doubled pause, so that even the first repeat leaves a slow link some time.
    private static let pauseIncrement: Int64 = 1_000_000_000
    /// The longest pause, which bounds the wait of a party whose link has recovered.
    private static let pauseMax: Int64 = 30_000_000_000
    /// The time that is charged for each byte, so that no status, however false, draws more than 16 MB a second.
    private static let nanosecondsPerByte: Int64 = 60

    private let firstPause: Int64
    private var pause: Int64 = 0
    private var lastProgress: Progress?
    /// The last time at which the party was nearly up to date, or got a large retransmission.
    private var servedAt: Int64 = 0
    /// The time at which the current pause ends.
    private var dueAt: Int64 = 0
    /// The time up to which the bytes that were sent are charged.
    private var drainedAt: Int64 = 0

    /// - Parameter turn: The number of parties that help before this party does.
    init(turn: Int) { firstPause = Self.firstHelperDelay + Self.delayPerTurn * Int64(turn) }

    /// Returns true if the party has made no progress for so long that it may get a large retransmission.
    ///
    /// - Parameter executed: The last batch of the party that helps.
    mutating func allowsLarge(for status: Status, behind executed: UInt64, at now: Int64) -> Bool {
        if status.isNearlyUpToDate(with: executed) { servedAt = now }
        let progress = Progress(view: status.view, executed: status.executed, hasProposal: status.hasProposal)
        if progress != lastProgress {
            lastProgress = progress
            pause = firstPause
            dueAt = min(now, servedAt + Self.postponementMax) + firstPause
        }
        return now >= max(dueAt, drainedAt)
    }

    /// Doubles the pause after a large retransmission.
    mutating func noteSent(bytes: Int, at now: Int64) {
        guard bytes > Self.smallBytesMax else { return }
        pause = min(2 * pause + Self.pauseIncrement, Self.pauseMax)
        drainedAt = now + Self.nanosecondsPerByte * Int64(bytes)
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
