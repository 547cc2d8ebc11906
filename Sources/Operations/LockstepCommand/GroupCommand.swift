import ArgumentParser
import Lockstep
import LockstepConsole

/// The commands for the groups of a running cluster.
struct GroupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "group", abstract: "Delete a group of a running cluster, or choose its replica to keep.",
        subcommands: [GroupDeleteCommand.self, GroupKeepCommand.self])

    /// Sends a request to any member of this host, and returns that member's address.
    fileprivate static func send(_ order: AdminCommand, in cluster: String?) throws -> StatusAddress {
        let nodes = try StatusAddress.all(inOne: cluster)
        // Any node that answers can take the order, so only the silence of all nodes is an error.
        guard let node = nodes.first(where: { (try? AdminCommand.listMembers.give(to: $0)) != nil }) else {
            throw ProgramFailure("No member answers on this host. Run this on the host of a member.")
        }
        do { try order.give(to: node) } catch { throw ProgramFailure(error.message) }
        return node
    }
}

/// `lockstep group delete`: deletes a group on all members.
struct GroupDeleteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a group with its state and its log, on all members.",
        discussion: """
            Run this command on the host of any member. Every member frees its replica and erases its log, and only \
            a backup can bring the state back. A node that is down erases its log when it joins again.

            A program that hosts the same name again creates a new, empty group. So first roll out a release that \
            does not host the group.
            """)

    @Argument(help: "The group's name, as 'lockstep status' or 'lockstep log describe' prints it.")
    var name: String

    @Option(help: .cluster)
    var cluster: String?

    func run() throws {
        let node = try GroupCommand.send(.delete(group: name), in: cluster)
        Terminal.writeLine("The group \"\(name)\" is deleted from \(node.cluster).")
    }
}

/// `lockstep group keep`: chooses among replicas that differ.
struct GroupKeepCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keep", abstract: "Choose the replica to keep, when the replicas of a group differ.",
        discussion: """
            Run this command on the host of any member, when calls fail with 'replicasDiffer'. The other members \
            are refilled from the chosen replica, and the group serves again. The log of each member names a file \
            with the state that its replica had.
            """)

    @Argument(help: "The group's name, as the error prints it.")
    var name: String

    @Option(help: "The member whose replica is kept.")
    var member: String

    @Option(help: .cluster)
    var cluster: String?

    func run() throws {
        _ = try GroupCommand.send(.keep(group: name, member: member), in: cluster)
        Terminal.writeLine("The group \"\(name)\" keeps the replica of \(member). The other replicas are refilled.")
    }
}
