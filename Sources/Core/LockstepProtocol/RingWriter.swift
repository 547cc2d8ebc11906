import DequeModule
import LockstepFabric

/// The owner's side of a ring: the headers, in the order of the rounds, and which bytes may be used again.
///
/// Space is claimed in one order and committed in another. Headers are written in the order of commits, each behind
/// the last: claims in between that are still open are **passed**, with a header that makes readers step over them.
/// A claim that commits after it was passed is **late**: a header of its own, behind everything claimed, points to
/// it. So readers never look back, an open claim delays no other, and its space is not used again before it ends.
struct RingWriter {
    private let region: Region
    private let ring: Range<Int>
    private let tag: ViewTag
    /// The counts of bytes that have headers, and of bytes published.
    private var written: UInt64 = 0
    private var published: UInt64 = 0
    /// Up to here there is no padding that a message behind it does not vouch for.
    private var vouchedBelow: UInt64 = 0
    /// False until the word that says that the ring is empty has been published, over whatever lay there before.
    private var isStartPublished = false
    /// Late payloads that have not been published.
    private var lateUnpublished: [Range<Int>] = []
    /// The marks of rounds in the ring. Once a round is released, everything below its mark is free, except for the
    /// gaps.
    private var marks: Deque<Mark> = []
    private var markedBelow: UInt64 = 0
    private var releasedBelow: UInt64 = 0
    /// Passed claims that have not ended, or are late and not released.
    private var gaps: Deque<Gap> = []
    private var settledMessages = 0
    /// Readers step over the last padding when this round is filled.
    private var lastPaddingRound: UInt64 = 0

    private struct Mark {
        let end: UInt64
        let round: UInt64
    }

    private struct Gap {
        let start: UInt64
        let end: UInt64
        /// The bytes of the gap whose claims are open.
        var openBytes: UInt64
        /// The last round in the gap.
        var round: UInt64?
    }

    init(region: Region, ring: Range<Int>, tag: ViewTag) {
        self.region = region
        self.ring = ring
        self.tag = tag
        if !ring.isEmpty { region.store(0, at: ring.lowerBound) }
    }

    // MARK: - Headers

    /// Gives the messages of a claim their rounds, with one header for all; false if the claim was passed, so that
    /// each needs a header at another place.
    @inline(__always)
    mutating func write(_ claim: Claim, round first: UInt64) -> Bool {
        guard claim.start >= written else { return false }
        pass(to: claim.start, round: first)
        // Readers count the padding before a record with its first message, and may say nothing more when they have the rest.
        vouchedBelow = claim.start
        markMuch(first)
        let description = Record.describe(.messages, claim.payloadSize, number: claim.count)
        writeHeader(description, first, at: ring.lowerBound + place(written))
        if claim.count > 1 { markParts(of: claim, round: first) }
        written = claim.end
        vouchedBelow = written
        markMuch(first + UInt64(claim.count - 1))
        settledMessages += claim.count
        return true
    }

    /// Calls ``mark(_:)``, unless less than 1/64 of the ring is unmarked. Those bytes are freed with the next mark, and
    /// the longest message fits while they are in use.
    @inline(__always)
    private mutating func markMuch(_ round: UInt64) {
        if vouchedBelow - markedBelow >= UInt64(ring.count / 64) { mark(round) }
    }

    /// A large record is freed part by part.
    private mutating func markParts(of claim: Claim, round first: UInt64) {
        let part = max(1, ring.count / 64 / max(1, claim.stride))
        for index in stride(from: part, to: claim.count, by: part) {
            vouchedBelow = claim.start + UInt64((Record.headerSize + index * claim.stride) & ~15)
            mark(first + UInt64(index - 1))
        }
    }

    /// Gives the messages of a late claim their rounds.
    mutating func writeLate(_ claim: Claim, round first: UInt64, claims: inout RingClaims) {
        for index in 0..<claim.count {
            let round = first + UInt64(index)
            pass(to: claims.claimLateHeader(), round: round)
            let payload = claim.payload(index, in: ring)
            let start = payload.lowerBound - Record.headerSize - ring.lowerBound
            writeHeader(
                Record.describe(.late, claim.payloadSize, number: start), round, at: ring.lowerBound + place(written))
            written += UInt64(Record.headerSize)
            vouchedBelow = written
            // Readers count all bytes before a late header with its message.
            mark(round)
            // The range is rounded up, because whole words are pushed.
            lateUnpublished.append(payload.lowerBound..<payload.lowerBound + claim.stride)
        }
        endInGap(claim, round: first + UInt64(claim.count) - 1)
    }

