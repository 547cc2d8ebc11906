import CLockstep
import Synchronization

/// The memory of a peer, into which only its own queue pairs write.
package final class VerbsMemory: RemoteMemory {
    package let peerRegion: PeerRegion
    package let pollers: Int
    /// The data that the peer needs for connecting.
    package let endpoint: VerbsEndpoint
    let port: VerbsPort
    let source: VerbsSource
    /// The peer region and, behind it, the ``VerbsWords`` of each connection, room for probes, and the ring of the peer's messages.
    let memory: RegionCopy
    /// The extents of the peer region that the peer has asked for.
    let extents: PinnedExtents
    private let tailRegistration: VerbsHandle
    /// The connection of each channel, and last that of the ``VerbsMessages``.
    let connections: [VerbsConnection]
    let messageChannel: (handle: VerbsHandle, descriptor: Int32)
    /// The copy of the peer's ring from which the device reads this node's messages.
    let outbox: RegionCopy
    let outboxKey: UInt32
    private let outboxRegistration: VerbsHandle
    private let agreement = Mutex<(target: VerbsTarget, packetSize: VerbsPacketSize)?>(nil)
    private let isClosed = Atomic<Bool>(false)

    /// The bytes after the peer region.
    private static let tailSize = VerbsWords.sizeOfAll + VerbsProbe.byteCount + VerbsMessages.ringSize

    /// Creates the peer region and the queue pairs for a peer. The call blocks while the device makes them.
    ///
    /// - Parameters:
    ///   - size: The size of the peer's region, and of this node's.
    ///   - pollers: The peer's number of pollers.
    ///   - packetBytesMax: A limit for the size of packets, beside that of the port.
    package init(on port: VerbsPort, size: Int, pollers: Int = 1, packetBytesMax: UInt32 = .max) throws(FabricError) {
        self.port = port
        self.pollers = pollers
        source = try VerbsSource(port.choice.renewed(with: port.settings), on: port.device)
        memory = try RegionCopy(pinnable: size + Self.tailSize)
        extents = try PinnedExtents(
            of: Region(base: memory.region.base, size: size), owner: memory, isWritable: true, on: port.device,
            monitor: port.monitor)
        let tail = try VerbsHandle.memory(
            memory.region.bytes(size..<memory.region.size), of: memory, in: extents.domain, isWritable: true)
        tailRegistration = tail.handle
        peerRegion = PeerRegion(base: UnsafeRawPointer(memory.region.base), size: size)
        outbox = try RegionCopy(pinnable: VerbsMessages.ringSize)
        let registered = try VerbsHandle.memory(
            outbox.region.bytes(0..<outbox.region.size), of: outbox, in: port.ownExtents.domain, isWritable: false)
        outboxRegistration = registered.handle
        outboxKey = registered.keys.local
        messageChannel = try VerbsHandle.channel(on: port.device)
        let ofLinks = FabricChannel.all(pollers: max(pollers, port.own.pollers)).map {
            (VerbsLink.receives, port.completionChannel(of: $0))
        }
        var connections: [VerbsConnection] = []
        for (receives, channel) in ofLinks + [(VerbsMessages.receives, messageChannel.handle)] {
            connections.append(
                try VerbsConnection(
                    receives: receives, announcedAt: channel, on: port, limits: source.attributes, receivingIn: extents)
            )
        }
        self.connections = connections
        endpoint = VerbsEndpoint(
            of: source, port.settings, peerRegion: memory.region, key: tail.keys.remote,
            firstExtentKey: try extents.keys(ofExtent: 0).remote, packetBytesMax: packetBytesMax,
            connections: connections)
        port.monitor.watch(self)
    }

    /// Connects to a peer that has made an offer, and returns the answer for the peer's ``connect(to:)``.
    ///
    /// Both ends must use one size of packets, so only this end applies the MTU of the route.
    package func accept(_ offer: VerbsEndpoint) throws(FabricError) -> VerbsEndpoint {
        try check(offer)
        let route = VerbsRoute(from: source.choice, to: offer)
        var answer = endpoint
        answer.packetBytes = min(endpoint.packetBytes, offer.packetBytes, route.mtu ?? .max)
        try connect(answer, to: offer, by: route)
        return answer
    }

    /// Connects to the peer, which may write this memory from then on. The call blocks while the route is resolved.
    ///
    /// Open a link only after the peer has connected too: earlier pushes are retried, but not for long.
    package func connect(to peer: VerbsEndpoint) throws(FabricError) {
        try check(peer)
        try connect(endpoint, to: peer, by: VerbsRoute(from: source.choice, to: peer))
    }

    private func check(_ peer: VerbsEndpoint) throws(FabricError) {
        guard peer.isEthernet == endpoint.isEthernet else {
            throw FabricError(
                "RDMA cannot connect a node with RoCE to a node with InfiniBand. Use the fabric `.tcp()`.")
        }
        guard peer.peerRegionSize == UInt64(port.own.region.size + Self.tailSize) else {
            throw FabricError(
                """
                A peer has room for a region of \(Int(clamping: peer.peerRegionSize) - Self.tailSize) bytes, and this node's has \
                \(port.own.region.size). Give all nodes the same `regionBytes`.
                """,
                isConfiguration: true
            )
        }
        guard peer.senders.count == connections.count else {
            throw FabricError(
                """
                A peer offers \(peer.senders.count) connections, and \(connections.count) are needed. Run one release on \
                all nodes.
                """
            )
        }
        try endpoint.checkPartition(of: peer)
    }

    private func connect(_ own: VerbsEndpoint, to peer: VerbsEndpoint, by route: VerbsRoute) throws(FabricError) {
        let path = route.path(from: own, at: source.choice, to: peer, port.settings)
        for (index, connection) in connections.enumerated() {
            try connection.connect(at: index, from: source.choice, to: peer, by: path, firstPacket: own.firstPacket)
        }
        let target = VerbsTarget(
            address: peer.peerRegionAddress, key: peer.peerRegionKey, firstExtentKey: peer.firstExtentKey)
        let packetSize = VerbsPacketSize(bytes: path.mtu, portBytes: min(own.mtu, peer.mtu))
        agreement.withLock { $0 = (target, packetSize) }
    }

    private var agreed: (target: VerbsTarget, packetSize: VerbsPacketSize) {
        guard let agreed = agreement.withLock({ $0 }) else { preconditionFailure("a peer must be connected first") }
        return agreed
    }

    var target: VerbsTarget { agreed.target }

    /// The offset in the peer's memory at which probes write.
    var probeOffset: Int { port.own.region.size + VerbsWords.sizeOfAll }

    /// The offset of the ring of messages, in this memory and in the peer's.
    var inboxOffset: Int { probeOffset + VerbsProbe.byteCount }

    var messageConnection: VerbsConnection { connections[connections.count - 1] }

    /// The size of packets to a connected peer.
    package var packetSize: VerbsPacketSize { agreed.packetSize }

    /// The port, the address and the size of packets by which a connected peer is reached, as readable text.
    package var reason: String { "\(source.choice.reason); packets of \(packetSize.bytes) bytes" }

    package func open(_ channel: FabricChannel, from own: SharedMemoryRegion) -> any RemoteLink {
        precondition(own === port.own, "a link must push the region that its port was opened with")
        return VerbsLink(channel, to: self, at: target)
    }

    package var isOpen: Bool { !isClosed.load(ordering: .relaxed) && connections.allSatisfy(\.isUp) }

    /// Marks the memory as closed. Each link fences its queue pairs when it closes: until then the peer's last writes
    /// may arrive.
    package func close() { isClosed.store(true, ordering: .relaxed) }

    /// Stops all sending and receiving.
    package func fence() {
        for connection in connections { connection.fence() }
    }

    deinit { fence() }
}

/// The location of a peer's copy of this node's region.
struct VerbsTarget: Sendable {
    let address: UInt64
    /// The key of the bytes behind the copy. Each extent of the copy has a key of its own.
    let key: UInt32
    /// The first extent has the doorbells and the membership's rows, so it is pinned from the start.
    let firstExtentKey: UInt32
}
