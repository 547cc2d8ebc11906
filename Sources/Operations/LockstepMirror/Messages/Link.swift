import Lockstep

/// One channel that carries messages of any size in small parts, so that a slow link is not taken for a silent one.
final class Link<Incoming: Decodable, Outgoing: Encodable> {
    /// The most bytes of a batch in one part. A part of this size is a single message of the connection, and so a sign of life.
    private static var partBytes: Int { 60 << 10 }
    /// The last byte of a part: `continues` if more parts of its batch follow, and `ends` if none does.
    private static var continues: UInt8 { 1 }
    private static var ends: UInt8 { 0 }
    /// An entry may take a quarter of the largest ring.
    private static var batchBytesMax: Int { 1 << 29 }

    let channel: UInt64
    private let channels: any Transport
    private var heardAt = now()
    private var unsent = PartQueue<[UInt8]>(partBytesMax: partBytes)
    /// The bytes of all batches in each direction. The difference between the two ends is the bytes in all buffers on the way.
    private(set) var bytesSent = 0
    private(set) var bytesReceived = 0
    /// The received parts of the batch that is arriving.
    private var received: [UInt8] = []

    init(_ channel: UInt64, of channels: any Transport) {
        self.channel = channel
        self.channels = channels
    }

    /// True if no message waits for room.
    var hasRoom: Bool { unsent.isEmpty && channels.hasRoom(channel) }

    var isSilent: Bool { now() - heardAt > Timing.silenceMax }

    /// Ends the connection. Its event follows.
    func close() { channels.close(channel) }

    func send(_ messages: [Outgoing]) {
        guard !messages.isEmpty else { return }
        // The connection ends, so that no later message arrives without these messages.
        guard let bytes = try? WireWriter.bytes(of: messages) else { return close() }
        unsent.append(bytes, cutting: bytes.indices)
        bytesSent += bytes.count
        flush()
    }

    /// Sends as many parts as there is room for.
    func flush() {
        while channels.hasRoom(channel), let part = unsent.popPart() {
            var bytes = Array(part.message[part.range])
            bytes.append(part.isLast ? Self.ends : Self.continues)
            channels.send(bytes, with: nil, on: channel)
        }
    }

    /// Returns the messages that a part completes. A malformed batch ends the connection.
    func receive(_ part: [UInt8]) -> [Incoming] {
        heardAt = now()
        // The overload of `dropLast` that returns an array would copy byte by byte.
        let content: ArraySlice<UInt8> = part.dropLast()
        received += content
        bytesReceived += content.count
        if part.last == Self.continues, received.count <= Self.batchBytesMax { return [] }
        guard let messages: [Incoming] = try? WireReader.value(in: exchange(&received, with: [])) else {
            close()
            return []
        }
        return messages
    }
}
