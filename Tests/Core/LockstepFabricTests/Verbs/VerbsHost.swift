import Foundation
import Testing

@testable import LockstepFabric
@testable import LockstepFixtures

/// The ports and connections of hosts with one RDMA device each.
enum VerbsHost {
    /// The hosts of the tests that cause no fault.
    static let shared = Result { try RDMAHosts() }

    /// The devices, each as if it were another port.
    static func choices(of hosts: RDMAHosts? = nil, changing change: (inout RDMAPort) -> Void = { _ in }) throws
        -> [RDMAChoice]
    {
        try (hosts ?? shared.get()).ports.map { port in
            var port = port
            change(&port)
            return try RDMAChoice(port)
        }
    }

    /// Opens a device, and serves its events until its last reference is released.
    static func open(
        _ index: Int, _ own: SharedMemoryRegion, _ settings: VerbsSettings = VerbsSettings(),
        _ choices: [RDMAChoice]? = nil, report: @escaping @Sendable (VerbsMonitor.Report) -> Void = { _ in }
    ) throws -> VerbsPort {
        let port = try VerbsPort(
            (choices ?? self.choices())[index], own: own, settings: settings,
            startingThreadsWith: { body in
                Thread.detachNewThread(body)
                return true
            }, report: report)
        Thread.detachNewThread { [monitor = port.monitor] in monitor.serve() }
        return port
    }

    /// The memory of each of two nodes, as the other sees it.
    static func pair(
        _ first: SharedMemoryRegion, _ second: SharedMemoryRegion, _ settings: VerbsSettings = VerbsSettings(),
        _ choices: [RDMAChoice]? = nil, report: @escaping @Sendable (VerbsMonitor.Report) -> Void = { _ in }
    ) throws -> [VerbsMemory] {
        let ports = try [open(0, first, settings, choices, report: report), open(1, second, settings, choices)]
        // Each host has a copy of the other's region.
        let memories = try [
            VerbsMemory(on: ports[1], size: first.region.size, pollers: first.pollers),
            VerbsMemory(on: ports[0], size: first.region.size, pollers: second.pollers),
        ]
        let offer = try VerbsEndpoint(memories[1].endpoint.bytes)
        try memories[1].connect(to: memories[0].accept(offer))
        return memories
    }
}
