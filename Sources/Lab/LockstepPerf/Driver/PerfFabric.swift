import ArgumentParser
import Lockstep
import LockstepFabric

/// The fabric that a measurement uses.
enum PerfFabric: String, ExpressibleByArgument, CaseIterable {
    case sharedMemory = "shared-memory"
    /// On one host through its loopback network, without encryption.
    case tcp
    /// TCP with TLS.
    case tls
    /// RDMA, with this host's devices assigned to the members in turn.
    case verbs

    static let help = ArgumentHelp(
        """
        What moves the bytes: shared-memory; tcp, without encryption; tls, the same with it; or verbs, by RDMA devices. \
        Without it, shared-memory on one host, and tls between hosts.
        """
    )

    /// Returns the addresses of some voters, with ports that are free now. Members that share memory have none.
    func seeds(_ count: Int) throws -> [String] {
        guard self != .sharedMemory else { return [] }
        // Each voter has an address of its own, because the system may offer one free port twice.
        return try (1...count).map { "127.0.0.\($0)" }.map { "\($0):\(try PlainSocket.listening(at: $0).port())" }
    }

    /// True if the fabric is compared with a plain TCP connection.
    var isStream: Bool { self == .tcp || self == .tls }

    /// Returns the fabric for a member on the same host as the others; `credentials` is its TLS certificate folder.
    func choice(forMember number: Int, credentials: String?) -> FabricChoice {
        let devices = self == .verbs ? RDMAPort.all().compactMap { try? RDMAChoice($0).port.device } : []
        return choice(
            device: devices.isEmpty ? nil : devices[number % devices.count],
            self == .tls ? .tls(.folder(credentials ?? "")) : .plaintext)
    }

    /// Returns the fabric choice to configure a member with.
    func choice(device: String?, _ security: FabricChoice.Security) -> FabricChoice {
        switch self {
        case .sharedMemory: .sharedMemory
        case .tcp, .tls: .tcp(security)
        case .verbs: .verbs(device: device, security)
        }
    }

    /// The description in a report's heading.
    var note: String {
        switch self {
        case .sharedMemory: ""
        case .tcp: ", over TCP"
        case .tls: ", over TCP with TLS"
        case .verbs: ", over RDMA"
        }
    }
}
