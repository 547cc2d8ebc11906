import DequeModule
import Lockstep

/// Channels that carry packets. A large value precedes its message: as a descriptor on one host, and in parts between hosts.
final class Links {
    enum Event {
        case opened
        case packet(Packet)
        /// The text is the problem, if there is one that a user must fix.
        case closed(String?)
    }

    @Wire
    enum Frame: Codable {
        case message(Message, [Entry])
        /// A buffer of this size, which is the frame's descriptor or the following parts.
        case buffer(Int)
        case part([UInt8])
    }

    /// A ``Value`` in a frame.
    @Wire
    enum Entry: Codable {
        case bytes([UInt8])
        case buffer
        case kept(KeptValue)
        case failure(PipelineError)
        case lost
    }

    private enum Outgoing {
        case frame(Frame, Descriptor? = nil)
        /// The content of a buffer, which is sent in parts.
        case content(SharedBuffer)
    }

    private final class Link {
        var unsent = PartQueue<Outgoing>(partBytesMax: partBytes)
        /// The buffers for the next message.
        var buffers: Deque<Value> = []
        /// The bytes that the arriving buffer still lacks. Without a writer they are dropped.
        var missingBytes = 0
        var writer = BufferPool.Writer?.none
        var silentTicks = 0
    }

    /// The most bytes of a buffer in one part. A part of this size is a single message of the connection, and so a sign of life.
    private static let partBytes = 60 << 10

    let channels: Channels
    private var links: [Peer: Link] = [:]
    /// The peers that have unsent frames.
    private var congested: Set<Peer> = []
    private var ticks = 0

    init(_ channels: Channels) { self.channels = channels }

    func open(to address: ChannelAddress) -> Peer? {
        guard let peer = channels.open(to: address) else { return nil }
        add(peer)
        return peer
    }

    @discardableResult
    private func add(_ peer: Peer) -> Link {
        let link = Link()
        links[peer] = link
        return link
    }

    /// Begins the count of a peer's silence anew.
    func resetSilence(of peer: Peer) { links[peer]?.silentTicks = 0 }

    /// Ends a connection. Its event follows.
    func close(_ peer: Peer) { channels.close(peer) }

    /// Pings the peers from time to time, and closes the connections of those that have been silent for more than their limit.
    func tick(silentTicksMax: (Peer) -> Int = { _ in Pace.silentTicksMax }, pings: (Peer) -> Bool = { _ in true })
        -> [Peer]
    {
        ticks += 1
        BufferPool.trim()
        var silent: [Peer] = []
        for (peer, link) in links {
            link.silentTicks += 1
            if link.silentTicks > silentTicksMax(peer) {
                silent.append(peer)
                close(peer)
            } else if ticks % Pace.ticksPerPing == 0, link.unsent.isEmpty, pings(peer) {
                send(Packet(.ping), to: peer)
            }
        }
        return silent
    }

    // MARK: - Sending

    /// Returns true if no packet waits for room in a peer's connection.
    func hasSentAll(to peer: Peer) -> Bool { links[peer]?.unsent.isEmpty == true }

    func send(_ packet: Packet, to peer: Peer) {
        guard let link = links[peer] else { return }
        if link.unsent.isEmpty, channels.hasRoom(peer), let plain = packet.plain {
            return channels.send(plain, on: peer)
        }
        let entries = packet.values.map { value -> Entry in
            switch value {
            case .bytes(let bytes): return .bytes(bytes)
            case .kept(let kept): return .kept(kept)
            case .failure(let error): return .failure(error)
            case .lost: return .lost
            case .buffer(let buffer) where channels.isOnThisHost(peer):
                link.unsent.append(whole: .frame(.buffer(buffer.count), buffer.descriptor))
            case .buffer(let buffer):
                link.unsent.append(whole: .frame(.buffer(buffer.count)))
                link.unsent.append(.content(buffer), cutting: 0..<buffer.count)
            }
            return .buffer
        }
        link.unsent.append(whole: .frame(.message(packet.message, entries)))
        flush(link, to: peer)
    }

    private func flush(_ link: Link, to peer: Peer) {
        while channels.hasRoom(peer), let part = link.unsent.popPart() {
            switch part.message {
            case .frame(let frame, let descriptor): send(frame, with: descriptor, to: peer)
            case .content(let buffer): send(.part(buffer.bytes(part.range)), to: peer)
            }
        }
        if !link.unsent.isEmpty { congested.insert(peer) }
    }

    private func send(_ frame: Frame, with descriptor: Descriptor? = nil, to peer: Peer) {
        // The frame is not just dropped: after a connection has ended, its requests are sent again or time out.
        guard let bytes = try? WireWriter.bytes(of: frame), bytes.count <= Channels.messageBytesMax else {
            return close(peer)
        }
        channels.send(bytes, with: descriptor, on: peer)
    }

    // MARK: - Receiving

    func takeEvents(waitingUntil deadline: Int64?) -> [(peer: Peer, event: Event)] {
        var events: [(peer: Peer, event: Event)] = []
        var broken: Set<Peer> = []
        for (peer, event) in channels.takeEvents(waitingUntil: deadline) {
            switch event {
            case .opened: events.append((peer, .opened))
            case .closed(let problem):
                links[peer] = nil
                events.append((peer, .closed(problem)))
            case .message(let bytes, let descriptor) where !broken.contains(peer):
                do {
                    if let packet = try receive(bytes, descriptor, from: peer) {
                        events.append((peer, .packet(packet)))
                    }
                } catch {
                    // The peer has broken the protocol. Its requests are handled as after any other end of a connection.
                    broken.insert(peer)
                    close(peer)
                }
            case .message: break
            }
        }
        for peer in exchange(&congested, with: []) { if let link = links[peer] { flush(link, to: peer) } }
        return events
    }

    /// Returns the packet that a message of a channel completes.
    private func receive(_ bytes: [UInt8], _ descriptor: Descriptor?, from peer: Peer) throws -> Packet? {
        let link = links[peer] ?? add(peer)
        link.silentTicks = 0
        if bytes.first == Channels.plainMark { return try Packet(plain: bytes) }
        switch try WireReader.value(in: bytes) as Frame {
        case .buffer(let count):
            guard (1...Value.bytesMax).contains(count), link.missingBytes == 0 else { throw PipelineError.misplaced }
            if let descriptor {
                link.buffers.append(SharedBuffer(descriptor, count: count).map(Value.buffer) ?? .lost)
            } else if channels.isOnThisHost(peer) {
                // The kernel drops a descriptor for which this process has no room.
                link.buffers.append(.lost)
            } else {
                // Without memory the value arrives as `lost`, so its request begins again or fails.
                link.writer = try? BufferPool.Writer(count: count)
                link.missingBytes = count
            }
        case .part(let bytes):
            guard !bytes.isEmpty, bytes.count <= link.missingBytes else { throw PipelineError.misplaced }
            bytes.withUnsafeBytes { link.writer?.append($0) }
            link.missingBytes -= bytes.count
            if link.missingBytes == 0 { link.buffers.append(link.writer.take()?.finish().map(Value.buffer) ?? .lost) }
        case .message(.ping, _): break
        case .message(let message, let entries):
            return Packet(
                message,
                entries.map { entry in
                    switch entry {
                    case .bytes(let bytes): .bytes(bytes)
                    case .buffer: link.buffers.popFirst() ?? .lost
                    case .kept(let kept): .kept(kept)
                    case .failure(let error): .failure(error)
                    case .lost: .lost
                    }
                })
        }
        return nil
    }
}
