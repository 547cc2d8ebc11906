import CLockstep

/// The messages between two nodes that belong to no group's order, such as forwarded calls and states. One thread sends and receives them.
///
/// They travel in a ``VerbsStream`` of their own, each after a word with its length. Every flush wakes the receiver.
package final class VerbsMessages {
    /// Far more than a message of the mesh.
    private static let messageBytesMax = 1 << 20
    /// The nanoseconds between two looks at writes that wait for room or are late, and at writes that may yet fail.
    private static let backlogPause: Int64 = 200_000
    private static let completionPause: Int64 = 50_000_000

    private let memory: VerbsMemory
    private let stream: VerbsStream
    private var hasNews = false
    /// The length of the message that is arriving, and its words so far.
    private var partial: (count: Int, bytes: [UInt8])?

    /// Begins to use a memory whose probes have arrived.
    package init(_ memory: VerbsMemory) {
        self.memory = memory
        stream = VerbsStream(memory.messageNumber, of: memory)
    }

    /// A descriptor that is readable when ``receive()`` may have messages, or ``flush()`` room.
    package var descriptor: Int32 { memory.messageChannel.descriptor }

    /// True once the device has given the peer up, so that no message arrives any more.
    package var isBroken: Bool { !memory.connections[memory.messageNumber].isUp }

    /// The bytes for which the peer has had no room.
    package var waitingBytes: Int { stream.backlogBytes }

    /// True if ``receive()`` may soon have messages that ``descriptor`` will not announce.
    package var awaitsLateWrite: Bool { stream.awaitsLateWrite }

    /// The time at which ``flush()`` or ``receive()`` has work although nothing is announced.
    package var deadline: Int64? {
        if stream.hasUnsent || awaitsLateWrite { return lockstep_monotonic_ns() + Self.backlogPause }
        return stream.queue.isIdle ? nil : lockstep_monotonic_ns() + Self.completionPause
    }

    private static func padded(_ count: Int) -> Int { (count + 7) & ~7 }

    // MARK: - Sending

    /// Queues a message for the next ``flush()``.
    package func send(_ bytes: [UInt8]) {
        precondition(bytes.count <= Self.messageBytesMax, "a message must be within the receiver's limit")
        let words = bytes.count & ~7
        stream.write(UInt64(bytes.count))
        bytes[..<words].withUnsafeBytes { stream.write($0) }
        if words < bytes.count { stream.write(bytes[words...].reversed().reduce(0) { $0 << 8 | UInt64($1) }) }
        hasNews = true
    }

    /// Writes the messages for which the peer has room, and acknowledges what this node has taken.
    package func flush() {
        if !stream.queue.isIdle { stream.queue.takeCompletions() }
        stream.flush(waking: exchange(&hasNews, with: false))
    }

    /// Flushes, and waits a moment until all messages have arrived.
    package func drain() { stream.drain() }

    // MARK: - Receiving

    /// Returns the messages that have arrived, and lets ``descriptor`` announce the next message.
    ///
    /// - Throws: An error if the stream does not hold messages, or if the device has failed.
    package func receive() throws(FabricError) -> [[UInt8]] {
        guard memory.messageChannel.handle.takeAnnouncements(), stream.arm() else {
            throw FabricError("The RDMA device announces no messages any more. Load the device's driver again.")
        }
        var messages: [[UInt8]] = []
        try stream.receive { payload throws(FabricError) in
            var rest = payload[...]
            while !rest.isEmpty {
                if let message = try take(from: &rest) { messages.append(message) }
            }
        }
        return messages
    }

    /// Takes the words of one message, as far as they are there. Returns the message if it is whole.
    private func take(from words: inout Slice<UnsafeRawBufferPointer>) throws(FabricError) -> [UInt8]? {
        var message: (count: Int, bytes: [UInt8]) =
            if let begun = partial.take() { begun } else { (try takeLength(from: &words), []) }
        let piece = words.prefix(Self.padded(message.count) - message.bytes.count)
        words = words.dropFirst(piece.count)
        message.bytes += UnsafeRawBufferPointer(rebasing: piece)
        guard message.bytes.count >= message.count else {
            partial = message
            return nil
        }
        message.bytes.removeLast(message.bytes.count - message.count)
        return message.bytes
    }

    private func takeLength(from words: inout Slice<UnsafeRawBufferPointer>) throws(FabricError) -> Int {
        let count = words.load(as: UInt64.self)
        guard count <= Self.messageBytesMax else {
            throw FabricError("A peer has written no message into its ring. Run one release on all nodes.")
        }
        words = words.dropFirst(8)
        return Int(count)
    }
}
