/// Chooses the updates whose duration is measured: none before the first reading, all while they are a millisecond apart, and
/// about one in 250 of faster ones. Any other update costs a subtraction.
package struct LatencySampler {
    package private(set) var histogram: DurationHistogram?
    private var skips = Int.max
    private var lastStart: Int64 = 0

    /// Measures the next update, so that the skips of a burst do not hide the rare updates after it.
    package mutating func resume(into histogram: DurationHistogram) {
        self.histogram = histogram
        skips = 0
    }

    @inline(__always)
    mutating func offer(_ reply: PendingReply) {
        skips &-= 1
        if skips < 0 { measure(reply) }
    }

    @inline(never)
    private mutating func measure(_ reply: PendingReply) {
        let start = now()
        // A prime, so that the samples do not follow the size of a caller's batches.
        skips = start - lastStart < 1_000_000 ? 251 - 1 : 0
        lastStart = start
        reply.timing = histogram.map { ($0, start) }
    }
}
