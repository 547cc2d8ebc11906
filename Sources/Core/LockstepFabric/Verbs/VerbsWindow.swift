import Synchronization

/// A buffer whose parts one node writes into the same places of a peer's buffer, without a copy.
///
/// A window has a connection of its own. So its blocks delay no other message, and either node may drop its end at any time: a write that
/// comes too late fails on this connection only.
package final class VerbsWindow: Sendable {
    /// The data with which the peer connects its end.
    package struct Endpoint: Codable, Sendable {
        fileprivate let queuePairs: VerbsConnection.Numbers
        fileprivate let address: UInt64
        fileprivate let key: UInt32
    }

    package let block: SharedMemoryBlock
    package let endpoint: Endpoint
    private let memory: VerbsMemory
    private let connection: VerbsConnection
    private let pin: PinnedBuffer
    private let queue: Mutex<VerbsSendQueue>
    private let arrivals = Atomic<UInt64>(0)

    /// Creates and registers one end of a window to a connected peer. The call blocks while the device does that.
    ///
    /// Returns nil if the memory or the device's resources do not suffice. The first such failure of a port is reported.
    package init?(size: Int, to memory: VerbsMemory) {
        let port = memory.port
        do {
            block = try SharedMemoryBlock(name: "lockstep-window", size: size)
            connection = try VerbsConnection(
                announcedAt: nil, on: port, limits: memory.source.attributes, receivingIn: port.domain)
        } catch {
            port.monitor.reportOnce(pinFailure: error.description)
            return nil
        }
        guard let pin = port.pin(block) else { return nil }
        self.pin = pin
        self.memory = memory
        queue = Mutex(VerbsSendQueue(connection, of: memory))
        let target = block.withBytes(0..<size, pin.target)
        endpoint = Endpoint(
            queuePairs: connection.numbers(firstPacket: VerbsConnection.randomFirstPacket()), address: target.address,
            key: target.key)
    }

    deinit { connection.fence() }

    /// Connects to the peer's end, by the path of the other connections to that peer.
    package func connect(to peer: Endpoint) throws(FabricError) {
        try connection.connect(
            to: peer.queuePairs, from: memory.source.choice, by: memory.path,
            firstPacket: endpoint.queuePairs.firstPacket)
    }

    /// Writes a part of the buffer to the peer. The part must not change until the peer has it. Returns false if the connection has failed.
    package func write(_ range: Range<Int>, to peer: Endpoint) -> Bool {
        let target = RemoteAddress(address: peer.address, key: peer.key).advanced(by: range.lowerBound)
        return queue.withLock { queue in
            queue.takeCompletions()
            guard queue.makeRoom() else { return false }
            block.withBytes(range) { queue.post($0, key: pin.localKey, to: target, waking: true) }
            return true
        }
    }

    /// The progress of one end's writes.
    package enum WriteStatus: Sendable {
        case inFlight
        case arrived
        case failed
    }

    /// The progress of all writes of this end so far.
    package var writeStatus: WriteStatus {
        queue.withLock { queue in
            queue.takeCompletions()
            guard !queue.isBroken else { return .failed }
            return queue.isIdle ? .arrived : .inFlight
        }
    }

    /// The number of the peer's writes that are wholly in the buffer.
    package var arrived: UInt64 { arrivals.add(UInt64(connection.takeWakes()), ordering: .relaxed).newValue }
}
