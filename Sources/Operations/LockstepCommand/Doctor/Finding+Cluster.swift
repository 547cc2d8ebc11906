import Glibc
import Lockstep

extension Finding {
    /// Asks the nodes of a cluster on this host four times a second, since most faults show only over several readings.
    static func ofCluster(_ cluster: String) -> [Finding] {
        let addresses = StatusAddress.all().filter { $0.cluster == cluster }
        guard !addresses.isEmpty else {
            return [
                .bad(
                    "No node of the cluster \"\(cluster)\" runs on this host as this user.",
                    fix: "Start a node, or run this command as the user that runs the node.")
            ]
        }
        // These readings and that of `ofNode` fill a node's history of delays.
        for _ in 1..<DelayHistory.length {
            // `ofNode` reports a node that does not answer.
            for address in addresses { _ = try? NodeReport.Problem.all(at: address) }
            usleep(250_000)
        }
        return addresses.flatMap(ofNode)
    }

    private static func ofNode(at address: StatusAddress) -> [Finding] {
        if let progress = JoinProgress(at: address) {
            if let reason = progress.keptOut {
                return [.bad("\(address.node): \(reason)", fix: NodeReport.Problem.keptOutAdvice)]
            }
            return [.bad("\(address.node): The node is joining: \(progress)", fix: "Start the missing nodes.")]
        }
        // The finding below reports the failure.
        guard let problems = try? NodeReport.Problem.all(at: address) else {
            return [
                .bad(
                    "\(address.node): The node does not answer.",
                    fix: "Check whether its process is paused, or uses another release of Lockstep than this command.")
            ]
        }
        guard !problems.isEmpty else { return [.good("\(address.node): The node is ready, and reports no problem.")] }
        return problems.map {
            Finding(
                grade: $0.severity == .failure ? .bad : .warning, fact: "\(address.node): \($0.text)", fix: $0.advice)
        }
    }
}
