import CLockstep
import Foundation
import Testing

@testable import LockstepFabric

@Suite("The RDMA ports of real hosts")
struct RDMAHostTests {
    @Test("An InfiniBand port is used, without its empty addresses", arguments: ["mlx4-infiniband", "mlx5-infiniband"])
    func infiniBand(name: String) throws {
        let choice = try DumpedHost(name).choose()
        #expect(choice.port.addresses.map(\.index) == [0])
        #expect(RDMAReach(choice).network == .infiniBand)
        #expect(choice.partition.isFullMember)
    }

    @Test("A RoCE port uses its RoCE v2 address over IPv4", arguments: [("mlx5-roce", 7), ("irdma-roce", 1)])
    func roce(name: String, index: Int) throws {
        let address = try DumpedHost(name).choose().address
        #expect(address.index == index && address.text == "192.0.2.1")
    }

    @Test("An EFA device is refused by its name")
    func efa() {
        let error = #expect(throws: FabricError.self) { try DumpedHost("efa").choose() }
        #expect(error?.description.contains("EFA") == true)
    }

    @Test("A partition with full membership is found at any index, unless the settings name another")
    func partitions() throws {
        let host = try DumpedHost("mlx5-infiniband")
        try host.write("mlx5_0/ports/1/pkeys/0:0x7fff")
        try host.write("mlx5_0/ports/1/pkeys/1:0x8001")
        #expect(try host.choose().partition == RDMAPartition(index: 1, key: 0x8001))
        #expect(try host.choose { $0.partitionKey = 0xFFFF }.partition.index == 0)
        #expect(throws: FabricError.self) { try host.choose { $0.partitionKey = 0x8002 } }
    }

    @Test("A GID index or a service level is used or refused")
    func settings() throws {
        let host = try DumpedHost("mlx5-roce")
        #expect(try host.choose { $0.gidIndex = 5 }.address.index == 5)
        let error = #expect(throws: FabricError.self) { try host.choose { $0.gidIndex = 6 } }
        #expect(error?.description.hasSuffix("one of 5, 7.") == true)
        #expect(throws: FabricError.self) { try host.choose { $0.serviceLevel = 8 } }
    }

    @Test("A node follows its address to another index")
    func movedAddress() throws {
        let host = try DumpedHost("mlx5-roce")
        defer { withExtendedLifetime(host) {} }
        let choice = try host.choose()
        try host.write("mlx5_0/ports/1/gids/7:0000:0000:0000:0000:0000:ffff:c000:0202")
        try host.write("mlx5_0/ports/1/gids/9:0000:0000:0000:0000:0000:ffff:c000:0201")
        try host.write("mlx5_0/ports/1/gid_attrs/types/9:RoCE v2")
        try host.write("mlx5_0/ports/1/gid_attrs/ndevs/9:net1")
        #expect(try choice.renewed(with: VerbsSettings()).address.index == 9)
    }

    @Test("An InfiniBand path has the partition, the priority, and a global header if either port needs one")
    func path() throws {
        let host = try DumpedHost("mlx5-infiniband")
        try host.write("mlx5_0/ports/1/pkeys/2:0x8002")
        let choice = try host.choose()
        let global = try VerbsEndpoint(VerbsEndpointTests().bytes { $0[1] = 0 })
        var local = global
        local.needsGlobalHeader = false
        let route = VerbsRoute(serviceLevel: 1, trafficClass: 2, lid: 3)
        var settings = VerbsSettings()
        let plain = route.path(from: local, at: choice, to: local, settings)
        #expect(plain.is_global == 0 && plain.pkey_index == 2)
        #expect(plain.service_level == 1 && plain.traffic_class == 2)
        settings.serviceLevel = 5
        settings.trafficClass = 106
        for (own, peer) in [(local, global), (global, local)] {
            let path = route.path(from: own, at: choice, to: peer, settings)
            #expect(path.is_global == 1)
            #expect(path.service_level == 5 && path.traffic_class == 106)
        }
    }
}

/// The kernel's files of a host in `Tests/Core/RDMAHosts`.
private final class DumpedHost {
    private let root = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)

    init(_ name: String) throws {
        let dump = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../../RDMAHosts/\(name).txt")
        for line in try String(contentsOf: dump, encoding: .utf8).split(separator: "\n") where !line.hasPrefix("#") {
            try write(line)
        }
    }

    deinit { try? FileManager.default.removeItem(at: root) }

    /// Writes the file that a line of a dump describes.
    func write(_ line: Substring) throws {
        let parts = line.split(separator: ":", maxSplits: 1)
        let file = root.appending(path: parts[0])
        try FileManager.default.createDirectory(at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data("\(parts[1])\n".utf8).write(to: file)
    }

    func choose(_ change: (inout VerbsSettings) -> Void = { _ in }) throws -> RDMAChoice {
        var settings = VerbsSettings()
        change(&settings)
        return try RDMAChoice(among: RDMAPort.all(in: root.path), settings: settings)
    }
}
