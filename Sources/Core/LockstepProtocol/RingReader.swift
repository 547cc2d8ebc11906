import LockstepFabric

/// A reader's place in a sender's ring.
struct RingReader {
    private let peerRegion: PeerRegion
    private let ring: Range<Int>
    private let tag: ViewTag
    /// The place of the next header.
    private var head = 0
    /// The bytes of the ring that may have become free since the view began.
    private(set) var passedBytes = 0
    /// The number of messages not yet taken from the current record. A counter has vouched for all of them.
    private(set) var left = 0
    /// The round of the next message of the current record; between two records, a lower bound of the next one's round.
    private var round: UInt64 = 0
    private var payload = 0
    private var length = 0
    private var stride = 0
    /// The bytes that the record takes besides its payloads. They are passed with the first payload.
    private var overhead = 0
    /// The rounds below this one vouch for all padding that was stepped over.
    private(set) var paddedBelow: UInt64 = 0

    init(peerRegion: PeerRegion, ring: Range<Int>, tag: ViewTag) {
        self.peerRegion = peerRegion
        self.ring = ring
        self.tag = tag
    }

    /// The round of the next message among the rounds below `sent`, or nil if all that is left of them is nulls.
    @inline(__always)
    mutating func nextRound(below sent: UInt64) throws(ProtocolError) -> UInt64? {
        if left > 0 { return round }
        // The sender may be about to write the next header, so avoid a needless read.
        return round < sent ? try readHeader(below: sent) : nil
    }

    private mutating func readHeader(below sent: UInt64) throws(ProtocolError) -> UInt64? {
        var paddings = 0
        while let header = try RecordHeader(at: head, ring: ring, of: peerRegion, tag: tag, below: sent) {
            guard header.kind == .padding else {
                // A reader that took a record of an earlier lap could circle the ring for ever.
                guard header.round >= round else {
                    throw .corruptRecord(offset: ring.lowerBound + head, word: Counter.pack(header.round, tag))
                }
                left = header.count
                round = header.round
                payload = ring.lowerBound &+ header.payload
                length = header.length
                stride = Record.stride(payload: length)
                // A late payload may have kept everything behind it from being used again.
                overhead = header.kind == .late ? ring.count : header.step &- left &* stride
                step(header.step)
                return round
            }
            // No sender writes a ring of nothing but padding.
            paddings &+= header.step
            guard paddings <= ring.count else { throw .corruptRecord(offset: ring.lowerBound + head, word: 0) }
            step(header.step)
            passedBytes &+= header.step
            paddedBelow = header.round + 1
        }
        // The remaining rounds below `sent` are nulls: a counter arrives after the headers that it vouches for.
        round = sent
        return nil
    }

    /// Passes up to `count` messages of the current record to `body`, and returns how many.
    @inline(__always)
    mutating func take(upTo count: Int, _ body: (UnsafeRawBufferPointer) -> Void) -> Int {
        let taken = min(count, left)
        peerRegion.forEachPiece(from: payload, count: taken, length: length, stride: stride, body)
        payload &+= taken &* stride
        round &+= UInt64(taken)
        left &-= taken
        passedBytes &+= taken &* stride &+ overhead
        overhead = 0
        return taken
    }

    /// The next message of the current record, without taking it; nil if none is left.
    var next: UnsafeRawBufferPointer? {
        left > 0 ? peerRegion.bytes(Range(uncheckedBounds: (payload, payload &+ length))) : nil
    }

    private mutating func step(_ count: Int) {
        head = (head &+ count) & (ring.upperBound &- ring.lowerBound &- 1)
    }
}
