import Foundation
import Testing

@testable import LockstepFabric

/// A host of its own, with one RDMA device: the test rig has several in one kernel.
struct VerbsHost {
    static let choices: [RDMAChoice] = RDMAPort.all().compactMap { try? RDMAChoice($0) }

    static var hasTwo: Bool { choices.count > 1 }
}

extension VerbsHost {
    /// The devices, each as if it were another port.
    static func choices(changing change: (inout RDMAPort) -> Void) throws -> [RDMAChoice] {
        try choices.map { choice in
            var port = choice.port
            change(&port)
            return try RDMAChoice(port)
        }
    }

    /// Opens a device, and serves its announcements until its last reference is released.
    static func open(
        _ index: Int, _ own: SharedMemoryRegion, _ settings: VerbsSettings = VerbsSettings(),
        _ choices: [RDMAChoice] = choices
    ) throws -> VerbsPort {
        let port = try VerbsPort(choices[index], own: own, settings: settings)
        let waker = port.waker
        Thread.detachNewThread { waker.serve() }
        let monitor = port.monitor
        Thread.detachNewThread { monitor.serve { _ in } }
        return port
    }

    /// The memory of each of two nodes, as the other sees it.
    static func pair(
        _ first: SharedMemoryRegion, _ second: SharedMemoryRegion, _ settings: VerbsSettings = VerbsSettings(),
        _ choices: [RDMAChoice] = choices
    ) throws -> [VerbsMemory] {
        let ports = try [open(0, first, settings, choices), open(1, second, settings, choices)]
        // Each host has a copy of the other's region.
        let memories = try [
            VerbsMemory(on: ports[1], size: regionSize, pollers: first.pollers),
            VerbsMemory(on: ports[0], size: regionSize, pollers: second.pollers),
        ]
        let offer = try VerbsEndpoint(memories[1].endpoint.bytes)
        try memories[1].connect(to: memories[0].accept(offer))
        return memories
    }

    /// Returns the kernel's report of the resources in use on all devices.
    static func resources() throws -> String { try run("rdma resource show") }

    /// Runs a line of the shell, and returns its output.
    @discardableResult
    static func run(_ command: String) throws -> String {
        let output = Pipe()
        let process = Process()
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = ["sh", "-c", command]
        process.standardOutput = output
        try process.run()
        let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        try #require(process.terminationStatus == 0, "\(command)")
        return text
    }
}
