import CLockstepVerbsStandIn
import Foundation
import LockstepFabric
import Testing

/// The hosts 1 to 3, each with an RDMA device: the soft-RoCE devices of the rig, and elsewhere imitated devices of this instance alone.
///
/// `@unchecked Sendable`: the imitated devices have a lock.
final class RDMAHosts: @unchecked Sendable {
    /// A fault of the network.
    enum Fault: Sendable {
        case cutOff(Int)
        /// Two hosts do not hear each other, and the third hears both.
        case cutBetween(Int, Int)
        /// A switch silently drops larger packets on their way to a host.
        case smallMTU(Int, bytes: Int)
    }

    /// True in the rig, whose devices also connect several processes.
    static var areEmulated: Bool { !lockstep_stand_in_is_used() }

    /// The folder that describes the imitated devices as the kernel would; nil in the rig.
    let standInFolder: String?
    /// The first three bytes of the hosts' addresses.
    private let network: String
    private var standIns: [OpaquePointer] = []

    init() throws {
        guard !Self.areEmulated else {
            standInFolder = nil
            network = "10.77.0"
            return
        }
        let bytes = [127, UInt8.random(in: 1...254), .random(in: 0...255)]
        let folder = FileManager.default.temporaryDirectory.appending(path: "lockstep-rdma-\(UUID())")
        network = bytes.map(String.init).joined(separator: ".")
        standInFolder = folder.path
        for host in 1...3 {
            standIns.append(lockstep_stand_in_add(device(of: host)))
            let gid = String(format: "0000:0000:0000:0000:0000:ffff:%02x%02x:%02x%02x", 127, bytes[1], bytes[2], host)
            let texts = [
                "node_type": "1: CA", "ports/1/state": "4: ACTIVE", "ports/1/link_layer": "Ethernet",
                "ports/1/gids/0": gid, "ports/1/gid_attrs/types/0": "RoCE v2",
            ]
            for (path, text) in texts {
                let file = folder.appending(path: "\(device(of: host))/\(path)")
                try FileManager.default.createDirectory(
                    at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
                try Data("\(text)\n".utf8).write(to: file)
            }
        }
    }

    deinit {
        // A temporary folder that stays does no harm.
        if let standInFolder { try? FileManager.default.removeItem(atPath: standInFolder) }
    }

    var ports: [RDMAPort] { RDMAPort.all(in: standInFolder ?? RDMAPort.kernelFolder) }

    func device(of host: Int) -> String { standInFolder == nil ? "rdma\(host)" : "stand-in-\(network).\(host)" }

    func address(of host: Int) -> String { "\(network).\(host)" }

    func begin(_ fault: Fault) throws { try set(fault, isPresent: true) }

    func end(_ fault: Fault) throws { try set(fault, isPresent: false) }

    private func set(_ fault: Fault, isPresent: Bool) throws {
        switch fault {
        case .cutOff(let host):
            try change([host], by: isPresent ? "cut_off" : "heal") { $0.is_cut_off = isPresent }
        case .cutBetween(let one, let other):
            try change([one, other], by: isPresent ? "cut_between" : "heal_between") { $0.is_isolated = isPresent }
        case .smallMTU(let host, let bytes):
            try change([host], by: isPresent ? "limit_packets_to" : "lift_limit", "\(bytes)") {
                $0.packet_bytes_max = isPresent ? UInt32(bytes) : 0
            }
        }
    }

    /// Runs a function of the rig for some hosts, or changes the faults of their imitated devices.
    private func change(
        _ hosts: [Int], by function: String, _ argument: String = "",
        or change: (inout lockstep_stand_in_faults) -> Void
    ) throws {
        guard Self.areEmulated else { return hosts.forEach { changeFaults(of: $0, change) } }
        try Self.run(". /run/rig/hosts; \(function) \(hosts.map(String.init).joined(separator: " ")) \(argument)")
    }

    /// Takes the right to open an imitated device from this process.
    func forbid(_ host: Int) { changeFaults(of: host) { $0.is_forbidden = true } }

    /// Changes the faults of an imitated device, and places the writes that it has kept back.
    func changeFaults(of host: Int, _ change: (inout lockstep_stand_in_faults) -> Void) {
        var faults = lockstep_stand_in_get_faults(standIns[host - 1])
        change(&faults)
        lockstep_stand_in_set_faults(standIns[host - 1], faults)
    }

    /// The bytes that all devices have locked. In the rig, those of this process.
    var lockedBytes: Int {
        get throws {
            guard Self.areEmulated else { return standIns.map(lockstep_stand_in_registered_bytes).reduce(0, +) }
            let kibibytes = try Self.run("awk '/^VmPin/ { printf \"%d\", $2 }' /proc/\(getpid())/status")
            return try #require(Int(kibibytes)) << 10
        }
    }

    /// A report of the objects that exist on all devices.
    var resources: String {
        get throws {
            Self.areEmulated ? try Self.run("rdma resource show") : "\(standIns.map(lockstep_stand_in_objects))"
        }
    }

    /// Runs a line of the shell, and returns its output.
    @discardableResult
    static func run(_ command: String) throws -> String {
        let output = Pipe()
        let process = Process()
        process.executableURL = URL(filePath: "/bin/bash")
        process.arguments = ["-c", command]
        process.standardOutput = output
        try process.run()
        let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        try #require(process.terminationStatus == 0, "\(command)")
        return text
    }
}
