import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepSettings

/// `lockstep drain`: lets a node of this host leave in order.
struct DrainCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain", abstract: "Make a node on this host hand over its state and leave the cluster.",
        discussion: """
            Run this command on the host of the node. The node hands over its state, for as long as the transfer \
            makes progress. It then finishes its calls in flight and leaves, and 'Node.run()' returns in its \
            program.

            A drained node is no longer a voter. The command is refused if the voters that remain would have no \
            majority. A node that is only stopped remains a voter, and counts as a failure.
            """)

    @OptionGroup var departure: Departure

    func run() throws {
        let name = departure.name
        guard let node = try StatusAddress.all(inOne: departure.cluster).first(where: { $0.node == name }) else {
            throw ProgramFailure(
                "No node \"\(name)\" runs on this host. Drain it on its host, or use `lockstep remove`.")
        }
        let route = OrderRoute.local(node)
        let voters = try departure.give(
            .drain(isForced: departure.force), to: route, advice: "It continues to hand over its state: see its log.")
        route.announce(voters: voters)
    }
}

/// `lockstep remove`: takes any member out of the cluster.
struct RemoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove a member from the cluster, even if it hangs or is on another host.",
        discussion: """
            Run this command on the host of another member, or with an operator's credentials. The removed member has 2 seconds to leave cleanly. After \
            that it stops, and the majority continues without it. If the remaining members are not a majority, see \
            'lockstep members forget'.

            A removed member is no longer a voter, and stays out until 'lockstep admit'. You can also remove a voter whose node has \
            already stopped permanently; the command then only takes it out of the voters. Name a voter that has never joined by its address.
            """)

    @OptionGroup var departure: Departure

    func run() throws {
        let node = try OrderRoute.find(in: departure.cluster, besides: departure.name)
        try departure.give(
            .remove(departure.name, isForced: departure.force), to: node,
            advice: "End its process. If the others are no majority, use `lockstep members forget` then.")
        // A member's denial can become durable only after that member has left. The repeated order waits for that.
        node.announce(voters: try node.give(.remove(departure.name, isForced: true)).voters)
    }
}

/// `lockstep admit`: makes a member a voter, or lets a removed node join again.
struct AdmitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "admit", abstract: "Make a member a voter, or let a removed node join again.",
        discussion:
            """
            Run this command on the host of a member, or with an operator's credentials. Between hosts, a node that is not among \
            the voters joins without a vote. Start the node, admit it, and then add its address to the seeds of all nodes.

            A node that 'lockstep remove' has taken out needs the command twice: once before it can join, and once for its vote.
            """
    )

    @Argument(help: "The name of the member, or of the removed node.")
    var name: String

    @Option(help: .cluster)
    var cluster: String?

    func run() throws {
        let route = try OrderRoute.find(in: cluster)
        let answer = try route.give(.admit(name))
        guard answer.members[name] == nil else { return route.announce(voters: answer.voters) }
        Terminal.writeLine("\(name) may join \(route.cluster) again.")
        Terminal.writeLine("Between hosts it joins without a vote. Admit it again when it runs, to make it a voter.")
    }
}

extension OrderRoute {
    /// Prints the voters after a change. A cluster on one host has none.
    fileprivate func announce(voters: [String]) {
        guard !voters.isEmpty else { return }
        Terminal.writeLine(
            "The voters of \(cluster) are \(voters.joined(separator: ", ")). Make them the seeds of all nodes.")
    }
}

/// The arguments of a command that makes a member leave.
struct Departure: ParsableArguments {
    @Argument(help: "The member's name, as 'lockstep members' prints it.")
    var name: String

    @Option(help: .cluster)
    var cluster: String?

    @Flag(help: "Proceed even if a group would lose its only replica or be suspended.")
    var force = false

    @Option(
        help: ArgumentHelp("How long to wait until the member has left.", valueName: "duration"),
        transform: Formats.duration.value)
    var timeout = Duration.seconds(60)

    /// Gives an order, and waits until the member has left. The error at the timeout ends with `advice`.
    ///
    /// - Returns: The voters that the node has named in its answer.
    @discardableResult
    func give(_ order: AdminCommand, to node: OrderRoute, advice: String) throws -> [String] {
        let answer = try node.give(order)
        guard let incarnation = answer.members[name] else {
            Terminal.writeLine("\(name) is no voter of \(node.cluster) any more.")
            return answer.voters
        }
        let deadline = ContinuousClock.now + timeout
        while !hasLeft(incarnation, asking: node) {
            guard .now < deadline else {
                throw ProgramFailure("\"\(name)\" has not left after \(timeout). \(advice)")
            }
            usleep(50_000)
        }
        Terminal.writeLine("\(name) has left \(node.cluster).")
        return answer.voters
    }

    private func hasLeft(_ incarnation: UInt64, asking route: OrderRoute) -> Bool {
        // A supervisor may have started the next incarnation already.
        // A node that does not answer is asked again, unless it is the node that has left.
        if let members = try? route.give(.listMembers).members { return members[name] != incarnation }
        guard case .local(let node) = route else { return false }
        return node.node == name && !StatusAddress.all().contains(node)
    }
}
