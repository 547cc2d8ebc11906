import LockstepFabric
import Synchronization

/// A node's RDMA device, through which it reaches the memory of peers. It is opened when the first peer needs it, since
/// all of the node's memory is locked from then on.
final class RDMADevice: Sendable {
    let choice: RDMAChoice
    /// The description of the device that other nodes receive.
    let reach: RDMAReach
    private let own: SharedMemoryRegion
    private let settings: VerbsSettings

    private let port = Mutex<VerbsPort?>(nil)

    init(_ choice: RDMAChoice, own: SharedMemoryRegion, settings: VerbsSettings) {
        self.choice = choice
        reach = RDMAReach(choice)
        self.own = own
        self.settings = settings
    }

    /// The counts of the node's requests to the device; nil until it is opened.
    var counts: VerbsCounts? { port.withLock { $0?.counts } }

    /// Opens the device, unless it is open. A separate thread turns the device's events into wake-ups until the port is
    /// released.
    @discardableResult
    func open() throws(FabricError) -> VerbsPort {
        try port.withLock { port throws(FabricError) in
            if let port { return port }
            let opened = try VerbsPort(choice, own: own, settings: settings)
            do {
                let waker = opened.waker
                _ = try BlockingThread(name: "lockstep-rdma") { waker.serve() }
            } catch {
                throw FabricError("\(error)")
            }
            port = opened
            return opened
        }
    }

    /// Creates the RDMA memory for a peer with the given region size and number of pollers.
    func memory(size: Int, pollers: Int) throws(FabricError) -> VerbsMemory {
        try VerbsMemory(on: open(), size: size, pollers: pollers)
    }
}

/// A node's policy for using RDMA.
enum RDMAUse: Sendable {
    /// Never uses RDMA, for the given reason.
    case never(because: String)
    /// Uses RDMA where it reaches the peer, and TCP otherwise.
    case preferred(RDMADevice)
    /// Uses only RDMA, and never falls back to TCP.
    case required(RDMADevice)

    static let byName = RDMAUse.never(because: "it is asked for by name")

    var device: RDMADevice? {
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
    init(_ configuration: NodeConfiguration, own: SharedMemoryRegion) throws(FabricError) {
        let settings = VerbsSettings(givingUpAfter: configuration.failureTimeout)
        let host = configuration.listen?.host
        switch configuration.fabric {
        case .sharedMemory, .tcp:
            self = .byName
        case .verbs(let device, let port, _):
            let choice = try RDMAChoice(among: RDMAPort.all(), device: device, port: port, reachedAt: host)
            let device = RDMADevice(choice, own: own, settings: settings)
            // Opened now, so that a fault shows before other nodes wait for this one.
            try device.open()
            self = .required(device)
        case .auto:
            let ports = RDMAPort.all()
            if let flaw = VerbsLibrary.flaw, !ports.isEmpty {
                self = .never(because: flaw.description)
                return
            }
            do {
                self = .preferred(
                    RDMADevice(try RDMAChoice(among: ports, reachedAt: host), own: own, settings: settings))
            } catch {
                self = .never(because: ports.isEmpty ? "this host has no RDMA device" : error.description)
            }
        }
    }
}
