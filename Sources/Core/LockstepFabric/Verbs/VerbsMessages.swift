import CLockstep

/// The messages between two nodes that belong to no group's order, such as forwarded calls and states. One thread sends and receives them.
///
/// Each node writes its messages into a ring at the other node, each after a word with its length. It then writes the number of bytes
/// that it has written, which wakes the receiver. The receiver reports the bytes that it has taken, a quarter of the ring at a time.
package final class VerbsMessages {
    static let ringSize = 1 << 19
    /// A ring that the receiver has emptied has room for such a message, although a quarter of the ring is not reported yet.
    private static let messageBytesMax = ringSize / 2
    /// Each flush is a waking write, so a burst needs many more receive requests than a poller's link.
    static let receives = 256
    /// The nanoseconds between two looks at writes that wait for room in the device's queue, and at writes that may yet fail.
    private static let backlogPause: Int64 = 200_000
    private static let completionPause: Int64 = 50_000_000

    private let memory: VerbsMemory
    private let connection: VerbsConnection
    private let sender: VerbsSender
    private let words: VerbsWords
    /// The messages that the peer's ring has no room for, oldest first.
    private var waiting: ArraySlice<[UInt8]> = []
    package private(set) var waitingBytes = 0
    /// The bytes that this node has written into the peer's ring, and the last such number that it has sent.
    private var written: UInt64 = 0
    private var writtenSent: UInt64 = 0
    /// The bytes that this node has taken from its own ring, and the last such number that it has sent.
    private var taken: UInt64 = 0
    private var takenSent: UInt64 = 0

    /// Begins to use a memory whose probes have arrived.
    package init(_ memory: VerbsMemory) {
        self.memory = memory
        connection = memory.messageConnection
        words = VerbsWords(ofMessagesBehind: memory.peerRegion.size)
        sender = VerbsSender(connection, to: memory.target, words, of: memory)
    }

    /// A descriptor that is readable when ``receive()`` may have messages, or ``flush()`` room.
    package var descriptor: Int32 { memory.messageChannel.descriptor }

    /// True once the device has given the peer up, so that no message arrives any more.
    package var isBroken: Bool { !connection.isUp }

    /// The time at which ``flush()`` has work although nothing arrives.
    package var deadline: Int64? {
        guard !sender.isIdle else { return nil }
        return lockstep_monotonic_ns() + (sender.hasBacklog ? Self.backlogPause : Self.completionPause)
    }

    // MARK: - Sending

    /// Queues a message for the next ``flush()``.
    package func send(_ bytes: [UInt8]) {
        precondition(bytes.count <= Self.messageBytesMax, "a message must fit into half of the ring")
        waiting.append(bytes)
        waitingBytes += bytes.count
    }

    /// Writes the messages for which the peer has room, and reports what this node has taken.
    package func flush() {
        guard !waiting.isEmpty || !sender.isIdle || isReportDue else { return }
        sender.look()
        let end = memory.memory.peerRegion.loadAcquiring(words.taken) &+ UInt64(Self.ringSize)
        while let bytes = waiting.first, written + Self.frameSize(bytes.count) <= end {
            waiting.removeFirst()
            waitingBytes -= bytes.count
            memory.outbox.region.store(UInt64(bytes.count), at: Self.place(of: written))
            bytes.withUnsafeBytes { bytes in
                var rest = bytes[...]
                for piece in Self.pieces(from: written + 8, count: bytes.count) {
                    memory.outbox.region.bytes(piece).copyMemory(from: .init(rebasing: rest.prefix(piece.count)))
                    rest = rest.dropFirst(piece.count)
                }
            }
            written += Self.frameSize(bytes.count)
        }
        // A slice keeps the storage of the messages that were removed from it.
        if waiting.startIndex > waiting.count { waiting = ArraySlice(Array(waiting)) }
        // The bytes of the outbox do not change before the peer has taken them.
        for piece in Self.pieces(from: writtenSent, count: Int(written - writtenSent)) {
            sender.add(
                memory.outbox.region.bytes(piece), key: memory.outboxKey, to: memory.inboxOffset + piece.lowerBound)
        }
        let hasNews = written != writtenSent || isReportDue
        if written != writtenSent { add(written, to: words.written) }
        if isReportDue { add(taken, to: words.taken) }
        writtenSent = written
        if isReportDue { takenSent = taken }
        sender.post(waking: hasNews)
    }

    /// Flushes, and waits a moment until all messages have arrived.
    package func drain() {
        let deadline = lockstep_monotonic_ns() + VerbsSender.lastWordsMax
        repeat { flush() } while (!waiting.isEmpty || !sender.isIdle) && !isBroken && lockstep_monotonic_ns() < deadline
    }

    private var isReportDue: Bool { taken - takenSent >= Self.ringSize / 4 }

    private func add(_ word: UInt64, to offset: Int) {
        withUnsafeBytes(of: word) { sender.add(copyOf: $0, to: offset, isLast: true) }
    }

    // MARK: - Receiving

    /// Returns the messages that have arrived, and lets ``descriptor`` announce the next message.
    ///
    /// - Throws: An error if the ring does not hold messages, or if the device has failed.
    package func receive() throws(FabricError) -> [[UInt8]] {
        guard memory.messageChannel.handle.takeAnnouncements(), connection.arm() else {
            throw FabricError("The RDMA device announces no messages any more. Load the device's driver again.")
        }
        _ = connection.takeWakes()
        let inbox = memory.memory.peerRegion
        let end = inbox.loadAcquiring(words.written)
        var messages: [[UInt8]] = []
        while taken != end {
            let count = inbox.loadAcquiring(memory.inboxOffset + Self.place(of: taken))
            guard count <= Self.messageBytesMax,
                (Self.frameSize(Int(count))...UInt64(Self.ringSize)).contains(end &- taken)
            else { throw FabricError("A peer has written no message into its ring. Run one release on all nodes.") }
            var bytes: [UInt8] = []
            for piece in Self.pieces(from: taken + 8, count: Int(count)) {
                bytes += inbox.bytes(memory.inboxOffset + piece.lowerBound..<memory.inboxOffset + piece.upperBound)
            }
            messages.append(bytes)
            taken += Self.frameSize(Int(count))
        }
        return messages
    }

    // MARK: - The ring

    private static func frameSize(_ byteCount: Int) -> UInt64 { UInt64(8 + (byteCount + 7) & ~7) }

    private static func place(of position: UInt64) -> Int { Int(position % UInt64(ringSize)) }

    /// Returns the places of some bytes in the ring: two ranges if they wrap around.
    private static func pieces(from position: UInt64, count: Int) -> [Range<Int>] {
        let start = place(of: position)
        return [start..<min(start + count, ringSize), 0..<max(0, start + count - ringSize)].filter { !$0.isEmpty }
    }
}
