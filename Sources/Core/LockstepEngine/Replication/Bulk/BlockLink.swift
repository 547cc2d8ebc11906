import DequeModule
import LockstepFabric

/// An ordered stream of frames to and from one member of another host, for one view.
///
/// The sender writes a frame into the next slot of a window in its region, and pushes it before the counter that covers it. A slot is
/// used again when the peer's counter says that the frame was taken. The counters carry the view's number.
///
/// If the fabric has a ``BlockChannel`` to the peer, the slots carry only the heads of blocks. The link offers each message to the peer, learns
/// the address of the peer's buffer, and lets the device write the blocks there.
struct BlockLink {
    private static let countBits: UInt64 = 40
    /// The count of sent frames with which a node says that it has closed its links.
    private static let closed = 1 << Int(countBits) - 1

    /// The blocks of one message that this node passes to the peer.
    private struct Outgoing {
        enum Way {
            case slots
            case offered
            case placed(from: PinnedBuffer, at: RemoteAddress)
        }

        let id: UInt64
        let message: MessageBytes
        /// True if the peer has got an offer, and so needs an end.
        let isOffered: Bool
        var way: Way
        var frames: Deque<BlockFrame> = []
        /// True once no further block will be added.
        var isWhole = false

        var hasSendable: Bool { if case .offered = way { false } else { !frames.isEmpty } }
    }

