import DequeModule

/// The polls that a follower has sent lately. A report names its poll by the poll's round.
struct PollHistory {
    struct Poll {
        /// The number of the poll, counted from 1.
        let round: UInt64
        let sentAt: Int64
        /// The index of the last entry that the mirror had of each group when the poll was sent.
        let base: [String: UInt64]
    }

    /// The most polls that are kept: those of five seconds, at the highest rate. A report that answers an
    /// older poll does not move the cut.
    private static let countMax = 512

    /// The number of the latest poll; 0 before the first poll.
    private(set) var lastRound: UInt64 = 0
    /// The polls with consecutive numbers up to ``lastRound``.
    private var polls: Deque<Poll> = []

    /// The poll with a number; nil if that poll is forgotten, or has not been sent.
    subscript(round: UInt64) -> Poll? {
        guard let oldest = polls.first, round >= oldest.round, round <= lastRound else { return nil }
        return polls[Int(round - oldest.round)]
    }

    /// Records a new poll, and returns its number.
    mutating func add(base: [String: UInt64], at time: Int64) -> UInt64 {
        lastRound += 1
        polls.append(Poll(round: lastRound, sentAt: time, base: base))
        if polls.count > Self.countMax { polls.removeFirst() }
        return lastRound
    }

    /// Forgets all polls so far. The numbers go on.
    mutating func forgetAll() { polls = [] }
}
