@_spi(RawGroups) import Lockstep
import LockstepCertificates
import LockstepConsole
import LockstepFabric
import LockstepProcesses

/// A cluster of two nodes in this process, with which the doctor tries one fabric.
enum FabricTrial: String, CaseIterable {
    case sharedMemory = "shared memory"
    case tcp = "TCP, through the loopback network"
    case tls = "TCP with TLS"
    case verbs = "RDMA"

    private struct Counter: RawReceiver {
        var bytes = 0

        mutating func receive(_ message: RawMessage, _ bytes: RawSpan) { self.bytes += bytes.byteCount }
    }

    /// The number of timed messages. It is odd, so that one of the times is the median.
    private static let messageCount = 21
    private static let messageBytes = 100

    /// True if this build and this host support the fabric.
    var isAvailable: Bool {
        #if !TLS
            if self == .tls { return false }
        #endif
        // The findings about RDMA say why no port can be used.
        return self != .verbs || (try? RDMAChoice(among: RDMAPort.all())) != nil
    }

    /// Sends messages from one node to the other, and returns the median time of a message in nanoseconds.
    func run() async throws -> UInt64 {
        let folder = self == .tls ? try TemporaryFolder() : nil
        defer { withExtendedLifetime(folder) {} }
        let configurations = try configurations(certificatesIn: folder?.path)
        async let other = Node.join(configurations[1])
        let nodes = [try await Node.join(configurations[0]), try await other]
        let measurement = await Task { try await Self.measure(nodes) }.result
        for node in nodes { await node.leave() }
        return try measurement.get()
    }

    private func configurations(certificatesIn folder: String?) throws -> [NodeConfiguration] {
        let cluster = "doctor-\(UInt64.random(in: .min ... .max))"
        let key = ClusterKey.secret((0..<32).map { _ in .random(in: .min ... .max) })
        let seed = NodeAddress("127.0.0.1", port: .random(in: 20_000..<30_000))
        let term = CertificateTerm.range(days: 1)
        let authority = try folder.map { _ in try CertificateAuthority(of: cluster, valid: term) }
        return try ["a", "b"].enumerated().map { number, name in
            var configuration = NodeConfiguration(cluster: cluster, name: name, expecting: 2)
            // Long timeouts, so that a slow host is not mistaken for a broken fabric. RDMA locks the region in memory.
            configuration.failureTimeout = .seconds(10)
            configuration.joinTimeout = .seconds(20)
            configuration.key = key
            configuration.ringBytes = 1 << 16
            // Each NUMA node takes extents of its own.
            configuration.regionBytes = 64 << 20
            guard self != .sharedMemory else { return configuration }
            configuration.listen = number == 0 ? seed : NodeAddress(seed.host, port: 0)
            configuration.seeds = [seed]
            configuration.fabric = .tcp(.plaintext)
            if let folder, let authority {
                try authority.makeNode(NodeIdentity(cluster: cluster, name: name), in: "\(folder)/\(name)", valid: term)
                configuration.fabric = .tcp(.tls(.folder("\(folder)/\(name)")))
            } else if self == .verbs {
                // Both nodes choose the same device, because two adapters of a host may be in different networks.
                configuration.fabric = .verbs(.plaintext)
            }
            return configuration
        }
    }

    private static func measure(_ nodes: [Node]) async throws -> UInt64 {
        var groups: [RawGroup<Counter>] = []
        for node in nodes { groups.append(try await node.hostRaw("trial") { Counter() }) }
        var times: [Duration] = []
        for _ in 0..<messageCount {
            let start = ContinuousClock.now
            try await groups[0].send(byteCount: messageBytes) { _ in }
            times.append(.now - start)
        }
        // The second node has all earlier messages once it has delivered one of its own.
        try await groups[1].send(byteCount: messageBytes) { _ in }
        let received = try await groups[1].read { $0.bytes }
        let sent = (messageCount + 1) * messageBytes
        guard received == sent else { throw ProgramFailure("\(received) of \(sent) bytes have arrived.") }
        return UInt64(times.sorted()[messageCount / 2] / .nanoseconds(1))
    }
}
