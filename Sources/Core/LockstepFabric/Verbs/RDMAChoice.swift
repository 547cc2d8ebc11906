/// The port and address that a node uses, with the reason for the choice.
package struct RDMAChoice: Sendable, Equatable {
    package let port: RDMAPort
    package let address: RDMAAddress
    package let partition: RDMAPartition
    /// The reason for the choice, as readable text.
    package let reason: String
    private let host: String?

    /// Chooses among the ports of this host.
    ///
    /// - Parameters:
    ///   - device: The device to use; any if nil.
    ///   - number: The device's port to use; any if nil.
    ///   - host: The name or the IP address at which others reach this host. A port that has that address is preferred.
    ///   - settings: The GID index and the partition key that the port must have, if any.
    package init(
        among ports: [RDMAPort], device: String? = nil, port number: Int? = nil, reachedAt host: String? = nil,
        settings: VerbsSettings = VerbsSettings()
    ) throws(FabricError) {
        guard !ports.isEmpty else {
            throw FabricError(
                """
                This host has no RDMA device. Install rdma-core and load the device's driver, or use another fabric.
                """,
                isConfiguration: true
            )
        }
        let named = ports.filter { port in
            (device == nil || device == port.device) && (number == nil || number == port.number)
        }
        guard !named.isEmpty else {
            let names = ports.map { "\($0.device):\($0.number)" }.joined(separator: ", ")
            throw FabricError(
                "This host has no RDMA port \(device ?? "*"):\(number.map(String.init) ?? "*"). It has \(names).",
                isConfiguration: true
            )
        }
        let host = host.flatMap { Self.address(of: $0, among: named) }
        var refusals: [String] = []
        var best: RDMAChoice?
        for port in named {
            do {
                let choice = try RDMAChoice(port, reachedAt: host, settings: settings)
                if best.map({ $0.rank(at: host) < choice.rank(at: host) }) ?? true { best = choice }
            } catch {
                refusals.append(error.description)
            }
        }
        guard let best else {
            let isDown = named.contains { $0.transport == .infiniBand && !$0.isActive }
            throw FabricError(refusals.joined(separator: " "), isConfiguration: !isDown, isTemporary: isDown)
        }
        self = best
    }

    /// Chooses the best address and partition of one port.
    package init(
        _ port: RDMAPort, reachedAt host: String? = nil, settings: VerbsSettings = VerbsSettings()
    ) throws(FabricError) {
        try port.checkUsable(with: settings)
        self.port = port
        self.host = host
        address = try port.address(at: settings.gidIndex, reachedAt: host)
        partition = try port.partition(withKey: settings.partitionKey)
        let inPartition = partition == .standard ? "" : ", partition key \(RDMAPartition.text(partition.key))"
        reason = "\(port.device):\(port.number), address \(address.index): \(address.advantage)\(inPartition)"
    }

    /// Chooses again from the present tables of the port. The address stays if the port still has it, at whatever index.
    func renewed(with settings: VerbsSettings) throws(FabricError) -> RDMAChoice {
        let port = port.readAgain()
        var settings = settings
        if settings.gidIndex == nil {
            settings.gidIndex =
                port.addresses.first {
                    $0.bytes == address.bytes && $0.kind == address.kind && $0.interface == address.interface
                }?.index
        }
        return try RDMAChoice(port, reachedAt: host, settings: settings)
    }

    /// Returns the IP address of a host that one of some ports has for RoCE v2; nil if no port has such an address.
    private static func address(of host: String, among ports: [RDMAPort]) -> String? {
        let candidates = ports.flatMap(\.addresses).filter { $0.kind == .roceV2 }.map(\.text)
        // A host without RoCE does not wait for the DNS.
        return candidates.isEmpty ? nil : HostName.addresses(of: host).first(where: candidates.contains)
    }

    private func rank(at host: String?) -> Int { address.rank(at: host) }
}

extension RDMAPort {
    /// The highest priority of Ethernet, which is what a service level means in RoCE.
    private static let ethernetPriorityMax = 7

    private var name: String { "\(device):\(number)" }

    fileprivate func checkUsable(with settings: VerbsSettings) throws(FabricError) {
        switch transport {
        case .infiniBand:
            break
        case .iWARP:
            throw FabricError(
                """
                The RDMA port \(name) is iWARP, which Lockstep cannot connect. Switch the adapter to RoCE v2 if it \
                has that mode, or use TCP.
                """)
        case .proprietary:
            throw FabricError(
                """
                The RDMA port \(name) is Amazon's EFA or a similar device, which has no reliable connected queue pairs. \
                Use TCP.
                """)
        }
        guard isActive else {
            throw FabricError(
                """
                The RDMA port \(name) is down. Connect its cable and bring its network interface up. InfiniBand also \
                needs a subnet manager (opensm).
                """)
        }
        if linkLayer == .ethernet, let level = settings.serviceLevel, level > Self.ethernetPriorityMax {
            throw FabricError("`rdmaServiceLevel` is \(level); it must be 0 to 7 on the RoCE port \(name).")
        }
    }

    fileprivate func address(at index: Int?, reachedAt host: String?) throws(FabricError) -> RDMAAddress {
        let usable = addresses.filter { $0.rank(at: host) > 0 }
        guard let best = usable.max(by: { ($0.rank(at: host), $1.index) < ($1.rank(at: host), $0.index) }) else {
            throw FabricError(
                linkLayer == .ethernet
                    ? "The RDMA port \(name) has no RoCE v2 address. Give its network interface an IP address."
                    : "The RDMA port \(name) has no address. Run a subnet manager (opensm) in its network."
            )
        }
        guard let index else { return best }
        guard let named = usable.first(where: { $0.index == index }) else {
            let indices = usable.map { "\($0.index)" }.joined(separator: ", ")
            throw FabricError(
                "The RDMA port \(name) has no usable address at index \(index). Set `rdmaGidIndex` to one of \(indices)."
            )
        }
        return named
    }

    /// Returns the entry with the highest key, which prefers full membership, and then the default partition. So hosts
    /// agree although their tables have different orders.
    fileprivate func partition(withKey key: UInt16?) throws(FabricError) -> RDMAPartition {
        var candidates = partitions
        if let key { candidates.removeAll { !RDMAPartition.isSame($0.key, key) } }
        guard let best = candidates.max(by: { $0.key < $1.key }) else {
            let partition = key.map { "the partition \(RDMAPartition.text($0))" } ?? "any partition"
            throw FabricError(
                """
                The RDMA port \(name) is not in \(partition). Add the port to a partition in the subnet manager, or \
                change `rdmaPartitionKey`.
                """)
        }
        return best
    }
}

extension RDMAAddress {
    /// Ranks the address; 0 is unusable: RoCE v1 crosses no router, and its packets are not IP packets.
    fileprivate func rank(at host: String?) -> Int {
        switch kind {
        case .roceV1: 0
        case .roceV2 where text == host: 5
        case .roceV2: isLinkLocal ? 1 : isIPv4 ? 3 : 2
        case .infiniBand: 4
        }
    }

    fileprivate var advantage: String {
        switch kind {
        case .infiniBand: "InfiniBand"
        case .roceV1: "RoCE v1, which is not used"
        case .roceV2 where isLinkLocal: "RoCE v2 over \(text), for hosts of the same link only"
        case .roceV2 where isIPv4: "RoCE v2 over IPv4, \(text), which is routable"
        case .roceV2: "RoCE v2 over IPv6, \(text)"
        }
    }
}
