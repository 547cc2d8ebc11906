import CLockstep
import DequeModule

/// An ordered stream of words to and from one peer, over one connection. One thread uses it.
///
/// The sender collects words in its outbox, and writes them as one ``VerbsFrame`` into the same place of the peer's inbox. The receiver takes
/// each frame when the frame's checksum is right, so the device may place writes in any order. Each frame also acknowledges the opposite stream,
/// which frees that part of the rings. Words for which the peer has no room wait in a backlog, and no thread waits for them.
final class VerbsStream {
    /// The size of an inbox and of an outbox: what 100 Gb/s carry in 40 µs.
    static let ringBytes = 1 << 19
    /// A receiver that sends nothing acknowledges after so many bytes, with an empty frame.
    private static let acknowledgementStep = UInt64(ringBytes / 4)
    /// The room that only empty frames may take. So two ends whose rings are full can still acknowledge, and wake each other.
    private static let reserve = 1024
    /// The time allowed for the last writes, in nanoseconds.
    private static let drainTime: Int64 = 5_000_000

    let queue: VerbsSendQueue
    private let backlogMax: Int
    private let inbox: PeerRegion
    private let outbox: Region
    private let outboxKey: UInt32
    /// The location of the peer's inbox.
    private let target: RemoteAddress
    private let secrets: (own: UInt64, peer: UInt64)

    /// The position of the frame that is being filled, and the bytes of its payload so far.
    private var sent: UInt64 = 0
    private var filled = 0
    /// The position up to which the peer has read.
    private var acknowledged: UInt64 = 0
    private var backlog: Deque<ArraySlice<UInt8>> = []
    private(set) var backlogBytes = 0
    /// True if the peer must be woken for all words up to the end of the backlog.
    private var owesWake = false
    private var hasLastFrameWoken = true

    /// The position of the next frame of the peer, and the last such position that this end has sent.
    private var received: UInt64 = 0
    private var reported: UInt64 = 0
    /// The number of completions of waking writes, less the number of waking frames that were read.
    private var unmatchedWakes = 0
    private var hasBeenWoken = false

    /// Begins the stream of a connection whose probes have arrived.
    init(_ number: Int, of memory: VerbsMemory) {
        let place = number * Self.ringBytes
        let peer = memory.peerEndpoint
        queue = VerbsSendQueue(memory.connections[number], of: memory)
        backlogMax = memory.port.settings.backlogBytesMax
        inbox = memory.inboxes.region.peerRegion.part(at: place, count: Self.ringBytes)
        outbox = Region(base: memory.outboxes.region.base + place, size: Self.ringBytes)
        outboxKey = memory.outboxes.keys.local
        target = peer.inboxes.advanced(by: place)
        secrets = (memory.endpoint.secret, peer.secret)
    }

    private static func place(of position: UInt64) -> Int { Int(position % UInt64(ringBytes)) }

    /// Returns the position after a frame. A frame never wraps, so a rest of the ring that holds no word of payload is skipped.
    private static func position(after frame: VerbsFrame, at position: UInt64) -> UInt64 {
        let end = position + UInt64(frame.size)
        let rest = ringBytes - place(of: end)
        return rest > VerbsFrame.overhead ? end : end + UInt64(rest)
    }

    // MARK: - Sending

    /// True if a later ``flush(waking:)`` has work although nothing more is written.
    var hasUnsent: Bool { !queue.isBroken && (filled > 0 || !backlog.isEmpty || owesEmptyFrame) }

    private var owesEmptyFrame: Bool { owesAcknowledgement || owesWake && !hasLastFrameWoken }

    private var owesAcknowledgement: Bool { received - reported >= Self.acknowledgementStep }

    /// The bytes of the peer's inbox from the open frame up to the first unread byte.
    private var room: Int { Self.ringBytes - Int(sent - acknowledged) }

    /// The bytes that the open frame can still take.
    private var capacity: Int {
        let size = min(room - Self.reserve, Self.ringBytes - Self.place(of: sent))
        return max(0, min(VerbsFrame.payloadMax, size - VerbsFrame.overhead) - filled)
    }

    func write(_ word: UInt64) { withUnsafeBytes(of: word) { write($0) } }

    /// Copies whole words into the stream. They leave with the next ``flush(waking:)`` at the latest.
    func write(_ bytes: UnsafeRawBufferPointer) {
        precondition(bytes.count % 8 == 0, "a stream carries whole words")
        guard !queue.isBroken else { return }
        let rest = bytes.dropFirst(backlog.isEmpty ? fill(with: bytes) : 0)
        guard !rest.isEmpty else { return }
        backlogBytes += rest.count
        backlog.append(ArraySlice(Array(UnsafeRawBufferPointer(rebasing: rest))))
        guard backlogBytes > backlogMax else { return }
        backlog = []
        backlogBytes = 0
        queue.giveUp(because: "The peer has not taken \(backlogMax) bytes.")
    }

