/// The message that takes the position of a large update in the ring, after all replicas have got that update.
///
/// The ``CallHeader`` has the method and the stamp of the update. Its baggage has the four words below.
struct BulkDescriptor {
    private static let baggageSize = 32
    static let size = CallHeader.size + baggageSize

    /// A random number other than 0, for one attempt to send the update.
    let id: UInt64
    /// The ID of the sender's buffer, and the offsets of the update there.
    let buffer: UInt64
    let range: Range<Int>

    init(id: UInt64, buffer: UInt64, range: Range<Int>) {
        self.id = id
        self.buffer = buffer
        self.range = range
    }

    /// Reads a descriptor; nil for any other message.
    init?(_ payload: UnsafeRawBufferPointer) {
        guard payload.count == Self.size, let header = CallHeader(payload), header.kind == .descriptor else {
            return nil
        }
        func word(_ index: Int) -> UInt64 {
            UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: CallHeader.size + 8 * index, as: UInt64.self))
        }
        let start = Int(clamping: word(2))
        let end = Int(clamping: word(3))
        self.init(id: word(0), buffer: word(1), range: min(start, end)..<end)
    }

    /// Returns the descriptor as a message for the ring.
    ///
    /// - Parameter whole: The header of the update.
    func message(of whole: CallHeader) -> CallArguments {
        var message = CallArguments()
        message.begin(CallHeader(.descriptor, method: whole.method, baggageSize: Self.baggageSize, stamp: whole.stamp))
        message.withWriter { writer in
            for word in [id, buffer, UInt64(range.lowerBound), UInt64(range.upperBound)] { writer.writeFixed(word) }
        }
        return message
    }
}
