import Synchronization

/// Carries calls and replies of any size over the mesh, whose messages are short.
///
/// The long messages to one node travel one after the other, a few parts ahead of that node's receipts. Short messages pass them. When a
/// connection ends, both sides drop its long messages, as the mesh drops the short ones.
final class LongMessages: Sendable {
    /// The mesh's number for a part.
    static let partKind: UInt16 = 5
    /// The mesh's number for the receipt of a part.
    static let receiptKind: UInt16 = 6
    /// The most parts that are sent without a receipt. A short message waits for no more than these parts, and they stay well below the
    /// bytes that the mesh keeps for one peer.
    private static let partsAhead = 8
    /// The most bytes of a message in one part. The rest of the mesh's payload is for the other fields of a ``Part``.
    private static let partBytes = ControlLimit.payloadBytesMax - 64

    @Wire
    struct Part: Codable {
        /// The mesh's number for the whole message.
        let kind: UInt16
        let size: Int
        let offset: Int
        let bytes: [UInt8]
    }

    private struct Peer {
        var outgoing = PartQueue<(kind: UInt16, bytes: [UInt8])>(partBytesMax: partBytes)
        /// The number of sent parts whose receipts have not arrived.
        var unconfirmed = 0
        /// The received parts of the message that is arriving.
        var incoming: [UInt8] = []
    }

    private let peers = Mutex<[UInt64: Peer]>([:])

    func send(_ kind: UInt16, _ bytes: [UInt8], to node: UInt64, over mesh: any MeshPort) {
        guard bytes.count > ControlLimit.payloadBytesMax else { return mesh.send(kind, bytes, with: nil, to: node) }
        sendParts(to: node, over: mesh) { $0.outgoing.append((kind, bytes), cutting: bytes.indices) }
    }

    func noteReceipt(from node: UInt64, over mesh: any MeshPort) {
        sendParts(to: node, over: mesh) { $0.unconfirmed = max(0, $0.unconfirmed - 1) }
    }

    private func sendParts(to node: UInt64, over mesh: any MeshPort, after change: (inout Peer) -> Void) {
        // Under the lock, so that the parts keep their order.
        peers.withLock { peers in
            var peer = peers.removeValue(forKey: node) ?? Peer()
            change(&peer)
            while peer.unconfirmed < Self.partsAhead, let next = peer.outgoing.popPart() {
                let (kind, bytes) = next.message
                let part = Part(
                    kind: kind, size: bytes.count, offset: next.range.lowerBound, bytes: Array(bytes[next.range]))
                mesh.send(Self.partKind, WireWriter.bytes(ofPlain: part), with: nil, to: node)
                peer.unconfirmed += 1
            }
            peers[node] = peer
        }
    }

    /// Takes a part, and returns the message that it completes.
    func receive(_ message: [UInt8], from node: UInt64, over mesh: any MeshPort) -> (kind: UInt16, bytes: [UInt8])? {
        mesh.send(Self.receiptKind, [], with: nil, to: node)
        // No correct node sends a malformed part. Its call fails at the deadline.
        guard let part: Part = try? WireReader.value(in: message),
            (0...ValueLimit.range.upperBound + ControlLimit.messageBytesMax).contains(part.size)
        else { return nil }
        return peers.withLock { peers in
            var whole = exchange(&peers[node, default: Peer()].incoming, with: [])
            if part.offset == 0 { whole = [] }
            guard whole.count == part.offset else { return nil }
            whole.reserveCapacity(part.size)
            whole += part.bytes
            if whole.count >= part.size { return (part.kind, whole) }
            peers[node]?.incoming = whole
            return nil
        }
    }

    /// Drops the messages to and from some nodes.
    func forget(_ isGone: (UInt64) -> Bool) { peers.withLock { $0 = $0.filter { !isGone($0.key) } } }
}
