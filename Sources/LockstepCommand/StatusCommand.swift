import ArgumentParser
import Lockstep
import LockstepConsole

/// Prints the status of the nodes of this host.
struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Print the status of the nodes that run on this host as this user.",
        discussion: """
            Each node reports the members of its view and the state of its groups. A node that has a data directory \
            and is still joining reports which nodes it waits for.

            The exit code is 1 if no node runs, or if a node is still joining or does not answer.
            """
    )

    @Option(help: "The name of the cluster. By default, the nodes of all clusters are shown.")
    var cluster: String?

    @Flag(help: "Print one line of JSON for each node.")
    var json = false

    @Flag(
        help:
            "Also print the hash of each group's state. This can delay updates, if the state has large standard collections."
    )
    var hash = false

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
                let status = try NodeStatus(at: address, hashingState: hash)
                Terminal.writeLine(try json ? status.json.line() : status.text)
            } catch let error as LockstepError {
                isComplete = false
                Terminal.writeLine(try json ? error.json(of: address).line() : "\(error.message)\n")
            }
        }
        if !isComplete { throw ProgramExit.failure }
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

extension LockstepError {
    fileprivate func json(of address: StatusAddress) -> JSONObject {
        ["cluster": address.cluster, "node": address.node, "error": message]
    }
}
