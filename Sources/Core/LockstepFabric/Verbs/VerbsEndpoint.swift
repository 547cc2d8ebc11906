import CLockstep

/// The data with which a node connects its queue pairs to a peer's, sent over the connection on which both have proved
/// that they know the cluster's key. All numbers are little-endian.
package struct VerbsEndpoint: Sendable, Equatable {
    /// Raised whenever the meaning of any byte changes.
    private static let version: UInt64 = 4
    /// The number of words before those of the queue pairs.
    private static let headWords = 11
    /// The sizes of a full packet that verbs know, in bytes.
    private static let packetSizes: Set<UInt64> = [256, 512, 1024, 2048, 4096]

    var isEthernet: Bool
    var gid: [UInt8]
    var lid: UInt16
    /// The bytes in the largest packet of the port.
    var mtu: UInt32
    /// The bytes in a full packet of these connections: a proposal in an offer, and the decision in its answer.
    var packetBytes: UInt32
    var partitionKey: UInt16
    /// True if packets from and to the port need a global route header.
    var needsGlobalHeader: Bool
    /// The location of the rings into which the other node writes its streams.
    var inboxes: RemoteAddress
    /// A random number for the tags of the frames in those rings. Its highest bit is set, so that no tag is 0.
    var secret: UInt64
    /// The number of the first packet on each connection.
    var firstPacket: UInt32
    /// The queue pairs of each channel, by its number, then those of the messages and of the blocks.
    var senders: [UInt32]
    var receivers: [UInt32]

    /// The bytes to send.
    package var bytes: [UInt8] {
        var words = [Self.version, isEthernet ? 1 : 0, UInt64(lid), UInt64(mtu), inboxes.address, secret]
        words += [UInt64(inboxes.key), UInt64(firstPacket), UInt64(packetBytes), UInt64(partitionKey)]
        words += [needsGlobalHeader ? 1 : 0]
        words += (senders + receivers).map { UInt64($0) }
        return words.flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> ($0 * 8)) } } + gid
    }

    /// Decodes the endpoint that a peer has sent.
    package init(_ bytes: [UInt8]) throws(FabricError) {
        let channels = (bytes.count - 16 - Self.headWords * 8) / 16
        let count = Self.headWords + 2 * channels
        guard bytes.count == count * 8 + 16, (2...PollerPartition.count + 3).contains(channels) else {
            throw FabricError(
                "A peer sent \(bytes.count) bytes for its RDMA address. Run one release on all nodes.")
        }
        let words = (0..<count).map { place in
            bytes[place * 8..<place * 8 + 8].reversed().reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
        }
        guard words[0] == Self.version else {
            throw FabricError("A peer's RDMA address has version \(words[0]). Run one release on all nodes.")
        }
        guard words[1] <= 1, words[2] <= UInt16.max, Self.packetSizes.contains(words[3]),
            Self.packetSizes.contains(words[8]), words[9] <= UInt16.max, words[10] <= 1,
            words[6...].allSatisfy({ $0 <= UInt32.max })
        else { throw FabricError("A peer sent an invalid RDMA address. Run one release on all nodes.") }
        isEthernet = words[1] == 1
        lid = UInt16(words[2])
        mtu = UInt32(words[3])
        inboxes = RemoteAddress(address: words[4], key: UInt32(words[6]))
        secret = words[5]
        firstPacket = UInt32(words[7])
        packetBytes = UInt32(words[8])
        partitionKey = UInt16(words[9])
        needsGlobalHeader = words[10] == 1
        let numbers = words[Self.headWords...].map { UInt32($0) }
        senders = Array(numbers.prefix(channels))
        receivers = Array(numbers.suffix(channels))
        gid = Array(bytes.suffix(16))
    }

    init(
        of source: VerbsSource, _ settings: VerbsSettings, inboxes: RemoteAddress, packetBytesMax: UInt32,
        connections: [VerbsConnection]
    ) {
        isEthernet = source.attributes.is_ethernet != 0
        gid = source.choice.address.bytes
        lid = source.attributes.lid
        mtu = source.attributes.mtu
        packetBytes = min(mtu, packetBytesMax)
        partitionKey = source.choice.partition.key
        // The traffic class is a field of that header.
        needsGlobalHeader = isEthernet || source.attributes.needs_global_header != 0 || settings.trafficClass != nil
        self.inboxes = inboxes
        secret = .random(in: 1 << 63 ... .max)
        firstPacket = VerbsConnection.randomFirstPacket()
        senders = connections.map(\.sender.number)
        receivers = connections.map(\.receiver.number)
    }

    /// Returns the numbers of the connection at an index.
    func numbers(at index: Int) -> VerbsConnection.Numbers {
        VerbsConnection.Numbers(sender: senders[index], receiver: receivers[index], firstPacket: firstPacket)
    }

    /// Throws if the ports would drop each other's packets because of their partition keys.
    func checkPartition(of peer: VerbsEndpoint) throws(FabricError) {
        let hasFullMember = (partitionKey | peer.partitionKey) & RDMAPartition.fullMember != 0
        guard RDMAPartition.isSame(partitionKey, peer.partitionKey), hasFullMember else {
            throw FabricError(
                """
                The InfiniBand partition keys \(RDMAPartition.text(partitionKey)) and \
                \(RDMAPartition.text(peer.partitionKey)) cannot communicate. Set `rdmaPartitionKey` on all nodes to a \
                partition of which their ports are full members.
                """,
                isConfiguration: true
            )
        }
    }
}
