import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole

/// Prints the status of a cluster's nodes.
struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Print the status of the nodes on this host, or of a cluster on other hosts.",
        discussion: """
            For a store, the command prints the health, the keys, the memory, the topics and the clients. For any other cluster, and \
            with --groups, each node reports the members of its view and the state of its groups. A node that has a data directory \
            and is still joining reports which nodes it waits for. A node in quarantine reports the reason.

            The command asks the nodes that run on this host as this user. If there is none, it asks all members, which it finds by \
            LOCKSTEP_SEEDS and the credentials of an operator.

            The exit code is 1 if no node runs, if a node is still joining or does not answer, or if a store does not serve.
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

    @Flag(help: "Also print the views and the groups of a store's nodes.")
    var groups = false

    func validate() throws {
        if json, hash || methods || groups {
            throw ValidationError("--json cannot be combined with --hash, --methods or --groups.")
        }
    }

    func run() throws {
        let routes = try OrderRoute.all(in: cluster)
        var isComplete = true
        for (_, nodes) in Dictionary(grouping: routes, by: \.cluster).sorted(by: { $0.key < $1.key }) {
            // The loop below reports a node that does not answer.
            let overview = json ? nil : try StoreOverview(asking: nodes)
            if let overview { Terminal.writeLine(overview.text) }
            if overview?.serves == false { isComplete = false }
            let showsGroups = overview == nil || groups || hash || methods
            for node in nodes where try !describe(node, showsGroups: showsGroups) { isComplete = false }
        }
        if !isComplete { throw ProgramExit.failure }
    }

    /// Prints the status of a node, or the reason why it has none. Returns true if the node is a member.
    private func describe(_ node: OrderRoute, showsGroups: Bool) throws -> Bool {
        let address = StatusAddress(cluster: node.cluster, node: node.name)
        if let progress = node.joinProgress {
            Terminal.writeLine(try json ? progress.json(of: address).line() : progress.text(of: address))
            return false
        }
        do {
            // Only a member has a status, so this also decides the exit code of --json.
            let status: NodeStatus = try node.ask(hash ? .hashes : .status)
            if json {
                Terminal.write(try node.ask(.document) as String)
            } else if showsGroups {
                Terminal.writeLine(status.text(rates: try rates(since: status, of: node), listsMethods: methods))
            }
            return true
        } catch let failure as LockstepError {
            let error = absence(of: node) ?? failure
            Terminal.writeLine(try json ? error.json(of: address).line() : "\(error.message)\n")
            return false
        }
    }

    /// Returns the reason why a running node has no status, as between an exclusion and its return.
    private func absence(of node: OrderRoute) -> LockstepError? {
        // The caller reports a node that does not answer.
        let problems: [NodeReport.Problem] = (try? node.ask(.problems)) ?? []
        guard let problem = problems.first(where: { $0.topic == .node && $0.severity == .failure }) else { return nil }
        return LockstepError(.notMember, "The node \"\(node.name)\" does not serve. \(problem.text) \(problem.advice)")
    }

    /// Returns the updates a second of each group, by a second reading; nothing if the node has no shards.
    private func rates(since earlier: NodeStatus, of node: OrderRoute) throws -> [GroupID: Int] {
        guard !earlier.shardsByFamily.isEmpty else { return [:] }
        let start = ContinuousClock.now
        usleep(200_000)
        let later = try (node.ask(.status) as NodeStatus).groups.compactMap(\.status)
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
        return
            "No node\(name) runs on this host as this user. Start one, or ask as the user that runs it. For other hosts, set LOCKSTEP_SEEDS and the credentials of an operator."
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
