import ArgumentParser
import Glibc
import Lockstep
import LockstepFleet

/// `lockstep members`: the list of members, and decisions that only an operator can make.
struct MembersCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members", abstract: "List the members, or forget those that no other member can reach.",
        subcommands: [List.self, Forget.self], defaultSubcommand: List.self)

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the members, as a node of this host knows them.")

        @Option(help: "The cluster; needed if nodes of several clusters run on this host.")
        var cluster: String?

        func run() throws {
            let results = try StatusAddress.all(inOne: cluster).map { node in Result { try NodeStatus(at: node) } }
            let status = try results.compactMap { try? $0.get() }.max { $0.view < $1.view } ?? results[0].get()
            let width = status.members.map(\.name.count).max() ?? 0
            Terminal.writeLine("\(status.cluster), view \(status.view)")
            for (rank, member) in status.members.enumerated() {
                let link = rank == status.rank ? "asked" : member.link?.rawValue ?? "not connected"
                Terminal.writeLine(
                    "  \(member.name.rightPadded(to: width))  \(member.role), process \(member.processID), \(link)")
            }
        }
    }

    struct Forget: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Let a cluster go on without members that have ended for good.",
            discussion: """
                Members on other hosts that are silent may have ended, or may only be cut off. Where the rest are no majority, \
                they wait. This tells the nodes of this host that the silent ones have ended.

                Make sure of that first: end their processes, or the hosts. If they still run and are a majority together, \
                they may have gone on by themselves. Then there are two clusters until they hear from each other, and what one \
                of them has answered since is lost. A forgotten member that comes back is refused, and joins anew.
                """)

        @Argument(help: "The names of the members, as 'lockstep status' prints them.")
        var names: [String]

        @Option(help: "The cluster; needed if nodes of several clusters run on this host.")
        var cluster: String?

        @Flag(help: "Do not ask whether the members have ended.")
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
            let results = others.map { node in Result { try NodeOrder.forget(names).give(to: node) } }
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
    /// Returns this user's nodes on this host in the named cluster, or in the only one. Throws if there is none.
    static func all(inOne cluster: String?) throws -> [StatusAddress] {
        let nodes = try all(in: cluster)
        let names = Set(nodes.map(\.cluster)).sorted()
        guard names.count == 1 else {
            throw ValidationError(
                "Nodes of several clusters run here (\(names.joined(separator: ", "))): say which with --cluster.")
        }
        return nodes
    }
}
