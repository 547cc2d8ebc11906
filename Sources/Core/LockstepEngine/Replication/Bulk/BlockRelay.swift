import DequeModule
import LockstepFabric

/// Sends, receives and forwards the blocks of large messages between hosts, in one view. It lives on the first poller.
final class BlockRelay {
    /// The bytes of a message that some receivers get.
    struct Transfer: Sendable {
        let receivers: PeerSet
        let ranges: [Range<Int>]
    }

    /// A message whose blocks are arriving.
    private struct Incoming {
        let message: MessageBytes
        /// The bytes of the message, for the blocks that arrive in slots.
        let memory: UnsafeMutableRawBufferPointer
        var missing: Int
    }

    /// A message is cut into this many blocks or more, so that its receivers forward while they receive.
    private static let blocksMin = 16
    /// The number of withdrawn messages whose late blocks are recognized. An earlier one would wait until the view ends.
    private static let withdrawnMax = 256

    private let store: BulkStore
    private let view: UInt64
    private let me: Peer
    /// Empty once the relay has closed.
    @exclusivity(unchecked) private var links: [BlockLink]
    @exclusivity(unchecked) private var hasWaiting = false
    private var outgoing: [UInt64: (missing: PeerSet, reply: PendingReply)] = [:]
    private var incoming: [UInt64: Incoming] = [:]
    /// The peers whose offers wait for the buffer of a message, which another thread prepares.
    private var unanswered: [UInt64: PeerSet] = [:]
    private var withdrawn: Deque<UInt64> = []
    /// The link that sends first in the next round.
    private var firstLink = 0

    /// - Parameter peers: The members whose memory this node does not share.
    init(_ store: BulkStore, in view: ClusterView, with peers: [Peer], on fabric: any Fabric) {
        self.store = store
        me = view.me.peer
        self.view = view.number
        links = peers.map { BlockLink(to: $0, from: view.me.peer, view: view.number, store.layout, fabric) }
        hasWaiting = links.contains(where: \.hasWaiting)
    }

    // MARK: - This node's messages

    /// Begins to send a message. `reply` gets a ``BulkStore/Outcome`` when all receivers have their bytes.
    func send(_ message: MessageBytes, as id: UInt64, _ transfers: [Transfer], reply: PendingReply) {
        guard !links.isEmpty else { return reply.succeed(BulkStore.Outcome.refused) }
        outgoing[id] = (transfers.reduce(PeerSet()) { $0.union($1.receivers) }, reply)
        for transfer in transfers {
            var frame = BlockFrame(
                kind: .block, id: id, origin: me, receivers: transfer.receivers, size: message.bytes.count)
            frame.expected = transfer.ranges.reduce(0) { $0 + $1.count }
            let trees = BinomialPipeline(count: transfer.receivers.count + 1).trees
            let step = blockBytes(for: frame, isPinned: message.pin != nil)
            for range in transfer.ranges {
                for start in stride(from: range.lowerBound, to: range.upperBound, by: step) {
                    frame.range = start..<min(start + step, range.upperBound)
                    forward(frame, of: message)
                    frame.tree = (frame.tree + 1) % trees
                }
            }
        }
        finish(id)
    }

    /// Returns the size of a transfer's blocks. A link that has to use its slots cuts a larger block further.
    private func blockBytes(for frame: BlockFrame, isPinned: Bool) -> Int {
        guard isPinned else { return store.layout.blockBytes }
        return min(max(frame.expected / Self.blocksMin, store.layout.blockBytes), store.layout.placedBlockBytes)
    }

    /// Stops sending a message, and lets the receivers drop it.
    func withdraw(_ id: UInt64, from receivers: PeerSet) {
        outgoing[id] = nil
        drop(id)
        for peer in receivers { withLink(to: peer) { $0.add(BlockFrame(kind: .withdrawn, id: id)) } }
    }

    // MARK: - A turn

    /// Takes the frames that have arrived, and sends those that have room. Returns false if there was nothing to do.
    @inline(__always)
    func turn(on fabric: any Fabric) -> Bool {
        (hasWaiting || links.contains(where: \.hasArrivals)) && exchangeFrames(on: fabric)
    }

    private func exchangeFrames(on fabric: any Fabric) -> Bool {
        for place in links.indices {
            while let (frame, bytes) = links[place].takeNext() {
                guard take(frame, bytes, from: links[place].peer) else {
                    close(on: fabric)
                    return true
                }
            }
        }
        guard !links.contains(where: \.isClosedByPeer), sendWaiting(on: fabric) else {
            close(on: fabric)
            return true
        }
        hasWaiting = links.contains(where: \.hasWaiting)
        return links.indices.count { links[$0].publish(on: fabric) } > 0
    }

    /// Gives the links one frame each in turn. Few blocks are in flight, so that other messages find short queues in the network.
    ///
    /// - Returns: False if the region has no room for a link's slots.
    private func sendWaiting(on fabric: any Fabric) -> Bool {
        var inFlight = links.reduce(0) { $0 + $1.inFlight }
        var idle = 0
        var place = firstLink
        while idle < links.count {
            idle += 1
            defer { place = (place + 1) % links.count }
            guard links[place].hasWaiting else { continue }
            guard let window = store.window(for: links[place].peer) else { return false }
            if links[place].sendNext(mayBeBlock: inFlight < store.layout.window, through: window, on: fabric) {
                inFlight += 1
                idle = 0
                firstLink = (place + 1) % links.count
            }
        }
        return true
    }

