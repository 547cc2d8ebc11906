import Glibc
import Lockstep

extension Finding {
    /// Asks the nodes of a cluster four times a second, since most faults show only over several readings.
    static func ofCluster(_ cluster: String) -> [Finding] {
        let nodes: [OrderRoute]
        do {
            nodes = try OrderRoute.all(in: cluster)
        } catch is NoNodes {
            return [
                .bad(
                    "No node of the cluster \"\(cluster)\" runs on this host as this user.",
                    fix:
                        "Start a node, or run this command as the user that runs the node. For other hosts, set LOCKSTEP_SEEDS and the credentials of an operator."
                )
            ]
        } catch {
            return [
                .bad("No member can be asked. \(error)", fix: "Check the nodes, LOCKSTEP_SEEDS and the credentials.")
            ]
        }
        // These readings and that of `ofNode` fill a node's history of delays.
        for _ in 1..<DelayHistory.length {
            // `ofNode` reports a node that does not answer.
            for node in nodes { _ = try? node.ask(.problems) as [NodeReport.Problem] }
            usleep(250_000)
        }
        return nodes.flatMap(ofNode) + ofStore(on: nodes)
    }

    private static func ofStore(on nodes: [OrderRoute]) -> [Finding] {
        do {
            guard let problem = try StoreOverview(asking: nodes)?.unfinishedImport else { return [] }
            return [Finding(grade: .warning, fact: problem.text, fix: problem.advice)]
        } catch {
            return [.bad("A node's status cannot be read. \(error)", fix: "Use the command of the nodes' release.")]
        }
    }

    private static func ofNode(_ node: OrderRoute) -> [Finding] {
        if let progress = node.joinProgress {
            if let reason = progress.keptOut {
                return [.bad("\(node.name): \(reason)", fix: NodeReport.Problem.keptOutAdvice)]
            }
            return [.bad("\(node.name): The node is joining: \(progress)", fix: "Start the missing nodes.")]
        }
        // The finding below reports the failure.
        guard let problems = try? node.ask(.problems) as [NodeReport.Problem] else {
            return [
                .bad(
                    "\(node.name): The node does not answer.",
                    fix: "Check whether its process is paused, or uses another release of Lockstep than this command.")
            ]
        }
        guard !problems.isEmpty else { return [.good("\(node.name): The node is ready, and reports no problem.")] }
        return problems.map {
            Finding(
                grade: $0.severity == .failure ? .bad : .warning, fact: "\(node.name): \($0.text)", fix: $0.advice)
        }
    }
}
