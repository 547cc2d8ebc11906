import DequeModule
import LockstepFabric

/// The unit that a ``BlockLink`` carries.
struct BlockFrame {
    static let headSize = 64

    enum Kind: UInt8 {
        case block = 1
        /// Tells the origin that a receiver has all its bytes.
        case complete
        /// Tells a receiver that the message will get no position.
        case withdrawn
    }

    let kind: Kind
    /// The ``BulkDescriptor/id`` of the message.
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

    fileprivate var words: [UInt64] {
        let first = UInt64(kind.rawValue) | UInt64(origin.index) << 8 | UInt64(tree) << 16
        return [first, id, receivers.bits] + [size, expected, range.lowerBound, range.upperBound].map(UInt64.init)
    }
}

extension BlockFrame {
    /// Reads a head; nil if no correct peer writes it.
    fileprivate init?(_ head: UnsafeRawBufferPointer, blockBytes: Int) {
        func word(_ index: Int) -> UInt64 { head.load(fromByteOffset: 8 * index, as: UInt64.self) }
        let first = word(0)
        let origin = Int(head[1])
        let size = Int(clamping: word(3))
        let start = Int(clamping: word(5))
        let end = Int(clamping: word(6))
        guard let kind = Kind(rawValue: UInt8(truncatingIfNeeded: first)), origin < Peer.countMax,
            size <= 2 * ValueLimit.range.upperBound, start <= end, end <= size, end - start <= blockBytes
        else { return nil }
        self.init(
            kind: kind, id: word(1), origin: Peer(origin), receivers: PeerSet(bits: word(2)),
            tree: Int(first >> 16 & 0xFF), size: size, expected: Int(clamping: word(4)), range: start..<end)
    }
}

/// An ordered stream of frames to and from one member of another host, for one view.
///
/// The sender writes a frame into the next slot of a window in its region, and pushes it before the counter that covers it. A slot is
/// used again when the peer's counter says that the frame was taken. The counters carry the view's number.
struct BlockLink {
    private static let countBits: UInt64 = 40
    /// The count of sent frames with which a node says that it has closed its links.
    private static let closed = 1 << Int(countBits) - 1

    let peer: Peer
    private let me: Peer
    private let layout: BulkLayout
    private let peerRegion: PeerRegion
    private let tag: UInt64
    /// The frames that wait for a slot. Those without bytes go first.
    private var notices: Deque<BlockFrame> = []
    /// The blocks of each message. The messages take turns, so that a short one does not wait for a long one.
    private var blocks: Deque<(id: UInt64, message: SharedBytes, frames: Deque<BlockFrame>)> = []
    /// The number of frames that were sent to the peer.
    private var sent = 0
    /// The number of the peer's frames that were taken.
    private var taken = 0
    private var published = (sent: 0, taken: 0)

    init(to peer: Peer, from me: Peer, view: UInt64, _ layout: BulkLayout, _ fabric: any Fabric) {
        self.me = me
        self.layout = layout
        peerRegion = fabric.peerRegion(of: peer)
        self.peer = peer
        tag = view << Self.countBits
    }

    /// Returns the size of one peer's slots.
    static func windowBytes(_ layout: BulkLayout) -> Int { layout.window * (BlockFrame.headSize + layout.blockBytes) }

    private func slot(_ number: Int) -> Int { number % layout.window * (BlockFrame.headSize + layout.blockBytes) }

    private func count(at offset: Int) -> Int {
        let word = peerRegion.loadAcquiring(offset) ^ tag
        return word >> Self.countBits == 0 ? Int(word) : 0
    }

    // MARK: - Sending

    var hasWaiting: Bool { !notices.isEmpty || !blocks.isEmpty }

    /// The number of frames that the peer has not taken yet.
    var inFlight: Int { sent - min(sent, count(at: layout.taken(from: me))) }

    mutating func add(_ frame: BlockFrame) { notices.append(frame) }

    mutating func add(_ frame: BlockFrame, of message: SharedBytes) {
        guard let place = blocks.firstIndex(where: { $0.id == frame.id }) else {
            return blocks.append((frame.id, message, [frame]))
        }
        blocks[place].frames.append(frame)
    }

    /// Drops the waiting blocks of a message.
    mutating func drop(_ id: UInt64) { blocks.removeAll { $0.id == id } }

    private mutating func takeBlock() -> (frame: BlockFrame, message: SharedBytes)? {
        guard var next = blocks.popFirst(), let frame = next.frames.popFirst() else { return nil }
        if !next.frames.isEmpty { blocks.append(next) }
        return (frame, next.message)
    }

    /// Pushes the next frame if it has a slot. Returns false if it has pushed nothing.
    ///
    /// - Parameter window: The offset of this peer's slots in the region.
    mutating func sendNext(mayBeBlock: Bool, through window: Int, on fabric: any Fabric) -> Bool {
        guard inFlight < layout.window else { return false }
        let block = notices.isEmpty && mayBeBlock ? takeBlock() : nil
        guard let frame = block?.frame ?? notices.popFirst() else { return false }
        let region = fabric.region
        let start = window + slot(sent)
        if sent == 0 {
            region.store(UInt64(window), at: layout.frames(for: peer))
            fabric.push(layout.frames(for: peer)..<layout.frames(for: peer) + 8, to: PeerSet([peer]))
        }
        frame.words.withUnsafeBytes { region.write($0, at: start) }
        block?.message[frame.range].withUnsafeBytes { region.write($0, at: start + BlockFrame.headSize) }
        fabric.push(start..<start + BlockFrame.headSize + (frame.range.count + 7) & ~7, to: PeerSet([peer]))
        sent += 1
        return true
    }

    /// Drops the waiting frames, and tells the peer that no more will come.
    mutating func close(on fabric: any Fabric) {
        notices = []
        blocks = []
        sent = Self.closed
        _ = publish(on: fabric)
    }

    /// Pushes the counters, and wakes the peer. Returns false if they have not changed.
    mutating func publish(on fabric: any Fabric) -> Bool {
        guard published != (sent, taken) else { return false }
        published = (sent, taken)
        fabric.region.storeReleasing(tag | UInt64(sent), at: layout.sent(to: peer))
        fabric.region.storeReleasing(tag | UInt64(taken), at: layout.taken(from: peer))
        fabric.push(layout.sent(to: peer)..<layout.taken(from: peer) + 8, to: PeerSet([peer]))
        fabric.notify(PeerSet([peer]), of: CatalogueGroup.number) { true }
        return true
    }

    // MARK: - Receiving

    var isClosedByPeer: Bool { count(at: layout.sent(to: me)) == Self.closed }

    var hasArrivals: Bool { count(at: layout.sent(to: me)) > taken }

    /// Takes the next frame. Its bytes are valid until ``publish(on:)``. A frame that no correct peer writes is dropped.
    mutating func takeNext() -> (frame: BlockFrame, bytes: UnsafeRawBufferPointer)? {
        guard case let arrived = count(at: layout.sent(to: me)), arrived > taken, arrived != Self.closed else {
            return nil
        }
        defer { taken += 1 }
        let window = Int(clamping: peerRegion.loadAcquiring(layout.frames(for: me)))
        guard window % 8 == 0, window <= peerRegion.size - Self.windowBytes(layout) else { return nil }
        let start = window + slot(taken) + BlockFrame.headSize
        return BlockFrame(peerRegion.bytes(start - BlockFrame.headSize..<start), blockBytes: layout.blockBytes).map {
            ($0, peerRegion.bytes(start..<start + $0.range.count))
        }
    }
}
