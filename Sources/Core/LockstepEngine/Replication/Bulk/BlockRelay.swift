import DequeModule
import LockstepFabric

/// Sends, receives and forwards the blocks of large messages between hosts, in one view. It lives on the first poller.
final class BlockRelay {
    /// The bytes of a message that some receivers get.
    struct Transfer: Sendable {
        let receivers: PeerSet
        let ranges: [Range<Int>]
    }

    /// The number of withdrawn messages whose late blocks are recognized. An earlier one would wait until the view ends.
    private static let withdrawnMax = 256

    private let store: BulkStore
    private let view: UInt64
    private let me: Peer
    /// Empty once the relay has closed.
    @exclusivity(unchecked) private var links: [BlockLink]
    @exclusivity(unchecked) private var hasWaiting = false
    private var outgoing: [UInt64: (missing: PeerSet, reply: PendingReply)] = [:]
    private var incoming: [UInt64: (memory: ZeroedMemory, missing: Int)] = [:]
    private var withdrawn: Deque<UInt64> = []
    /// The link that sends first in the next round.
    private var firstLink = 0

    /// - Parameter peers: The members whose memory this node does not share.
    init(_ store: BulkStore, in view: ClusterView, with peers: [Peer], on fabric: any Fabric) {
        self.store = store
        me = view.me.peer
        self.view = view.number
        links = peers.map { BlockLink(to: $0, from: view.me.peer, view: view.number, store.layout, fabric) }
    }

    // MARK: - This node's messages

    /// Begins to send a message. `reply` gets a ``BulkStore/Outcome`` when all receivers have their bytes.
    func send(_ message: SharedBytes, as id: UInt64, _ transfers: [Transfer], reply: PendingReply) {
        guard !links.isEmpty else { return reply.succeed(BulkStore.Outcome.refused) }
        outgoing[id] = (transfers.reduce(PeerSet()) { $0.union($1.receivers) }, reply)
        for transfer in transfers {
            var frame = BlockFrame(kind: .block, id: id, origin: me, receivers: transfer.receivers, size: message.count)
            frame.expected = transfer.ranges.reduce(0) { $0 + $1.count }
            let trees = BinomialPipeline(count: transfer.receivers.count + 1).trees
            for range in transfer.ranges {
                for start in stride(from: range.lowerBound, to: range.upperBound, by: store.layout.blockBytes) {
                    frame.range = start..<min(start + store.layout.blockBytes, range.upperBound)
                    forward(frame, of: message)
                    frame.tree = (frame.tree + 1) % trees
                }
            }
        }
    }

    /// Stops sending a message, and lets the receivers drop it.
    func withdraw(_ id: UInt64, from receivers: PeerSet) {
        outgoing[id] = nil
        for place in links.indices { links[place].drop(id) }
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
        hasWaiting = false
    }

    /// Returns false if there is no memory for the frame's message.
    private func take(_ frame: BlockFrame, _ bytes: UnsafeRawBufferPointer, from peer: Peer) -> Bool {
        switch frame.kind {
        case .block: return withdrawn.contains(frame.id) || take(block: frame, bytes)
        case .withdrawn:
            // Other receivers may still forward blocks.
            withdrawn.append(frame.id)
            if withdrawn.count > Self.withdrawnMax { withdrawn.removeFirst() }
            for place in links.indices { links[place].drop(frame.id) }
            incoming[frame.id] = nil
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
        guard var message = incoming[frame.id] ?? ZeroedMemory(count: frame.size).map({ ($0, frame.expected) }),
            message.memory.buffer.count == frame.size
        else { return false }
        UnsafeMutableRawBufferPointer(rebasing: message.memory.buffer[frame.range]).copyMemory(from: bytes)
        message.missing -= bytes.count
        incoming[frame.id] = message.missing > 0 ? message : nil
        forward(frame, of: message.memory.bytes)
        guard message.missing == 0 else { return true }
        store.keep(message.memory.bytes, as: frame.id, in: view)
        withLink(to: frame.origin) { $0.add(BlockFrame(kind: .complete, id: frame.id)) }
        return true
    }

    private func forward(_ frame: BlockFrame, of message: SharedBytes) {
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
