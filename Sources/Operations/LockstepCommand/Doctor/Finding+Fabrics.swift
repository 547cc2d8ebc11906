import LockstepConsole

// Checks that two nodes of this host can communicate over each fabric that it has.
extension Finding {
    static func ofFabrics() async -> [Finding] {
        var findings: [Finding] = []
        for trial in FabricTrial.allCases where trial.isAvailable {
            do {
                findings.append(fabric(trial, medianNanoseconds: try await trial.run()))
            } catch {
                findings.append(fabric(trial, failure: "\(error)"))
            }
        }
        return findings
    }

    /// Checks whether connections between hosts can be protected.
    static func ofTLS() -> [Finding] {
        #if TLS
            []
        #else
            [
                .warning(
                    "This build has no TLS: nodes of several hosts have to ask for `.plaintext` by name.",
                    fix: "Build it with the trait: swift build --traits TLS"
                )
            ]
        #endif
    }

    /// The latency that an awaited message exceeds only if processes wait for a core.
    private static let slowNanoseconds: UInt64 = 5_000_000

    static func fabric(_ fabric: FabricTrial, medianNanoseconds latency: UInt64) -> Finding {
        let fact =
            "Two nodes have exchanged messages over \(fabric.rawValue), each within \(latency.asNanoseconds)."
        return latency < slowNanoseconds
            ? .good(fact)
            : .warning(
                fact, fix: "That is slow. Stop the other programs that keep this host busy, or give it more cores.")
    }

    static func fabric(_ fabric: FabricTrial, failure: String) -> Finding {
        .bad("Two nodes cannot reach each other over \(fabric.rawValue).", fix: failure)
    }
}