    /// Turns an abandoned claim into padding; `round` is the next one.
    mutating func abandon(_ claim: Claim, round: UInt64) {
        settledMessages += claim.count
        guard claim.start < claim.end else { return }
        if claim.start < written {
            endInGap(claim, round: nil)
        } else {
            pass(to: claim.start, round: round)
            pad(to: claim.end, round: round)
        }
    }

    /// Steps over claims that are open.
    private mutating func pass(to end: UInt64, round: UInt64) {
        guard written < end else { return }
        gaps.append(Gap(start: written, end: end, openBytes: end - written))
        pad(to: end, round: round)
    }

    private mutating func pad(to end: UInt64, round: UInt64) {
        lastPaddingRound = round
        while written < end {
            let size = min(Int(end - written), ring.count - place(written))
            let description = Record.describe(.padding, size - Record.headerSize)
            writeHeader(description, round, at: ring.lowerBound + place(written))
            written += UInt64(size)
        }
    }

    private mutating func endInGap(_ claim: Claim, round: UInt64?) {
        guard let index = gaps.firstIndex(where: { ($0.start..<$0.end).contains(claim.start) }) else {
            preconditionFailure("a late claim must lie in what was passed")
        }
        gaps[index].openBytes -= claim.end - claim.start
        gaps[index].round = round ?? gaps[index].round
    }

    @inline(__always)
    private func writeHeader(_ description: UInt64, _ round: UInt64, at offset: Int) {
        region.store(description, at: offset + 8)
        region.storeReleasing(Counter.pack(round, tag), at: offset)
    }

    // MARK: - Publishing

    /// The bytes of padding behind the last message. They are not released before a message or a null follows.
    var trailingPadding: Int { Int(written - vouchedBelow) }

    /// True if the ring cannot spare its trailing padding until the next message.
    var hasMuchPadding: Bool { trailingPadding >= ring.count / 16 }

    /// The ring is free up to the last message once this round, the message's own or a later one, is released.
    private mutating func mark(_ round: UInt64) {
        guard vouchedBelow > markedBelow else { return }
        marks.append(Mark(end: vouchedBelow, round: round))
        markedBelow = vouchedBelow
    }

    /// The padding behind the last message gets a round of its own, filled with nothing. Returns the round after it.
    mutating func vouchForPadding() -> UInt64 {
        vouchedBelow = written
        mark(lastPaddingRound)
        return lastPaddingRound + 1
    }

    /// Marks the end of the records. Without the marker, a reader goes on into the records of the ring's previous lap.
    @inline(__always)
    func writeEndMarker() { region.store(0, at: ring.lowerBound + place(written)) }

    /// Pushes the bytes written since the last call, including the end marker: late payloads one by one, and at most
    /// two pieces.
    @inline(__always)
    mutating func publish(_ push: (Range<Int>) -> Void) {
        if !lateUnpublished.isEmpty {
            lateUnpublished.forEach(push)
            lateUnpublished.removeAll()
        }
        guard published < written || !isStartPublished else { return }
        writeEndMarker()
        let start = place(published)
        let end = start + Int(written - published) + Record.headerSize
        published = written
        isStartPublished = true
        push(ring.lowerBound + start..<ring.lowerBound + min(end, ring.count))
        if end > ring.count { push(ring.lowerBound..<ring.lowerBound + end - ring.count) }
    }

    /// Prefetches the cache lines of the next short message, so that its sender does not wait for them.
    func prepare() {
        let start = ring.lowerBound + place(written)
        region.fetchToWrite(start..<min(start + Self.preparedSize, ring.upperBound))
    }

    /// The size of a short message with two headers.
    private static let preparedSize = 192

    // MARK: - Using space again

    /// True if ``free(released:of:among:)`` may free any space.
    var awaitsRelease: Bool { !marks.isEmpty || !gaps.isEmpty }

    /// Frees the ring space below `released`, the position up to which all members have released messages.
    mutating func free(released: UInt64, of sender: Int, among senders: Int) {
        func isReleased(_ round: UInt64) -> Bool { round * UInt64(senders) + UInt64(sender) < released }
        while let mark = marks.first, isReleased(mark.round) {
            releasedBelow = mark.end
            marks.removeFirst()
        }
        while let gap = gaps.first, gap.openBytes == 0, gap.round.map(isReleased) ?? true, gap.end <= releasedBelow {
            gaps.removeFirst()
        }
    }

    /// Returns the progress to report to ``RingClaims``. Each settled message is reported once.
    mutating func takeProgress() -> RingProgress {
        defer { settledMessages = 0 }
        let freed = gaps.first.map { min($0.start, releasedBelow) } ?? releasedBelow
        return RingProgress(settledMessages: settledMessages, freedBelow: freed)
    }

    private func place(_ absolute: UInt64) -> Int { Int(absolute & UInt64(ring.count - 1)) }
}
