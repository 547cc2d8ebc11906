import Lockstep

/// The unit of a connection with a party's port.
@Wire
enum Frame: Codable, Sendable {
    /// The size of the largest frame from a caller that has proven no key. A hello needs about 100 bytes.
    static let unauthenticatedBytesMax = 1024
    /// The size of the largest frame from or to a client: a request or a reply, with its signature and its Merkle path.
    static let clientBytesMax = CommitteeParameters.bodyBytesMax + 4096
    /// The size of the largest frame from a party: a full batch or a part of a state, with its certificates.
    static let partyBytesMax = 2 << 20
    /// The size of the largest state that a party takes from another party, which it must collect in memory unchecked.
    static let stateBytesMax = 128 << 20
    /// The size of one part of a state, which fits into a frame from a party.
    private static let partBytes = 1 << 20

    /// The random number of a connection. The listening node repeats it as a sign of life.
    case challenge([UInt8])
    /// The proof that the caller has a key: its signature of the challenge and of the listening party's index.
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

extension CommitteeParameters {
    /// Returns the text that a caller signs. It names the listening party, so that a liar cannot pass on another party's challenge.
    func hello(to index: Int, answering challenge: [UInt8]) -> [UInt8] {
        text(of: Statement(.hello, sequence: UInt64(index), digest: Cryptography.hash([9], challenge)))
    }
}
