import CLockstep
import Synchronization

/// The copy of a peer's region, and the connections over which the peer's pushes, messages and blocks arrive.
package final class VerbsMemory: RemoteMemory {
    package let pollers: Int
    /// The data that the peer needs for connecting.
    package let endpoint: VerbsEndpoint
    let port: VerbsPort
    let source: VerbsSource
    /// The peer region. No device writes it: each link's thread stores there what it receives, so its pages lie near that thread.
    let copy: RegionCopy
    /// The rings of each ``VerbsStream``, in the order of the connections. Only this peer can write the inboxes.
    let inboxes: PinnedMemory
    let outboxes: PinnedMemory
    /// The connection of each channel, then that of the ``VerbsMessages``, and last that of the ``VerbsBlocks``.
    let connections: [VerbsConnection]
    let messageChannel: (handle: VerbsHandle, descriptor: Int32)
    private let agreement = Mutex<Agreement?>(nil)
    private let isClosed = Atomic<Bool>(false)

    private struct Agreement {
        let peer: VerbsEndpoint
        let path: lockstep_verbs_path
        let packetSize: VerbsPacketSize
    }

    /// Returns the bytes that a node locks for each peer, given the larger of their numbers of pollers.
    package static func lockedBytes(pollers: Int) -> Int {
        2 * VerbsStream.ringBytes * (FabricChannel.all(pollers: pollers).count + 1)
    }

    /// Creates the peer region and the queue pairs for a peer. The call blocks while the device makes them.
    ///
    /// - Parameters:
    ///   - size: The size of the peer's region.
    ///   - pollers: The peer's number of pollers.
    ///   - packetBytesMax: A limit for the size of packets, beside that of the port.
    package init(on port: VerbsPort, size: Int, pollers: Int = 1, packetBytesMax: UInt32 = .max) throws(FabricError) {
        self.port = port
        self.pollers = pollers
        source = try VerbsSource(port.choice.renewed(with: port.settings), on: port.device)
        copy = try RegionCopy(placeable: size)
        let channels = FabricChannel.all(pollers: max(pollers, port.own.pollers))
        let homes = channels.map(port.own.numaNode(of:)) + [nil]
        let domain = try VerbsHandle.domain(on: port.device)
        inboxes = try PinnedMemory(partBytes: VerbsStream.ringBytes, on: homes, in: domain, for: .orderedWrites)
        outboxes = try PinnedMemory(partBytes: VerbsStream.ringBytes, on: homes, in: port.domain, for: .reading)
        messageChannel = try VerbsHandle.channel(on: port.device)
        let ofStreams = (channels.map(port.completionChannel(of:)) + [messageChannel.handle]).map { ($0, domain) }
        var connections: [VerbsConnection] = []
        for (channel, domain) in ofStreams + [(port.completionChannel(of: .polling), port.domain)] {
            connections.append(
                try VerbsConnection(announcedAt: channel, on: port, limits: source.attributes, receivingIn: domain))
        }
        self.connections = connections
        endpoint = VerbsEndpoint(
            of: source, port.settings, inboxes: inboxes.target, packetBytesMax: packetBytesMax, connections: connections
        )
        port.monitor.watch(self)
    }

    package var peerRegion: PeerRegion { copy.peerRegion }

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
            try connection.connect(
                to: peer.numbers(at: index), from: source.choice, by: path, firstPacket: own.firstPacket)
        }
        let packetSize = VerbsPacketSize(bytes: path.mtu, portBytes: min(own.mtu, peer.mtu))
        agreement.withLock { $0 = Agreement(peer: peer, path: path, packetSize: packetSize) }
    }

    private var agreed: Agreement {
        guard let agreed = agreement.withLock({ $0 }) else { preconditionFailure("a peer must be connected first") }
        return agreed
    }

    var peerEndpoint: VerbsEndpoint { agreed.peer }

    var path: lockstep_verbs_path { agreed.path }

    /// The index of the connection and of the rings of the ``VerbsMessages``. It is that of the last stream.
    var messageNumber: Int { connections.count - 2 }

    var blockConnection: VerbsConnection { connections[connections.count - 1] }

    /// The size of packets to a connected peer.
    package var packetSize: VerbsPacketSize { agreed.packetSize }

    /// The port, the address and the size of packets by which a connected peer is reached, as readable text.
    package var reason: String { "\(source.choice.reason); packets of \(packetSize.bytes) bytes" }

    package func open(_ channel: FabricChannel, from own: SharedMemoryRegion) -> any RemoteLink {
        precondition(own === port.own, "a link must push the region that its port was opened with")
        return VerbsLink(channel, to: self)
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
