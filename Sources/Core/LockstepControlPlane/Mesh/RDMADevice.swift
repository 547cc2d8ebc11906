import CLockstep
import LockstepFabric
import Logging
import Synchronization

/// A node's RDMA device, through which it reaches the memory of peers. It is opened when the first peer needs it.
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

    /// Opens the device, unless it is open and works. Until the port is released, a thread handles the device's events.
    @discardableResult
    func open() throws(FabricError) -> VerbsPort {
        try port.withLock { port throws(FabricError) in
            if let port, !port.monitor.hasDeviceFailed { return port }
            let opened = try VerbsPort(
                choice, own: own, settings: settings,
                startingThreadsWith: BlockingThread.startRelay,
                report: { [logger, device = choice.port.device] in Self.log($0, of: device, to: logger) })
            do {
                _ = try BlockingThread(name: "lockstep-events") { [monitor = opened.monitor] in monitor.serve() }
            } catch {
                throw FabricError("\(error)")
            }
            port = opened
            return opened
        }
    }

    private static func log(_ report: VerbsMonitor.Report, of device: String, to logger: Logger) {
        switch report {
        case .deviceEvent(let name):
            logger.warning("the RDMA device reports an event", metadata: ["device": "\(device)", "event": "\(name)"])
        case .brokenLink(let reason):
            logger.warning("an RDMA link has broken", metadata: ["device": "\(device)", "because": "\(reason)"])
        case .pinFailure(let reason):
            logger.warning(
                "large values and states are copied, because their buffers cannot be registered for RDMA",
                metadata: ["device": "\(device)", "because": "\(reason)"])
        }
    }

    /// Creates the RDMA memory for a peer. The call blocks while the device makes its queue pairs.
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
    package init(_ configuration: NodeConfiguration, own: SharedMemoryRegion, logger: Logger) throws(FabricError) {
        switch configuration.fabric {
        case .sharedMemory, .tcp:
            self = .byName
        case .auto(.tls):
            self = .never(because: "the cluster uses TLS, and RDMA is not encrypted")
        case .verbs:
            guard let device = try Self.device(for: configuration, own: own, logger: logger) else {
                preconditionFailure("a checked configuration with the fabric `.verbs` has an address")
            }
            // Opened now, so that a fault shows before other nodes wait for this one.
            try device.open()
            self = .required(device)
        case .auto(.plaintext):
            do throws(FabricError) {
                let device = try Self.device(for: configuration, own: own, logger: logger)
                self = device.map(Self.preferred) ?? .never(because: "this host has no RDMA device")
            } catch {
                logger.warning("RDMA is not used", metadata: ["because": "\(error)"])
                self = .never(because: error.description)
            }
        }
    }

    private static func device(for configuration: NodeConfiguration, own: SharedMemoryRegion, logger: Logger)
        throws(FabricError) -> RDMADevice?
    {
        guard let choice = try configuration.chooseRDMAPort() else { return nil }
        if let error = VerbsLibrary.loadError { throw error }
        var settings = configuration.verbsSettings
        if configuration.rdmaStandIn == nil {
            // Twice the rings of all peers, because a connection is replaced before its rings are freed.
            let bytes = 2 * VerbsMemory.lockedBytes(pollers: own.pollers) * max(1, configuration.expecting - 1)
            try checkLockLimit(allows: bytes)
            settings.ringReserveBytes = bytes
        }
        return RDMADevice(choice, own: own, settings: settings, logger: logger)
    }

    private static func checkLockLimit(allows bytes: Int) throws(FabricError) {
        guard lockstep_memory_may_lock(bytes) != 0 else { return }
        throw FabricError(
            """
            RDMA locks up to \(bytes >> 20) MiB for the rings of this node's peers, and this process may lock less. Raise the \
            limit with `ulimit -l unlimited`, or with LimitMEMLOCK=infinity in the systemd unit.
            """, isConfiguration: true)
    }
}

extension NodeStatus.RDMA {
    /// Nil if the device is not open.
    package init?(_ device: RDMADevice) {
        guard let counts = device.counts else { return nil }
        let port = device.choice.port
        self.init(
            device: port.device, port: port.number, requests: counts.requests, bytes: counts.bytes,
            completions: counts.completions, wakes: counts.wakes, promises: counts.promises,
            registrations: counts.registrations)
    }
}
