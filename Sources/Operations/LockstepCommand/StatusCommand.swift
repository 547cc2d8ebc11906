import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole

/// Prints the status of the nodes of this host.
struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Print the status of the nodes that run on this host as this user.",
        discussion: """
            Each node reports the members of its view and the state of its groups. A node that has a data directory \
            and is still joining reports which nodes it waits for. A node in quarantine reports the reason.

            The exit code is 1 if no node runs, or if a node is still joining or does not answer.
            """
    )

    @Option(help: "The name of the cluster. By default, the nodes of all clusters are shown.")
    var cluster: String?

    @Flag(help: "Print one line of JSON for each node, as its monitoring port answers at /status.json.")
    var json = false

    @Flag(
        help:
            "Also print the hash of each group's state. This can delay updates, if the state has large standard collections."
    )
    var hash = false

    @Flag(help: "Also print the methods of each group.")
    var methods = false

    func validate() throws {
        if json, hash || methods { throw ValidationError("--json cannot be combined with --hash or --methods.") }
    }

    func run() throws {
        let addresses = try StatusAddress.all(in: cluster)
        var isComplete = true
        for address in addresses {
            if let progress = JoinProgress(at: address) {
                isComplete = false
                Terminal.writeLine(try json ? progress.json(of: address).line() : progress.text(of: address))
                continue
            }
            do {
                // Only a member has a status, so this also decides the exit code of --json.
                let status = try NodeStatus(at: address, hashingState: hash)
                if json {
                    Terminal.write(try StatusDocument.encoded(at: address))
                } else {
                    Terminal.writeLine(status.text(rates: try rates(since: status, at: address), listsMethods: methods))
                }
            } catch let failure as LockstepError {
                let error = absence(of: address) ?? failure
                isComplete = false
                Terminal.writeLine(try json ? error.json(of: address).line() : "\(error.message)\n")
            }
        }
        if !isComplete { throw ProgramExit.failure }
    }

    /// Returns the reason why a running node has no status, as between an exclusion and its return.
    private func absence(of address: StatusAddress) -> LockstepError? {
        // The caller reports a node that does not answer.
        let problems = (try? NodeReport.Problem.all(at: address)) ?? []
        guard let problem = problems.first(where: { $0.topic == .node && $0.severity == .failure }) else { return nil }
        return LockstepError(
            .notMember, "The node \"\(address.node)\" does not serve. \(problem.text) \(problem.advice)")
    }

    /// Returns the updates a second of each group, by a second reading; nothing if the node has no shards.
    private func rates(since earlier: NodeStatus, at address: StatusAddress) throws -> [GroupID: Int] {
        guard !earlier.shardsByFamily.isEmpty else { return [:] }
        let start = ContinuousClock.now
        usleep(200_000)
        let later = try NodeStatus(at: address, hashingState: false).groups.compactMap(\.status)
        let seconds = start.duration(to: .now) / .seconds(1)
        let before = Dictionary(earlier.groups.compactMap(\.status).filter(\.isActive).map { ($0.group, $0.calls) }) {
            first, _ in first
        }
        return later.reduce(into: [:]) { rates, status in
            if let calls = before[status.group], status.calls >= calls {
                rates[status.group] = Int(Double(status.calls - calls) / seconds)
            }
        }
    }
}

extension StatusAddress {
    /// Returns this user's nodes on this host, of one cluster or of all. Throws if there is none.
    static func all(in cluster: String?) throws(NoNodes) -> [StatusAddress] {
        let addresses = all().filter { cluster == nil || $0.cluster == cluster }
        guard !addresses.isEmpty else { throw NoNodes(cluster: cluster) }
        return addresses
    }
}

/// No node of this host and user runs.
struct NoNodes: Error, CustomStringConvertible {
    let cluster: String?

    var description: String {
        let name = cluster.map { " of a cluster \"\($0)\"" } ?? ""
        return "No node\(name) runs on this host as this user. Start one, or ask as the user that runs it."
    }
}

extension JoinProgress {
    fileprivate func json(of address: StatusAddress) -> JSONObject {
        let joining: JSONObject = [
            "present": present, "expected": expected, "missing": missing, "missingSeeds": missingSeeds,
            "withoutMajority": withoutMajority, "keptOut": keptOut,
        ]
        return ["cluster": address.cluster, "node": address.node, "joining": joining]
    }
}

extension LockstepError {
    fileprivate func json(of address: StatusAddress) -> JSONObject {
        ["cluster": address.cluster, "node": address.node, "error": message]
    }
}
