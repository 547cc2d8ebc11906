import LockstepFleet

/// One member's measurements of a coordination primitive.
struct CoordinationFigures: Equatable {
    var rank: UInt64 = 0
    /// The times to acquire a hold; for a barrier, the times until it released the member.
    var turn = Percentiles()
    /// The times to acquire a hold and release it.
    var wholeTurn = Percentiles()
    /// The times to acquire a hold while others hold many locks.
    var crowded = Percentiles()
    /// The number of consecutive turns, and their total time.
    var turns: UInt64 = 0
    var nanoseconds: UInt64 = 0
    /// The time at which the leader killed itself, or the next one was elected, by the monotonic clock of the host; 0
    /// if neither.
    var killed: UInt64 = 0
    var elected: UInt64 = 0
}

extension CoordinationFigures {
    init(_ fields: inout MessageFields) {
        rank = fields.take("rank")
        turn = Percentiles(&fields, "turn")
        wholeTurn = Percentiles(&fields, "whole")
        crowded = Percentiles(&fields, "crowded")
        turns = fields.take("turns")
        nanoseconds = fields.take("ns")
        killed = fields.take("killed")
        elected = fields.take("elected")
    }

    var fields: [(String, UInt64)] {
        [("rank", rank)] + turn.fields("turn") + wholeTurn.fields("whole") + crowded.fields("crowded") + [
            ("turns", turns), ("ns", nanoseconds), ("killed", killed), ("elected", elected),
        ]
    }
}
