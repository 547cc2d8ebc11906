import LockstepFabric

/// The unit that a ``BlockLink`` carries.
struct BlockFrame {
    static let headSize = 80

    enum Kind: UInt8 {
        /// A block whose bytes follow the head.
        case block = 1
        /// A block that the sender has written into the receiver's buffer.
        case placedBlock
        /// Tells the origin that a receiver has all its bytes.
        case complete
        /// Tells a receiver that the message will get no position.
        case withdrawn
        /// Asks the receiver for the address of its buffer for a message.
        case offer
        /// Answers an offer with the ``target``.
        case acceptance
        /// Says that the sender writes no more into the buffer for a message, or into any buffer of an earlier view.
        case end
        /// Asks for an ``end``, because buffers of an earlier view are still exposed.
        case inquiry
    }

    var kind: Kind
    /// The ``BulkDescriptor/id`` of the message; 0 for none.
    let id: UInt64
    var origin = Peer(0)
    /// The nodes that get this block, without the origin.
    var receivers = PeerSet()
    /// See ``BinomialPipeline/trees``.
    var tree = 0
    /// The size of the whole message.
    var size = 0
    /// The number of the message's bytes that each receiver gets.
    var expected = 0
    /// The offsets of the block in the message.
    var range = 0..<0
    /// The location of the message's first byte in the receiver's buffer; nil if that buffer is not pinned.
    var target: RemoteAddress?
    /// The ``BlockChannel/written`` of the sender. The frame is taken when so many blocks have arrived.
    var blocksBefore: UInt64 = 0

    /// The number of bytes that follow the head.
    var payloadSize: Int { kind == .block ? range.count : 0 }

    /// Returns the frame of another kind for the same message.
    func notice(_ kind: Kind) -> BlockFrame { BlockFrame(kind: kind, id: id, size: size, expected: expected) }

    var words: [UInt64] {
        let first = UInt64(kind.rawValue) | UInt64(origin.index) << 8 | UInt64(tree) << 16
        return [first, id, receivers.bits] + [size, expected, range.lowerBound, range.upperBound].map(UInt64.init)
            + [target?.address ?? 0, UInt64(target?.key ?? 0), blocksBefore]
    }
}

extension BlockFrame {
    /// Reads a head; nil if no correct peer writes it.
    init?(_ head: UnsafeRawBufferPointer, payloadMax: Int) {
        func word(_ index: Int) -> UInt64 { head.load(fromByteOffset: 8 * index, as: UInt64.self) }
        let first = word(0)
        let origin = Int(head[1])
        let size = Int(clamping: word(3))
        let start = Int(clamping: word(5))
        let end = Int(clamping: word(6))
        guard let kind = Kind(rawValue: UInt8(truncatingIfNeeded: first)), origin < Peer.countMax,
            size <= 2 * ValueLimit.range.upperBound, start <= end, end <= size
        else { return nil }
        self.init(
            kind: kind, id: word(1), origin: Peer(origin), receivers: PeerSet(bits: word(2)),
            tree: Int(first >> 16 & 0xFF), size: size, expected: Int(clamping: word(4)), range: start..<end,
            target: word(7) == 0 ? nil : RemoteAddress(address: word(7), key: UInt32(truncatingIfNeeded: word(8))),
            blocksBefore: word(9))
        guard payloadSize <= payloadMax else { return nil }
    }
}

/// The bytes of a large message at this node, with their registration if a device can read and write them.
struct MessageBytes: Sendable {
    let bytes: SharedBytes
    var pin: PinnedBuffer?
}
