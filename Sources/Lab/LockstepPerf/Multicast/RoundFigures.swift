/// One member's measurements of one round.
struct RoundFigures: Codable, Equatable {
    /// The number of the round; 0 for the warm-up.
    var round: UInt64 = 0
    /// Messages of the multicast.
    var sent = Tally()
    var received = Tally()
    var nanoseconds: UInt64 = 0
    var processorNanoseconds: UInt64 = 0
    /// The messages that this member wrote to the bare ring, or read from it.
    var ring = Tally()
    /// The writer's time until all readers had finished; 0 at other members.
    var ringNanoseconds: UInt64 = 0
    /// The hash of the replica's state after the round; 0 where there is none.
    var state: UInt64 = 0
    /// The RDMA operations for the multicast's messages.
    var writes = WriteFigures()
}

/// The bare wake and the latency, which only the first member measures, and each member's cost for them.
struct LimitFigures: Codable, Equatable {
    var rank: UInt64 = 0
    var wake = Percentiles()
    var latency = Percentiles()
    /// The times of a plain request and answer; empty unless calls are measured over TCP.
    var roundTrip = Percentiles()
    /// The number of view changes; 0 unless a member was suspected.
    var viewChanges: UInt64 = 0
    /// This member's RDMA operations for the awaited messages.
    var writes = WriteFigures()
}

/// One member's measurements of all rounds.
struct RoundResults: Codable, Equatable {
    /// The figures of each round, beginning with the warm-up.
    var rounds: [RoundFigures]
    var limits: LimitFigures
}
