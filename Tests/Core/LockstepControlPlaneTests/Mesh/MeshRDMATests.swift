import Foundation
import LockstepFabric
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures
@testable import LockstepNetwork

/// How two nodes agree on a transport when a device or a path has a fault.
@Suite("The mesh's choice between RDMA and TCP", .timeLimit(.minutes(1)))
struct MeshRDMATests {
    private let log = LogLines()

    @Test("Nodes fall back to TCP and log the reason when the RDMA device fails")
    func whereTheDeviceFailsTheyUseTCPAndSayWhy() async throws {
        let pair = try await members { .preferred($0) }
        pair[0].mesh.connect(to: pair[1].mesh.own)
        for member in pair {
            let reason = try await member.connection()
            #expect(reason.contains("RDMA device nobody cannot be opened"))
        }
        #expect(log.lines.count { $0.contains("RDMA is not used") } == 2)
    }

    @Test("Nodes fall back to TCP when their RDMA networks differ")
    func whereNothingLeadsToTheOtherTheyUseTCP() async throws {
        let pair = try await members(["00000000000000000000ffff0a4d0001", "fd770000000000000000000000000002"]) {
            .preferred($0)
        }
        pair[1].mesh.connect(to: pair[0].mesh.own)
        for member in pair { #expect(try await member.connection().contains("RoCE over IPv6")) }
    }

    /// Members without a majority send such messages while they reconnect.
    @Test("Messages sent before a connection is ready do not break it")
    func earlyMessagesDoNotBreakAConnection() async throws {
        let pair = try await members { .preferred($0) }
        let talk = Task {
            while !Task.isCancelled {
                for (one, other) in [(pair[0], pair[1]), (pair[1], pair[0])] {
                    one.mesh.send(1, [], to: other.mesh.own.id)
                }
                // More than the connection takes would end it.
                try await Task.sleep(for: .microseconds(100))
            }
        }
        defer { talk.cancel() }
        pair[0].mesh.connect(to: pair[1].mesh.own)
        for member in pair { _ = try await member.connection() }
    }

    @Test("A node that requires RDMA never falls back to TCP")
    func requiredRDMANeverFallsBackToTCP() async throws {
        for caller in 0...1 {
            let pair = try await members { $1 == "a" ? .required($0) : .preferred($0) }
            pair[caller].mesh.connect(to: pair[1 - caller].mesh.own)
            for member in pair { #expect(try await member.failure().contains("device nobody cannot be opened")) }
        }
        for caller in 0...1 {
            let pair = try await members { $1 == "a" ? .required($0) : .byName }
            pair[caller].mesh.connect(to: pair[1 - caller].mesh.own)
            #expect(try await pair[0].failure().contains("`.verbs` requires RDMA, but "))
        }
    }

    @Test("The default fabric uses RDMA, which is not encrypted, only in a cluster without TLS")
    func autoKeepsTLS() throws {
        let rig = try Rig()
        func use(_ fabric: FabricChoice) throws -> RDMAUse {
            try RDMAUse(rig.configuration("a", on: 1, fabric: fabric), own: .fresh(), logger: log.logger)
        }
        #expect(try use(.auto()).device == nil)
        #expect(try use(.auto(.plaintext)).device != nil)
        #expect(try use(.verbs()).device != nil)
    }

    @Test(
        "Nodes use the packets that the path carries in both directions, or else TCP", .serialized,
        arguments: [
            (1, 1500, "packets of 1024 bytes"), (2, 1500, "packets of 1024 bytes"), (2, 200, "256 bytes do not"),
        ])
    func smallMTU(host: Int, mtu: Int, reason: String) async throws {
        let rig = try Rig()
        try rig.hosts.begin(.smallMTU(host, bytes: mtu))
        defer { #expect(throws: Never.self) { try rig.hosts.end(.smallMTU(host, bytes: mtu)) } }
        let pair = try await members(in: rig)
        pair[0].mesh.connect(to: pair[1].mesh.own)
        for member in pair {
            let given = try await member.connection()
            #expect(given.contains(reason))
        }
    }

    @Test("Posts travel by RDMA, and only those that are sent beside the fabric arrive during an outage")
    func posts() async throws {
        let rig = try Rig(failureTimeout: .seconds(20))
        let pair = try await members(in: rig)
        pair[0].mesh.connect(to: pair[1].mesh.own)
        for member in pair { _ = try await member.connection() }
        try rig.hosts.begin(.cutOff(2))
        pair[0].mesh.send(1, [], to: pair[1].mesh.own.id)
        pair[0].mesh.sendPaced(2, [], to: pair[1].mesh.own.id)
        pair[0].mesh.sendBesideFabric(3, [], to: pair[1].mesh.own.id)
        #expect(try await pair[1].kinds(count: 1) == [3])
        try rig.hosts.end(.cutOff(2))
        #expect(try await pair[1].kinds(count: 3) == [3, 1, 2])
    }

    @Test(
        "Posts keep their order while two nodes return from TCP to RDMA, and the last post arrives before the goodbye")
    func orderAcrossSwitch() async throws {
        let rig = try Rig()
        try rig.hosts.begin(.cutOff(2))
        let pair = try await members(in: rig)
        pair[0].mesh.connect(to: pair[1].mesh.own)
        for member in pair {
            // The probe is lost if the kernel still knows the other host's hardware address. Otherwise connecting fails.
            let reason = try await member.connection()
            #expect(reason.contains("did not reach") || reason.contains("No RDMA connection can be made"))
        }
        try rig.hosts.end(.cutOff(2))
        var sent: UInt16 = 0
        func send() {
            sent &+= 1
            for place in 0...1 { pair[place].mesh.send(sent, [], to: pair[1 - place].mesh.own.id) }
        }
        // The steps of the switch queue behind the posts, and a slow machine would fall ever further behind a sender without a limit.
        let postsInFlightMax = 32
        for member in pair {
            while try await !member.connection().contains("packets of") {
                send()
                for receiver in pair { _ = try await receiver.kinds(count: Int(sent) - postsInFlightMax) }
                try await Task.sleep(for: .microseconds(500))
            }
        }
        send()
        #expect(try await pair[0].kinds(count: Int(sent)) == Array(1...sent))
        pair[0].mesh.send(sent + 1, [], to: pair[1].mesh.own.id)
        pair[0].mesh.disconnect(pair[1].mesh.own.id)
        #expect(try await pair[1].kinds(count: Int(sent) + 2) == Array(1...sent + 1) + [Member.disconnected])
    }

    @Test("A connection whose posts the device has given up ends, although TCP still works")
    func brokenPosts() async throws {
        let rig = try Rig()
        let pair = try await members(in: rig)
        pair[0].mesh.connect(to: pair[1].mesh.own)
        for member in pair { _ = try await member.connection() }
        try rig.hosts.begin(.cutOff(2))
        defer { #expect(throws: Never.self) { try rig.hosts.end(.cutOff(2)) } }
        pair[0].mesh.send(1, [], to: pair[1].mesh.own.id)
        for member in pair { #expect(try await member.kinds(count: 1) == [Member.disconnected]) }
    }

    @Test("A path that breaks each new connection is called at most twenty times a second")
    func renewalsPause() async throws {
        let pair = try await members { _ in .byName }
        let start = now()
        for _ in 0..<6 {
            pair[0].mesh.renew(pair[1].mesh.own)
            for member in pair { _ = try await member.connection() }
            for member in pair { member.forget() }
            pair[1].mesh.disconnect(pair[0].mesh.own.id)
            _ = try await pair[0].kinds(count: 1)
        }
        let pauses = (now() - start) / ControlLimit.retryNanosecondsMax
        #expect(pauses >= 5)
    }

    /// Returns two nodes that prefer RDMA, on the hosts 1 and 2.
    private func members(in rig: Rig) async throws -> [Member] {
        var pair: [Member] = []
        for name in (1...2).map(rig.hosts.device) {
            let region = SharedMemoryRegion.fresh()
            let choice = try RDMAChoice(among: rig.hosts.ports, device: name)
            let device = RDMADevice(
                choice, own: region, settings: VerbsSettings(givingUpAfter: rig.failureTimeout), logger: log.logger)
            pair.append(try await Member(name, in: rig.cluster, region, .preferred(device), log))
        }
        return pair
    }

    /// Nodes a and b as if they were on two hosts, with these addresses of their devices.
    private func members(
        _ gids: [String] = Array(repeating: "00000000000000000000ffff0a4d0001", count: 2),
        _ use: (_ device: RDMADevice, _ node: String) -> RDMAUse
    ) async throws -> [Member] {
        let cluster = freshCluster()
        var members: [Member] = []
        for (name, gid) in zip(["a", "b"], gids) {
            let region = SharedMemoryRegion.fresh()
            let device = RDMADevice(try choice(gid), own: region, settings: VerbsSettings(), logger: log.logger)
            members.append(try await Member(name, in: cluster, region, use(device, name), log))
        }
        return members
    }

    private func members(_ use: (RDMADevice) -> RDMAUse) async throws -> [Member] {
        try await members { device, _ in use(device) }
    }

    private func members(_ gids: [String], _ use: (RDMADevice) -> RDMAUse) async throws -> [Member] {
        try await members(gids) { device, _ in use(device) }
    }

    /// Returns the choice of a made-up device, described as the kernel would show it.
    private func choice(_ gid: String) throws -> RDMAChoice {
        let root = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
        defer { try? FileManager.default.removeItem(at: root) }
        let groups = stride(from: 0, to: 32, by: 4).map { String(gid.dropFirst($0).prefix(4)) }
        let texts = [
            "node_type": "1: CA", "ports/1/state": "4: ACTIVE", "ports/1/link_layer": "Ethernet",
            "ports/1/gids/0": groups.joined(separator: ":"), "ports/1/gid_attrs/types/0": "RoCE v2",
        ]
        for (path, text) in texts {
            let file = root.appending(path: "nobody/\(path)")
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data("\(text)\n".utf8).write(to: file)
        }
        return try RDMAChoice(among: RDMAPort.all(in: root.path))
    }

    /// A mesh and the outcome of its connection attempt.
    private final class Member: Sendable {
        /// Stands for the end of the connection among the kinds of the posts.
        static let disconnected: UInt16 = 0

        let mesh: Mesh
        private let outcome: Outcome

        private final class Outcome: Sendable {
            let text = Mutex<(isConnected: Bool, String)?>(nil)
            let kinds = Mutex<[UInt16]>([])
        }

        init(
            _ name: String, in cluster: String, _ region: SharedMemoryRegion, _ rdma: RDMAUse, _ log: LogLines
        ) async throws {
            let endpoint = try await StreamEndpoint(
                at: NodeAddress("127.0.0.1", port: 0), .test(), logger: log.logger)
            var traits = NodeTraits()
            traits.rdma = rdma.device?.reach
            let node = MeshNode(
                name: name, incarnation: .random(in: 1 ... .max), process: getpid(), regionSize: region.region.size,
                traits: traits, address: endpoint.address)
            let outcome = Outcome()
            self.outcome = outcome
            mesh = try Mesh(
                MeshPlan(
                    cluster: cluster, key: .test, own: node, region: try Descriptor(copying: region.descriptor),
                    handler: { event in
                        if case .disconnected = event { outcome.kinds.withLock { $0.append(Self.disconnected) } }
                        if case .message(_, let kind, _, _) = event { outcome.kinds.withLock { $0.append(kind) } }
                        let text: (Bool, String)? =
                            switch event {
                            case .connected(_, is TCPMemory, let reason), .connected(_, is VerbsMemory, let reason):
                                (true, reason)
                            case .failed(_, .refused(let sentence)): (false, sentence)
                            case .failed(_, .unmappable(let error)): (false, "\(error)")
                            default: nil
                            }
                        if let text { outcome.text.withLock { $0 = text } }
                    },
                    logger: log.logger,
                    network: MeshNetwork(endpoint: endpoint, region: region, sharesMemory: false, rdma: rdma)))
        }

        deinit { mesh.close() }

        /// Forgets all earlier events.
        func forget() {
            outcome.text.withLock { $0 = nil }
            outcome.kinds.withLock { $0 = [] }
        }

        /// Returns the reason for the fabric that connects the node.
        func connection() async throws -> String { try await text(connected: true) }

        /// Returns the kinds of the posts that have arrived, as soon as there are so many.
        func kinds(count: Int) async throws -> [UInt16] {
            while outcome.kinds.withLock(\.count) < count { try await Task.sleep(for: .milliseconds(1)) }
            return outcome.kinds.withLock(\.self)
        }

        /// Why nothing does.
        func failure() async throws -> String { try await text(connected: false) }

        private func text(connected isConnected: Bool) async throws -> String {
            while true {
                if let (isReallyConnected, text) = outcome.text.withLock(\.self) {
                    #expect(isReallyConnected == isConnected)
                    return text
                }
                try await Task.sleep(for: .milliseconds(1))
            }
        }
    }
}
