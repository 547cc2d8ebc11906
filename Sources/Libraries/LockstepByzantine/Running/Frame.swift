import Lockstep

/// The unit of a connection with a party's port.
@Wire
enum Frame: Codable, Sendable {
    /// The size of the largest frame from a stranger, from or to a client, and from a party.
    static let (strangerBytesMax, clientBytesMax, partyBytesMax) = (1024, Constitution.bodyBytesMax + 4096, 2 << 20)
    /// The size of the largest state that a party takes from another party.
    static let stateBytesMax = 128 << 20
    private static let partBytes = 1 << 20

    /// The random number of a connection. The listening node repeats it as a sign of life.
    case challenge([UInt8])
    /// The proof that the caller has a key: its signature of the challenge and of the listening party's place.
    case hello(key: [UInt8], signature: [UInt8])
    case message(Message)
    /// Bytes of the state of the checkpoint that follows. Decoding can multiply the size of a frame, so no frame is large.
    case part([UInt8])

    /// Returns the encoded frames of a message.
    static func encode(_ message: Message) -> [[UInt8]] {
        guard case .checkpoint(let certificate, let state) = message else { return [Frame.message(message).bytes] }
        guard state.count <= stateBytesMax else { return [] }
        return stride(from: 0, to: state.count, by: partBytes).map {
            Frame.part(Array(state[$0...].prefix(partBytes))).bytes
        }
            + [Frame.message(.checkpoint(certificate, [])).bytes]
    }

    /// The encoding, which cannot fail, because a frame consists of numbers and bytes.
    var bytes: [UInt8] { (try? WireWriter.bytes(of: self)) ?? [] }
}

extension Constitution {
    /// Returns the text that a caller signs. It names the listening party, so that a liar cannot pass on another party's challenge.
    func hello(to place: Int, answering challenge: [UInt8]) -> [UInt8] {
        text(of: Statement(.hello, sequence: UInt64(place), digest: Cryptography.hash([9], challenge)))
    }
}
