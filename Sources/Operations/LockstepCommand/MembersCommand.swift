import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepSettings

/// `lockstep members`: the list of members, and decisions that only an operator can make.
struct MembersCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members", abstract: "List the members of a cluster, or forget members that are lost for good.",
        subcommands: [List.self, Forget.self], defaultSubcommand: List.self)

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the members of the latest view.",
            discussion: "On another host, set LOCKSTEP_SEEDS and the credentials of an operator.")

        @Option(help: .cluster)
        var cluster: String?

        func run() throws {
            let nodes = try OrderRoute.all(in: cluster ?? NodeSettings()["LOCKSTEP_CLUSTER"])
            try ValidationError.checkIsOne(nodes.map(\.cluster))
            let results = nodes.map { node in Result { try node.ask(.status) as NodeStatus } }
            // One answer has the whole view. If no node answers, the first error is thrown.
            let status = try results.compactMap { try? $0.get() }.max { $0.view < $1.view } ?? results[0].get()
            let width = status.members.map(\.name.count).max() ?? 0
            Terminal.writeLine("\(status.cluster), view \(status.view)")
            for (rank, member) in status.members.enumerated() {
                let link = rank == status.rank ? "the node that answered" : member.link?.rawValue ?? "not connected"
                Terminal.writeLine(
                    "  \(member.name.rightPadded(to: width))  \(member.role), process \(member.processID), \(link)")
            }
        }
    }

    struct Forget: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Let a cluster that has lost its quorum continue without the lost members.",
            discussion: """
                This is the last resort. A silent voter on another host may be dead, or may only be cut off by the \
                network, so the remaining nodes wait if they are not a majority. If you can, start empty nodes at the \
                addresses of the lost voters instead.

                This command takes the named nodes out of the voters without a majority. Run it on the host of one \
                remaining voter. The remaining nodes then found a new cluster with their state.

                First stop the processes of the named nodes, or turn off their hosts. If they still run and are a \
                majority together, there are two clusters afterwards (a split brain).
                """)

        @Argument(help: "The names of the members, as 'lockstep status' prints them.")
        var names: [String]

        @Option(help: .cluster)
        var cluster: String?

        @Flag(help: "Do not ask for confirmation that the members are dead.")
        var yes = false

        func run() throws {
            let nodes = try StatusAddress.all(inOne: cluster)
            let first = nodes[0]
            let others = nodes.filter { !names.contains($0.node) }
            guard !others.isEmpty else {
                throw ValidationError(
                    "All nodes of \(first.cluster) on this host are to be forgotten: run this where one goes on.")
            }
            guard yes || isConfirmed(in: first.cluster) else { throw ProgramExit.failure }
            let results = others.map { node in Result { try AdminCommand.forget(names).give(to: node) } }
            // It is enough that one member accepts the order: the others follow it.
            if results.allSatisfy({ (try? $0.get()) == nil }) {
                for case .failure(let error) in results.prefix(1) { Terminal.writeError("\(error)") }
                throw ProgramExit.failure
            }
            Terminal.writeLine("\(first.cluster) goes on without \(names.joined(separator: ", ")).")
        }

        private func isConfirmed(in cluster: String) -> Bool {
            guard isatty(STDIN_FILENO) == 1 else {
                Terminal.writeError("There is no terminal to confirm that the members ended. If they did, add --yes.")
                return false
            }
            Terminal.write(
                """
                If \(names.joined(separator: ", ")) still run, the cluster "\(cluster)" may become two, and lose what one of them \
                has answered. Have all of them ended for good? [y/N] 
                """)
            return ["y", "yes"].contains(readLine()?.lowercased())
        }
    }
}

extension StatusAddress {
    /// Returns this user's nodes on this host in the named cluster, or in that of `LOCKSTEP_CLUSTER`, or in the only one. Throws if there
    /// is none.
    static func all(inOne cluster: String?) throws -> [StatusAddress] {
        let nodes = try all(in: cluster ?? NodeSettings()["LOCKSTEP_CLUSTER"])
        try ValidationError.checkIsOne(nodes.map(\.cluster))
        return nodes
    }
}

extension ValidationError {
    /// Throws if the nodes of this host are of several clusters.
    fileprivate static func checkIsOne(_ clusters: [String]) throws {
        let names = Set(clusters).sorted()
        guard names.count == 1 else {
            throw ValidationError(
                "Nodes of several clusters run here (\(names.joined(separator: ", "))): say which with --cluster.")
        }
    }
}
