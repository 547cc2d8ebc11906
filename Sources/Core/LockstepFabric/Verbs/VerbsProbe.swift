import CLockstep

/// A test of the path to a peer, in one direction. Each stream writes one word, and then several full packets.
///
/// A switch may carry less than both ports. The word then arrives and the full packets do not, which tells a path with a
/// small MTU from a dead path.
package struct VerbsProbe {
    /// The state of a probe that has not found the path dead.
    package enum Outcome: Sendable {
        case pending
        case arrived
        case fullPacketsLost
    }

    /// The size of the long write: four of the largest packets.
    private static let byteCount = 4 * 4096
    private static let writeSizes = [8, byteCount]
    /// The time limit, which leaves room for a retransmission by an adapter that waits half a second.
    private static let nanosecondsMax: Int64 = 1_000_000_000

    private let memory: VerbsMemory
    private let deadline: Int64
    /// The number of writes that have arrived, for each channel.
    private var arrived: [Int]

    /// Posts the writes. Both nodes must have connected, and this node must open no link before the probe has arrived.
    package init(_ memory: VerbsMemory) throws(FabricError) {
        for (number, connection) in memory.connections[...memory.messageNumber].enumerated() {
            // The rings hold only zeros so far.
            let start = number * VerbsStream.ringBytes
            for size in Self.writeSizes {
                try connection.probe(
                    with: memory.outboxes.region.peerRegion.bytes(start..<start + size),
                    key: memory.outboxes.keys.local,
                    to: memory.peerEndpoint.inboxes.advanced(by: start))
                memory.port.counters.addWrite(ofBytes: size, waking: false)
            }
        }
        self.memory = memory
        deadline = lockstep_monotonic_ns() + Self.nanosecondsMax
        arrived = Array(repeating: 0, count: memory.messageNumber + 1)
    }

    /// Takes the completions that have come, without blocking. Throws if not even a word gets through.
    package mutating func check() throws(FabricError) -> Outcome {
        let isLate = deadline <= lockstep_monotonic_ns()
        for (channel, connection) in zip(arrived.indices, memory.connections) {
            do {
                while try connection.takeProbe() {
                    arrived[channel] += 1
                    memory.port.counters.addCompletion()
                }
            } catch {
                guard arrived[channel] > 0 else { throw error }
                return .fullPacketsLost
            }
        }
        if arrived.allSatisfy({ $0 == Self.writeSizes.count }) { return .arrived }
        guard isLate else { return .pending }
        guard !arrived.contains(0) else {
            throw FabricError(
                """
                A test write over RDMA did not reach the peer within a second. Check that both hosts reach each other \
                over their RDMA addresses.
                """)
        }
        return .fullPacketsLost
    }
}