    let peer: Peer
    let channel: (any BlockChannel)?
    private let view: UInt64
    private let me: Peer
    private let layout: BulkLayout
    private let peerRegion: PeerRegion
    private let tag: UInt64
    /// The frames that wait for a slot. Those without bytes go first.
    private var notices: Deque<BlockFrame> = []
    /// The messages take turns, so that a short one does not wait for a long one.
    private var outgoing: Deque<Outgoing> = []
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
        self.view = view
        tag = view << Self.countBits
        channel = fabric.blockChannel(to: peer)
        if channel?.exposures.isEmpty == false { add(BlockFrame(kind: .inquiry, id: 0)) }
    }

    /// Returns the size of one peer's slots.
    static func windowBytes(_ layout: BulkLayout) -> Int { layout.window * (BlockFrame.headSize + layout.blockBytes) }

    private func slot(_ number: Int) -> Int { number % layout.window * (BlockFrame.headSize + layout.blockBytes) }

    private func count(at offset: Int) -> Int {
        let word = peerRegion.loadAcquiring(offset) ^ tag
        return word >> Self.countBits == 0 ? Int(word) : 0
    }

    // MARK: - Sending

    var hasWaiting: Bool { !notices.isEmpty || outgoing.contains(where: \.hasSendable) }

    /// The number of frames that the peer has not taken yet.
    var inFlight: Int { sent - min(sent, count(at: layout.taken(from: me))) }

    mutating func add(_ frame: BlockFrame) { notices.append(frame) }

    mutating func add(_ frame: BlockFrame, of message: MessageBytes) {
        if let place = place(of: frame.id) { return outgoing[place].frames.append(frame) }
        let isOffered = channel.map { message.pin?.isPinned(by: $0.pinner) == true } == true
        if isOffered { add(frame.notice(.offer)) }
        outgoing.append(
            Outgoing(
                id: frame.id, message: message, isOffered: isOffered, way: isOffered ? .offered : .slots,
                frames: [frame]))
    }

    private func place(of id: UInt64) -> Int? { outgoing.firstIndex { $0.id == id } }

    /// Takes the peer's answer to an offer.
    mutating func noteAcceptance(_ frame: BlockFrame) {
        guard let place = place(of: frame.id), let pin = outgoing[place].message.pin else { return }
        outgoing[place].way = frame.target.map { .placed(from: pin, at: $0) } ?? .slots
    }

    /// Notes that all blocks of a message have been added.
    mutating func finish(_ id: UInt64) {
        guard let place = place(of: id) else { return }
        outgoing[place].isWhole = true
        if outgoing[place].frames.isEmpty { drop(id) }
    }

    /// Drops the waiting blocks of a message.
    mutating func drop(_ id: UInt64) {
        guard let place = place(of: id), outgoing.remove(at: place).isOffered else { return }
        add(BlockFrame(kind: .end, id: id))
    }

    /// Takes the next block, and returns it with the bytes for its slot. A placed block is written here.
    private mutating func takeBlock() -> (frame: BlockFrame, payload: SharedBytes?)? {
        guard let place = outgoing.firstIndex(where: \.hasSendable) else { return nil }
        var frame = outgoing[place].frames[0]
        let rest = frame.range
        let bytes = outgoing[place].message.bytes
        if case .placed(let pin, let target) = outgoing[place].way {
            guard channel?.write(bytes[rest].buffer, of: pin, to: target.advanced(by: rest.lowerBound)) == true else {
                return nil
            }
            frame.kind = .placedBlock
        } else {
            frame.kind = .block
            frame.range = rest.prefix(layout.blockBytes)
        }
        var message = outgoing.remove(at: place)
        message.frames[0].range = frame.range.upperBound..<rest.upperBound
        if message.frames[0].range.isEmpty { message.frames.removeFirst() }
        outgoing.append(message)
        if message.isWhole { finish(message.id) }
        return (frame, frame.kind == .block ? bytes[frame.range] : nil)
    }

    /// Pushes the next frame if it has a slot. Returns false if it has pushed nothing.
    ///
    /// - Parameter window: The offset of this peer's slots in the region.
    mutating func sendNext(mayBeBlock: Bool, through window: Int, on fabric: any Fabric) -> Bool {
        guard inFlight < layout.window else { return false }
        let block = notices.isEmpty && mayBeBlock ? takeBlock() : nil
        guard var frame = block?.frame ?? notices.popFirst() else { return false }
        frame.blocksBefore = channel?.written ?? 0
        let region = fabric.region
        let start = window + slot(sent)
        if sent == 0 {
            region.store(UInt64(window), at: layout.frames(for: peer))
            fabric.push(layout.frames(for: peer)..<layout.frames(for: peer) + 8, to: PeerSet([peer]))
        }
        frame.words.withUnsafeBytes { region.write($0, at: start) }
        block?.payload?.withUnsafeBytes { region.write($0, at: start + BlockFrame.headSize) }
        fabric.push(start..<start + BlockFrame.headSize + (frame.payloadSize + 7) & ~7, to: PeerSet([peer]))
        sent += 1
        return true
    }

    /// Drops the waiting frames, and tells the peer that no more will come.
    mutating func close(on fabric: any Fabric) {
        notices = []
        outgoing = []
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

    /// Takes the next frame, once the blocks before it have arrived. Its bytes are valid until ``publish(on:)``. A frame that no correct peer
    /// writes is dropped.
    mutating func takeNext() -> (frame: BlockFrame, bytes: UnsafeRawBufferPointer)? {
        guard hasArrivals, !isClosedByPeer else { return nil }
        let window = Int(clamping: peerRegion.loadAcquiring(layout.frames(for: me)))
        guard window % 8 == 0, window <= peerRegion.size - Self.windowBytes(layout),
            case let start = window + slot(taken) + BlockFrame.headSize,
            let frame = BlockFrame(peerRegion.bytes(start - BlockFrame.headSize..<start), payloadMax: layout.blockBytes)
        else {
            taken += 1
            return nil
        }
        guard frame.blocksBefore <= channel?.arrived ?? 0 else { return nil }
        taken += 1
        return (frame, peerRegion.bytes(start..<start + frame.payloadSize))
    }

    /// Answers the peer's offer of a message. The buffer stays exposed until the peer ends the message, even if the view ends first: a
    /// write must neither find the buffer unpinned, which would break the link, nor find another message there.
    ///
    /// - Parameter message: This node's buffer for the message; nil if it has none.
    mutating func accept(_ id: UInt64, into message: MessageBytes?) {
        var acceptance = BlockFrame(kind: .acceptance, id: id)
        if let channel, let message, let pin = message.pin, pin.isPinned(by: channel.pinner) {
            channel.exposures.append(BlockExposure(message: id, view: view, owner: message))
            acceptance.target = pin.target(of: message.bytes.buffer)
        }
        add(acceptance)
    }

    /// Lets go of the buffers that the peer no longer writes.
    func noteEnd(of id: UInt64) { channel?.exposures.removeAll { $0.message == id || $0.view < view } }
}
