import LockstepCoreTesting

@testable import Lockstep

/// Nodes with data directories that act as hosts of their own, so that no kernel reports their deaths.
struct HostCluster: Sendable {
    let nodes: DurableCluster
    /// The address of each node, by the position of its letter in the alphabet.
    var addresses = NodeAddress.free(8)
    /// The letters of the seeds.
    var seeds = "abc"

    /// Runs a test, and then ends the nodes and removes their directories.
    static func with(_ body: (inout HostCluster) async throws -> Void) async throws {
        try await DurableCluster.with { nodes in
            var cluster = HostCluster(nodes: nodes)
            try await body(&cluster)
        }
    }

    func address(of letter: Character) -> NodeAddress {
        guard let address = zip("abcdefgh", addresses).first(where: { $0.0 == letter })?.1 else {
            preconditionFailure("a node's name must be one of the first eight letters")
        }
        return address
    }

    private func configure(_ configuration: inout NodeConfiguration) {
        configuration.fabric = .tcp(.plaintext)
        configuration.seeds = seeds.map(address)
        configuration.expecting = seeds.count
        configuration.listen = configuration.name.first.map(address)
        configuration.failureTimeout = .seconds(1)
    }

    /// Returns the configuration of a node with a change.
    func configuration(of name: String, change: (inout NodeConfiguration) -> Void) -> NodeConfiguration {
        var configuration = nodes.configuration(of: name, expecting: seeds.count)
        configure(&configuration)
        change(&configuration)
        return configuration
    }

    /// Starts one node for each letter.
    @discardableResult
    func start(_ names: String) async throws -> [Node] { try await nodes.start(names, configure: configure) }

    /// Crashes a node, and waits until a member has a view without it.
    func crash(_ name: String, seenBy member: Node) async throws {
        await nodes.crash(name)
        _ = try await member.view { view in !view.members.contains { $0.name == name } }
    }
}

extension Node {
    /// Gives this node an operator's order. Returns the reason if the node refuses it.
    func refusal(of order: AdminCommand) async -> String? {
        await lifecycle.incarnation.answer(order, of: "a test").refusal
    }
}
