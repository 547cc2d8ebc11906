import DequeModule
import Lockstep

/// One channel that carries messages of any size in small pieces, so that a slow link is not taken for a silent one.
final class Link<Incoming: Decodable, Outgoing: Encodable> {
    private static var pieceBytes: Int { 60 << 10 }
    /// An entry may take a quarter of the largest ring.
    private static var batchBytesMax: Int { 1 << 29 }

    let channel: UInt64
    private let channels: any Transport
    private var heardAt = now()
    private var unsent: Deque<ArraySlice<UInt8>> = []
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
        unsent.append(bytes[...])
        flush()
    }

    /// Sends as many pieces as there is room for. The last byte of a piece is 1 if its batch goes on.
    func flush() {
        while channels.hasRoom(channel), let bytes = unsent.popFirst() {
            let rest = bytes.dropFirst(Self.pieceBytes)
            if !rest.isEmpty { unsent.prepend(rest) }
            var piece = Array(bytes.dropLast(rest.count))
            piece.append(rest.isEmpty ? 0 : 1)
            channels.send(piece, with: nil, on: channel)
        }
    }

    /// Returns the messages that a piece completes. A malformed batch ends the connection.
    func receive(_ piece: [UInt8]) -> [Incoming] {
        heardAt = now()
        received += piece.dropLast()
        if piece.last == 1, received.count <= Self.batchBytesMax { return [] }
        guard let messages: [Incoming] = try? WireReader.value(in: exchange(&received, with: [])) else {
            close()
            return []
        }
        return messages
    }
}
