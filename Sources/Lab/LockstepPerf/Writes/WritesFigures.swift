/// The write measurements of one of the two members.
struct WritesFigures: Codable, Equatable {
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
    /// The blocks that went from buffer to buffer, and the first member's time for them. Only RDMA has such blocks.
    var blocks: UInt64 = 0
    var blockNanoseconds: UInt64 = 0
    /// This member's RDMA operations for the large writes.
    var device = WriteFigures()
}
