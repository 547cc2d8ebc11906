import LockstepFleet

/// The write measurements of one of the two members.
struct WritesFigures: Equatable {
    var rank: UInt64 = 0
    /// The one-way latencies, as half of a round trip; empty at the second member.
    var looking = Percentiles()
    var sleeping = Percentiles()
    /// The large writes that the first member has made, or the second has seen.
    var writes = Tally()
    /// The first member's time until the last write was seen.
    var nanoseconds: UInt64 = 0
    /// Bytes a second in the best round.
    var peak: UInt64 = 0
    /// This member's RDMA operations for the large writes.
    var device = WriteFigures()
}

extension WritesFigures {
    init(_ fields: inout MessageFields) {
        rank = fields.take("rank")
        looking = Percentiles(&fields, "looking")
        sleeping = Percentiles(&fields, "sleeping")
        writes = Tally(messages: fields.take("seen"), sum: fields.take("seen-sum"))
        nanoseconds = fields.take("ns")
        peak = fields.take("peak")
        device = WriteFigures(&fields)
    }

    var fields: [(String, UInt64)] {
        [("rank", rank)] + looking.fields("looking") + sleeping.fields("sleeping")
            + [("seen", writes.messages), ("seen-sum", writes.sum), ("ns", nanoseconds), ("peak", peak)]
            + device.fields
    }
}
