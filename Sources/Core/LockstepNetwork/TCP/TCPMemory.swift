import LockstepControlPlane
import LockstepFabric
import Synchronization

/// The memory of a peer that is connected over TCP, by a connection for each channel.
///
/// If one connection ends, all do: a peer that is heard but sends no messages would delay all members.
package final class TCPMemory: StreamMemory {
    private let memory: RegionCopy
    let connections: [TCPConnection]
    private let closedLinks = Mutex<Set<FabricChannel>>([])

    package var peerRegion: PeerRegion { memory.peerRegion }
    package let pollers: Int
    package let waitingBytesMax: Int
    package var waitingBytes: Int { connections.map(\.waitingBytes).max() ?? 0 }

    /// - Parameters:
    ///   - size: The size of the peer's region.
    ///   - pollers: The numbers of pollers of the peer and of this node.
    ///   - isCalled: True at the side that accepted the connections.
    ///   - waitingBytesMax: The most bytes that may wait for a peer that does not read, on each connection.
    package init(
        size: Int, isCalled: Bool, pollers: (peer: Int, own: Int) = (1, 1), waitingBytesMax: Int = 256 << 20
    ) throws(FabricError) {
        memory = try RegionCopy(size: size)
        self.pollers = pollers.peer
        self.waitingBytesMax = waitingBytesMax
        connections = FabricChannel.all(pollers: max(pollers.peer, pollers.own)).map { [memory] _ in
            TCPConnection(TCPInbox(memory.region), isCalled: isCalled, waitingBytesMax: waitingBytesMax)
        }
    }

    deinit {
        for connection in connections { connection.fence() }
        close()
    }

    /// Gives a connection its socket, on which only frames follow.
    ///
    /// - Parameter own: The region of this node, whose thread serves the socket.
    func begin(_ channel: FabricChannel, on socket: sending DirectSocket, of own: SharedMemoryRegion) throws {
        let sockets = try own.sockets(of: channel) { () throws(FabricError) in
            try FabricSockets(startingThreadsWith: BlockingThread.startRelay)
        }
        let users = TCPConnection.Users(sockets: sockets, waker: own.waker(of: channel)) { [weak self] in
            self?.close()
            // Wake the membership thread, so that it learns of the loss before the failure timeout.
            own.waker(of: .membership).wake()
        }
        try connections[channel.number].begin(on: socket, users)
    }

    package func open(_ channel: FabricChannel, from own: SharedMemoryRegion) -> any RemoteLink {
        TCPLink(own.region, channel, of: self, connections[channel.number])
    }

    /// Records that a channel no longer needs its connection. When no channel does, all connections end.
    func noteClosed(_ channel: FabricChannel) {
        let isLast = closedLinks.withLock { closed in
            closed.insert(channel)
            return closed.count == connections.count
        }
        if isLast { close() }
    }

    package var isOpen: Bool { connections.allSatisfy(\.isOpen) }

    /// Ends the connections.
    package func close() {
        for connection in connections { connection.close() }
    }
}
