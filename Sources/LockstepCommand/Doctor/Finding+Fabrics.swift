import LockstepBench
import LockstepFabric
import LockstepFleet

/// Checks that two processes of this host can communicate over each fabric that it has.
extension Finding {
    /// Checks each fabric, in about a second each.
    ///
    /// - Throws: `ProgramExit` if the check is interrupted.
    static func ofFabrics() throws -> [Finding] {
        try PerfFabric.allCases.filter(\.isHere).map { fabric in
            do {
                return Finding.fabric(fabric, medianNanoseconds: try fabric.converse())
            } catch let exit as ProgramExit {
                throw exit
            } catch {
                return Finding.fabric(fabric, failure: "\(error)")
            }
        }
    }

    /// Checks whether connections between hosts can be protected.
    static func ofTLS() -> [Finding] {
        #if TLS
            []
        #else
            [
                .warning(
                    "This build has no TLS: nodes of several hosts have to ask for `.plaintext` by name.",
                    mend: "Build it with the trait: swift build --traits TLS"
                )
            ]
        #endif
    }

    /// The latency that an awaited message exceeds only if processes wait for a core.
    private static let slowNanoseconds: UInt64 = 5_000_000

    static func fabric(_ fabric: PerfFabric, medianNanoseconds latency: UInt64) -> Finding {
        let fact =
            "Two processes have exchanged messages over \(fabric.name), each within \(latency.asNanoseconds)."
        return latency < slowNanoseconds
            ? .good(fact)
            : .warning(fact, mend: "That is long: end what else keeps this host busy, or give it more cores.")
    }

    static func fabric(_ fabric: PerfFabric, failure: String) -> Finding {
        .bad("Two processes cannot speak with each other over \(fabric.name).", mend: failure)
    }
}

extension PerfFabric {
    /// True if this build and this host support the fabric.
    fileprivate var isHere: Bool {
        switch self {
        case .sharedMemory, .tcp: return true
        case .tls:
            #if TLS
                return true
            #else
                return false
            #endif
        case .verbs: return RDMAPort.all().contains { (try? RDMAChoice($0)) != nil }
        }
    }

    fileprivate var name: String {
        switch self {
        case .sharedMemory: "shared memory"
        case .tcp: "TCP, through the loopback network"
        case .tls: "TCP with TLS"
        case .verbs: "RDMA"
        }
    }
}
