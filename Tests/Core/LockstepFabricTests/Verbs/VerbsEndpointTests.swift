import Testing

@testable import LockstepFabric

@Suite("The encoding of RDMA endpoints")
struct VerbsEndpointTests {
    /// Version, Ethernet, LID, MTU, inboxes, secret, key, first packet, packet size, partition key, global header,
    /// and two queue pairs a channel.
    private let words: [UInt64] = [4, 1, 3, 1024, 0x7F00_0000_0000, 1 << 63, 77, 5, 512, 0xFFFF, 1, 11, 12, 13, 14]

    func bytes(_ change: (inout [UInt64]) -> Void = { _ in }) -> [UInt8] {
        var words = words
        change(&words)
        let gid = [UInt8](1...16)
        return words.flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> ($0 * 8)) } } + gid
    }

    @Test("An RDMA endpoint survives a round trip through its bytes")
    func roundTrip() throws {
        let endpoint = try VerbsEndpoint(bytes())
        #expect(endpoint.bytes == bytes())
        #expect(endpoint.isEthernet && endpoint.lid == 3 && endpoint.mtu == 1024)
        #expect(endpoint.senders == [11, 12] && endpoint.receivers == [13, 14])
        #expect(endpoint.gid == [UInt8](1...16))
    }

    @Test("Ports in different partitions, or two limited members, are refused")
    func partitions() throws {
        func endpoint(_ key: UInt64) throws -> VerbsEndpoint { try VerbsEndpoint(bytes { $0[9] = key }) }
        try endpoint(0x8001).checkPartition(of: endpoint(0x0001))
        #expect(throws: FabricError.self) { try endpoint(0x8001).checkPartition(of: endpoint(0x8002)) }
        #expect(throws: FabricError.self) { try endpoint(0x7FFF).checkPartition(of: endpoint(0x7FFF)) }
    }

    @Test("A malformed RDMA endpoint is rejected")
    func refused() {
        #expect(throws: FabricError.self) { try VerbsEndpoint([]) }
        #expect(throws: FabricError.self) { try VerbsEndpoint(bytes().dropLast()) }
        #expect(throws: FabricError.self) { try VerbsEndpoint(bytes() + [0]) }
        let wrong: [(Int, UInt64)] = [
            (0, 1), (1, 2), (2, 1 << 16), (3, 128), (3, 8192), (6, 1 << 32), (7, 1 << 32), (11, 1 << 32),
            (8, 1000), (9, 1 << 16), (10, 2),
        ]
        for (place, value) in wrong {
            #expect(throws: FabricError.self) { try VerbsEndpoint(bytes { $0[place] = value }) }
        }
    }
}