    /// Lets all members send in parts for the rest of the view, because one of them has no memory for blocks.
    private func close(on fabric: any Fabric) {
        for place in links.indices { links[place].close(on: fabric) }
        for (_, message) in outgoing.sorted(by: { $0.key < $1.key }) {
            message.reply.succeed(BulkStore.Outcome.refused)
        }
        links = []
        outgoing = [:]
        incoming = [:]
        unanswered = [:]
        hasWaiting = false
    }

    /// Returns false if there is no memory for the frame's message.
    private func take(_ frame: BlockFrame, _ bytes: UnsafeRawBufferPointer, from peer: Peer) -> Bool {
        switch frame.kind {
        case .block, .placedBlock: return withdrawn.contains(frame.id) || take(block: frame, bytes)
        case .offer: take(offer: frame, from: peer)
        case .acceptance: withLink(to: peer) { $0.noteAcceptance(frame) }
        case .end:
            unanswered[frame.id]?.remove(peer)
            withLink(to: peer) { $0.noteEnd(of: frame.id) }
        case .inquiry: withLink(to: peer) { $0.add(frame.notice(.end)) }
        case .withdrawn:
            // Other receivers may still forward blocks.
            withdrawn.append(frame.id)
            if withdrawn.count > Self.withdrawnMax { withdrawn.removeFirst() }
            drop(frame.id)
            incoming[frame.id] = nil
            unanswered[frame.id] = nil
            store.drop(frame.id)
        case .complete:
            outgoing[frame.id]?.missing.remove(peer)
            guard let message = outgoing[frame.id], message.missing.isEmpty else { break }
            outgoing[frame.id] = nil
            message.reply.succeed(BulkStore.Outcome.everywhere)
        }
        return true
    }

    private func take(block frame: BlockFrame, _ bytes: UnsafeRawBufferPointer) -> Bool {
        if incoming[frame.id] == nil {
            // The buffer of a placed block is missing only if its message was withdrawn long ago.
            guard frame.kind == .block else { return true }
            incoming[frame.id] = ZeroedMemory(count: frame.size).map {
                Incoming(message: MessageBytes(bytes: $0.bytes), memory: $0.buffer, missing: frame.expected)
            }
        }
        guard var arriving = incoming[frame.id], arriving.memory.count == frame.size else { return false }
        if frame.kind == .block {
            UnsafeMutableRawBufferPointer(rebasing: arriving.memory[frame.range]).copyMemory(from: bytes)
        }
        arriving.missing -= frame.range.count
        incoming[frame.id] = arriving.missing > 0 ? arriving : nil
        forward(frame, of: arriving.message)
        guard arriving.missing == 0 else { return true }
        finish(frame.id)
        store.keep(arriving.message.bytes, as: frame.id, in: view)
        withLink(to: frame.origin) { $0.add(BlockFrame(kind: .complete, id: frame.id)) }
        return true
    }

    // MARK: - Buffers for placed blocks

    private func take(offer: BlockFrame, from peer: Peer) {
        guard !withdrawn.contains(offer.id), let pinner = links.first(where: { $0.peer == peer })?.channel?.pinner
        else { return }
        let isFirst = unanswered[offer.id] == nil
        unanswered[offer.id, default: PeerSet()].insert(peer)
        guard isFirst else { return }
        guard incoming[offer.id] == nil else { return answer(offer, with: nil) }
        if let buffer = store.pool.lendPinned(offer.size, by: pinner) { return answer(offer, with: buffer) }
        store.prepareBuffer(ofBytes: offer.size, pinnedBy: pinner, in: view) { $0.answer(offer, with: $1) }
    }

    /// Answers the offers of a message. Without a pinned buffer, its blocks will come in slots.
    private func answer(_ offer: BlockFrame, with buffer: BufferPool.PinnedLoan?) {
        guard let peers = unanswered.removeValue(forKey: offer.id) else { return }
        // Another peer's blocks may have come in slots meanwhile.
        if incoming[offer.id] == nil, let buffer {
            incoming[offer.id] = Incoming(
                message: MessageBytes(bytes: buffer.loan.content, pin: buffer.pin),
                memory: buffer.loan.envelope.content,
                missing: offer.expected)
        }
        for peer in peers {
            withLink(to: peer) { [message = incoming[offer.id]?.message] in $0.accept(offer.id, into: message) }
        }
    }

    // MARK: - The links

    private func finish(_ id: UInt64) {
        for place in links.indices { links[place].finish(id) }
        hasWaiting = true
    }

    private func drop(_ id: UInt64) {
        for place in links.indices { links[place].drop(id) }
        hasWaiting = true
    }

    private func forward(_ frame: BlockFrame, of message: MessageBytes) {
        let nodes = [frame.origin] + frame.receivers
        guard let place = nodes.firstIndex(of: me), case let pipeline = BinomialPipeline(count: nodes.count),
            frame.tree < pipeline.trees
        else { return }
        for next in pipeline.successors(of: place, in: frame.tree) {
            withLink(to: nodes[next]) { $0.add(frame, of: message) }
        }
    }

    private func withLink(to peer: Peer, _ body: (inout BlockLink) -> Void) {
        guard let place = links.firstIndex(where: { $0.peer == peer }) else { return }
        body(&links[place])
        hasWaiting = true
    }
}
