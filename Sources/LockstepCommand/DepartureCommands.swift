import ArgumentParser
import Glibc
import Lockstep
import LockstepFleet

/// `lockstep drain`: lets a node of this host leave in order.
struct DrainCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain", abstract: "Let a node of this host hand over its state and leave.",
        discussion: """
            The node stays as long as a transfer of its state makes progress, answers its calls in flight, and leaves. Then \
            its 'Node.run()' returns. Unlike a node that is merely stopped, it is no voter of durable groups any more.
            """)

    @OptionGroup var departure: Departure

    func run() throws {
        let name = departure.name
        guard let node = try StatusAddress.all(inOne: departure.cluster).first(where: { $0.node == name }) else {
            throw ProgramFailure(
                "No node \"\(name)\" runs on this host. Drain it on its host, or use `lockstep remove`.")
        }
        try departure.give(.drain(isForced: departure.force), to: node, advice: "It goes on handing over: see its log.")
    }
}

/// `lockstep remove`: takes any member out of the cluster.
struct RemoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Take a member out, also one that hangs or is on another host.",
        discussion: """
            Run this on the host of another member. The member has 2 seconds to leave in order. Then it stops, and a majority \
            goes on without it. Without a majority, see 'lockstep members forget'.

            The member is no voter of durable groups any more. For a voter that has ended for good, that is the only effect.
            """)

    @OptionGroup var departure: Departure

    func run() throws {
        let others = try StatusAddress.all(inOne: departure.cluster).filter { $0.node != departure.name }
        guard let node = others.first(where: { (try? NodeOrder.listMembers.give(to: $0)) != nil }) else {
            throw ProgramFailure(
                "No member besides \"\(departure.name)\" answers on this host. Run this on another, or use `lockstep drain`."
            )
        }
        try departure.give(
            .remove(departure.name, isForced: departure.force), to: node,
            advice: "End its process. If the others are no majority, use `lockstep members forget` then.")
    }
}

/// The arguments of a command that makes a member leave.
struct Departure: ParsableArguments {
    @Argument(help: "The member's name, as 'lockstep members' prints it.")
    var name: String

    @Option(help: "The cluster; needed if nodes of several clusters run on this host.")
    var cluster: String?

    @Flag(help: "Go on even if a group loses its only replica or is suspended.")
    var force = false

    @Option(help: "How long to wait until the member has left, in seconds.")
    var timeout: UInt32 = 60

    /// Gives an order, and waits until the member has left. The error at the timeout ends with `advice`.
    func give(_ order: NodeOrder, to node: StatusAddress, advice: String) throws {
        let incarnation: UInt64?
        do { incarnation = try order.give(to: node)[name] } catch { throw ProgramFailure(error.message) }
        guard incarnation != nil else { return Terminal.writeLine("\(name) is no voter of \(node.cluster) any more.") }
        let deadline = ContinuousClock.now + .seconds(timeout)
        while !hasLeft(incarnation, asking: node) {
            guard .now < deadline else {
                throw ProgramFailure("\"\(name)\" has not left after \(timeout) s. \(advice)")
            }
            usleep(50_000)
        }
        Terminal.writeLine("\(name) has left \(node.cluster).")
    }

    private func hasLeft(_ incarnation: UInt64?, asking node: StatusAddress) -> Bool {
        // A supervisor may have started the next incarnation already.
        if let members = try? NodeOrder.listMembers.give(to: node) { return members[name] != incarnation }
        return node.node == name && !StatusAddress.all().contains(node)
    }
}
