import Glibc
import LockstepFabric
import Logging
import Synchronization

/// A node's RDMA device, through which it reaches the memory of peers. It is opened when the first peer needs it, since
/// all of the node's memory is locked from then on.
package final class RDMADevice: Sendable {
    let choice: RDMAChoice
    /// The description of the device that other nodes receive.
    package let reach: RDMAReach
    private let own: SharedMemoryRegion
    private let settings: VerbsSettings
    private let logger: Logger

    private let port = Mutex<VerbsPort?>(nil)

    init(_ choice: RDMAChoice, own: SharedMemoryRegion, settings: VerbsSettings, logger: Logger) {
        self.choice = choice
        reach = RDMAReach(choice)
        self.own = own
        self.settings = settings
        self.logger = logger
    }

    /// The counts of the node's requests to the device; nil until it is opened.
    var counts: VerbsCounts? { port.withLock { $0?.counts } }

    /// Opens the device, unless it is open and works. Until the port is released, one thread turns the device's completions
    /// into wake-ups, and another thread handles its events.
    @discardableResult
    func open() throws(FabricError) -> VerbsPort {
        try port.withLock { port throws(FabricError) in
            if let port, !port.monitor.hasDeviceFailed { return port }
            let opened = try VerbsPort(choice, own: own, settings: settings)
            do {
                let waker = opened.waker
                _ = try BlockingThread(name: "lockstep-rdma") { waker.serve() }
                _ = try BlockingThread(name: "lockstep-events") { [monitor = opened.monitor, logger, choice] in
                    monitor.serve { event in
                        logger.warning(
                            "the RDMA device reports an event",
                            metadata: ["device": "\(choice.port.device)", "event": "\(event)"])
                    }
                }
            } catch {
                throw FabricError("\(error)")
            }
            logger.notice(
                "RDMA locks the region of this node in memory, and a copy of the region of each peer",
                metadata: ["device": "\(choice.port.device)", "regionBytes": "\(own.region.size)"])
            port = opened
            return opened
        }
    }

    /// Creates the RDMA memory for a peer. The call blocks while memory is pinned.
    func memory(of node: MeshNode, packetBytesMax: UInt32 = .max) throws(FabricError) -> VerbsMemory {
        try VerbsMemory(on: open(), size: node.regionSize, pollers: node.traits.pollers, packetBytesMax: packetBytesMax)
    }
}

/// A node's policy for using RDMA.
package enum RDMAUse: Sendable {
    /// Never uses RDMA, for the given reason.
    case never(because: String)
    /// Uses RDMA where it reaches the peer, and TCP otherwise.
    case preferred(RDMADevice)
    /// Uses only RDMA, and never falls back to TCP.
    case required(RDMADevice)

    static let byName = RDMAUse.never(because: "it is asked for by name")

    package var device: RDMADevice? {
        switch self {
        case .never: nil
        case .preferred(let device), .required(let device): device
        }
    }

    var isRequired: Bool { if case .required = self { true } else { false } }

    /// Returns the reason why RDMA does not reach a node; nil if it should.
    func obstacle(to node: MeshNode) -> String? {
        switch self {
        case .never(let reason): return reason
        case .preferred(let device), .required(let device):
            guard let reach = node.traits.rdma else {
                return "the node \"\(node.name)\" offers no RDMA, and this one has \(device.choice.port.device)"
            }
            return device.reach.obstacle(to: reach).map { "the node \"\(node.name)\" is unreachable over RDMA: \($0)" }
        }
    }
}

extension RDMAUse {
    /// Chooses the use of RDMA from a configuration and the devices of this host.
    ///
    /// - Throws: If a device is asked for by name and cannot be used.
    package init(
        _ configuration: NodeConfiguration, own: SharedMemoryRegion, logger: Logger,
        ports readPorts: () -> [RDMAPort] = { RDMAPort.all() }
    ) throws(FabricError) {
        var settings = configuration.verbsSettings
        let host = configuration.listen?.host
        switch configuration.fabric {
        case .sharedMemory, .tcp:
            self = .byName
        case .verbs(let device, let port, _):
            settings.lockedBytesMax = Self.memoryBytes(of: configuration)
            let choice = try RDMAChoice(
                among: readPorts(), device: device, port: port, reachedAt: host, settings: settings)
            let device = RDMADevice(choice, own: own, settings: settings, logger: logger)
            // Opened now, so that a fault shows before other nodes wait for this one.
            try device.open()
            self = .required(device)
        case .auto:
            let ports = readPorts()
            guard !ports.isEmpty else {
                self = .never(because: "this host has no RDMA device")
                return
            }
            // The operator has not asked for RDMA, so it must not take the memory that the replicas need.
            settings.lockedBytesMax = Self.memoryBytes(of: configuration) / 4
            do throws(FabricError) {
                let choice = try RDMAChoice(among: ports, reachedAt: host, settings: settings)
                try Self.checkRoom(for: configuration, within: settings.lockedBytesMax)
                if let error = VerbsLibrary.loadError { throw error }
                self = .preferred(RDMADevice(choice, own: own, settings: settings, logger: logger))
            } catch {
                logger.warning("RDMA is not used", metadata: ["because": "\(error)"])
                self = .never(because: error.description)
            }
        }
    }

    /// Returns the least of the host's memory, the limit of the control group, and the node's own limit.
    private static func memoryBytes(of configuration: NodeConfiguration) -> Int {
        let physical = sysconf(Int32(_SC_PHYS_PAGES)) * Int(getpagesize())
        return min(physical, ResidentMemory.limitBytes() ?? .max, configuration.memoryLimitBytes ?? .max)
    }

    private static func checkRoom(for configuration: NodeConfiguration, within limit: Int) throws(FabricError) {
        let needed = configuration.regionBytes * configuration.expecting
        guard needed < limit else {
            throw FabricError(
                """
                RDMA would lock \(needed >> 20) MiB, and the fabric `.auto()` locks less than a quarter of the node's \
                memory, which is \(limit >> 20) MiB. Lower `regionBytes` on all nodes, or choose the fabric `.verbs()`.
                """)
        }
    }
}

extension NodeStatus.RDMA {
    /// Nil if the device is not open.
    package init?(_ device: RDMADevice) {
        guard let counts = device.counts else { return nil }
        let port = device.choice.port
        self.init(
            device: port.device, port: port.number, requests: counts.requests, doorbells: counts.doorbells,
            completions: counts.completions, wakes: counts.wakes, staged: counts.staged)
    }
}
