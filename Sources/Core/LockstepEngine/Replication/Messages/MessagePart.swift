/// A part of a message that is too long for a ring. The parts of an update are updates themselves, and the last part runs
/// the message.
///
/// The ``CallHeader`` has the method of the whole message. Its baggage has three words: the ID, the offset and the size. The top bit of
/// the offset is ``isExtra``. A part of size 0 says that the sender has given the message up.
struct MessagePart {
    private static let baggageSize = 24
    private static let extraBit: UInt64 = 1 << 63
    /// The bytes that a part takes besides its share of the message.
    static let overhead = CallHeader.size + baggageSize

    /// A random number that all parts of one message share.
    let id: UInt64
    let offset: Int
    /// The size of the whole message.
    let size: Int
    /// Valid as long as the payload that the part was read from.
    let bytes: UnsafeRawBufferPointer
    /// True if the part has no number among its sender's messages. An update that had one number in an earlier view keeps one, that of
    /// its last part, so that the IDs of that sender's calls stay valid.
    var isExtra = false

    /// Creates the part that is all of a message.
    init(id: UInt64, of message: UnsafeRawBufferPointer) {
        self.init(id: id, offset: 0, size: message.count, bytes: message)
    }

    private init(id: UInt64, offset: Int, size: Int, bytes: UnsafeRawBufferPointer) {
        self.id = id
        self.offset = offset
        self.size = size
        self.bytes = bytes
    }

    /// Returns the part of the same message that has some of this part's bytes.
    func piece(_ range: Range<Int>) -> MessagePart {
        MessagePart(
            id: id, offset: offset + range.lowerBound, size: size, bytes: UnsafeRawBufferPointer(rebasing: bytes[range])
        )
    }

    /// Reads a part; nil for any other message.
    init?(_ payload: UnsafeRawBufferPointer) {
        guard let header = CallHeader(payload), header.kind == .part || header.kind == .readPart,
            header.baggageSize == Self.baggageSize
        else {
            return nil
        }
        func word(_ index: Int) -> UInt64 {
            UInt64(littleEndian: header.baggage(in: payload).loadUnaligned(fromByteOffset: 8 * index, as: UInt64.self))
        }
        id = word(0)
        offset = Int(word(1) & ~Self.extraBit)
        size = Int(clamping: word(2))
        bytes = header.arguments(in: payload)
        isExtra = word(1) & Self.extraBit != 0
        guard size <= ValueLimit.range.upperBound + ControlLimit.messageBytesMax, offset <= size - bytes.count else {
            return nil
        }
    }

    /// True if no other part follows.
    var isLast: Bool { offset + bytes.count == size }

    /// Returns the part as a message for the ring.
    ///
    /// - Parameter whole: The header of the whole message.
    func message(of whole: CallHeader) -> CallArguments {
        var message = CallArguments()
        let kind: CallHeader.Kind = whole.kind.isUpdate ? .part : .readPart
        let stamp = whole.kind.isUpdate ? whole.stamp : 0
        message.begin(CallHeader(kind, method: whole.method, baggageSize: Self.baggageSize, stamp: stamp))
        message.withWriter { writer in
            for word in [id, UInt64(offset) | (isExtra ? Self.extraBit : 0), UInt64(size)] { writer.writeFixed(word) }
            writer.writeRaw(bytes)
        }
        return message
    }

    /// Returns the message that makes the replicas drop the parts with an ID.
    static func withdrawal(of id: UInt64, kind: CallHeader.Kind = .part) -> CallArguments {
        MessagePart(id: id, of: UnsafeRawBufferPointer(start: nil, count: 0)).message(of: CallHeader(kind))
    }
}