    /// Copies as many bytes into frames as have room, and sends the frames that become full. Returns the number of those bytes.
    private func fill(with bytes: UnsafeRawBufferPointer) -> Int {
        var rest = bytes[...]
        while !rest.isEmpty {
            if capacity == 0, filled > 0 { _ = sendFrame() }
            guard capacity > 0 else { break }
            let piece = UnsafeRawBufferPointer(rebasing: rest.prefix(capacity))
            outbox.write(piece, at: Self.place(of: sent) + VerbsFrame.headBytes + filled)
            filled += piece.count
            rest = rest.dropFirst(piece.count)
        }
        return bytes.count - rest.count
    }

    /// Sends the words for which the peer has room, and the acknowledgement that is due.
    ///
    /// - Parameter isWaking: True if the peer must be woken for the words that were written so far, also if they leave later.
    func flush(waking isWaking: Bool = false) {
        if isWaking { owesWake = true }
        while let bytes = backlog.first, case let count = bytes.withUnsafeBytes(fill), count > 0 {
            backlogBytes -= count
            if count == bytes.count { backlog.removeFirst() } else { backlog[0] = bytes.dropFirst(count) }
        }
        if filled > 0 || owesEmptyFrame { _ = sendFrame() }
        if filled == 0, backlog.isEmpty, hasLastFrameWoken { owesWake = false }
    }

    /// Sends the open frame. Returns false if the device's queue or the peer's inbox has no room for it.
    private func sendFrame() -> Bool {
        // The frame may be followed by a rest that is skipped.
        guard room >= filled + 2 * VerbsFrame.overhead, queue.makeRoom() else { return false }
        // The peer may sleep until it gets the acknowledgement.
        let frame = VerbsFrame(payloadBytes: filled, isWaking: owesWake || owesAcknowledgement, acknowledged: received)
        let start = Self.place(of: sent)
        frame.seal(at: start, of: outbox, tag: sent ^ secrets.peer)
        queue.post(
            outbox.peerRegion.bytes(start..<start + frame.size), key: outboxKey, to: target.advanced(by: start),
            waking: frame.isWaking)
        sent = Self.position(after: frame, at: sent)
        filled = 0
        reported = received
        hasLastFrameWoken = frame.isWaking
        return true
    }

    /// Waits until all words have arrived, but not for long: a healthy network takes microseconds. It drops the words that
    /// it receives meanwhile.
    func drain() {
        let deadline = lockstep_monotonic_ns() + Self.drainTime
        repeat {
            // Only the acknowledgements matter, and a peer that sends wrong ones gets no more of the backlog.
            try? receive { _ in }
            flush(waking: true)
            queue.takeCompletions()
        } while (hasUnsent || !queue.isIdle) && lockstep_monotonic_ns() < deadline
    }

    // MARK: - Receiving

    /// Passes the payloads that have arrived to `body`, in order, but no more than one ring of them.
    ///
    /// - Throws: The error of `body`, or an error if the peer acknowledges what was never sent.
    func receive(_ body: (UnsafeRawBufferPointer) throws(FabricError) -> Void) throws(FabricError) {
        while case let start = Self.place(of: received),
            let frame = VerbsFrame(at: start, of: inbox, tag: received ^ secrets.own)
        {
            guard (acknowledged...sent).contains(frame.acknowledged) else {
                throw FabricError("A peer has acknowledged bytes that were not sent. Run one release on all nodes.")
            }
            acknowledged = frame.acknowledged
            received = Self.position(after: frame, at: received)
            if frame.isWaking { unmatchedWakes -= 1 }
            try body(inbox.bytes(start + VerbsFrame.headBytes..<start + VerbsFrame.headBytes + frame.payloadBytes))
        }
        // Each waking write has used up a receive request, also if this thread never sleeps.
        if unmatchedWakes < 0 { takeWakes() }
    }

    /// Lets the completion channel announce the next waking write. Returns false if the device refuses that.
    ///
    /// Earlier writes are not announced, so the caller must ``receive(_:)`` afterwards.
    func arm() -> Bool {
        defer { takeWakes() }
        return queue.connection.arm()
    }

    /// True if the peer has woken this end for a frame that an earlier write still holds up. That write will wake nobody.
    var awaitsLateWrite: Bool { unmatchedWakes > 0 }

    /// Returns true if a waking write has come since the last call.
    func takeWoken() -> Bool { exchange(&hasBeenWoken, with: false) }

    private func takeWakes() {
        let count = queue.connection.takeWakes()
        unmatchedWakes += count
        if count > 0 { hasBeenWoken = true }
    }
}
