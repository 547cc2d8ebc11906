import Lockstep
import LockstepConsole
import LockstepSettings
import Logging

/// The way to a member that takes an operator's orders: a node of this host, or else a seed.
enum OrderRoute {
    case local(StatusAddress)
    case remote(NodeAddress, ClientConfiguration)

    /// Returns the route to the first member that answers.
    static func find(in cluster: String?, besides excluded: String? = nil) throws -> OrderRoute {
        var failure: any Error = ProgramFailure(
            "No other member answers on this host. Run this on another host, or use `lockstep drain`.")
        var routes: [OrderRoute] = []
        do {
            routes = try StatusAddress.all(inOne: cluster).filter { $0.node != excluded }.map(local)
        } catch {
            failure = error
        }
        let settings = { try ClientConfiguration.ofCommand("client", cluster: cluster) }
        // A node of this host takes the order even if the settings do not fit a client.
        if NodeSettings().isSet("LOCKSTEP_SEEDS"), let client = routes.isEmpty ? try settings() : try? settings() {
            // An order with issued credentials has their rights and their author, also on the host of a member.
            if client.key.isIssued { routes = [] }
            routes += client.seeds.map { remote($0, client) }
        }
        for route in routes {
            do {
                if try route.give(.listMembers).speaker != excluded { return route }
            } catch {
                failure = error
            }
        }
        throw failure
    }

    /// Returns a route to each node that `status`, `members` and `doctor` ask. Those are the nodes of this host and user. Without such
    /// nodes, or with issued credentials, they are the members that the seeds know.
    static func all(in cluster: String?) throws -> [OrderRoute] {
        let nodes = Result { try StatusAddress.all(in: cluster).map(local) }
        guard NodeSettings().isSet("LOCKSTEP_SEEDS") else { return try nodes.get() }
        let settings = Result { try ClientConfiguration.ofCommand("client", cluster: cluster) }
        // A node of this host answers even if the settings do not fit a client.
        if case .success(let routes) = nodes, (try? settings.get())?.key.isIssued != true { return routes }
        let client = try settings.get()
        var failures: [String] = []
        for seed in client.seeds {
            do {
                let connection = try OperatorConnection(to: .remote(seed), as: client, logger: .ofCommand(client.name))
                let addresses = connection.members.sorted { $0.name < $1.name }.map { member in
                    member.name == connection.name ? seed : member.address
                }
                return addresses.compactMap(\.self).map { remote($0, client) }
            } catch let error as LockstepError {
                failures.append(error.message)
            }
        }
        guard !failures.isEmpty else { throw NoNodes(cluster: client.cluster) }
        let summary = "Each seed of \"\(client.cluster)\" has failed. Check that its nodes run."
        throw ProgramFailure(([summary] + failures).joined(separator: "\n"))
    }

    /// The name of a node of this host, or the address of another.
    var name: String {
        switch self {
        case .local(let address): address.node
        case .remote(let address, _): address.description
        }
    }

    /// The progress of a node that is joining. Only a member answers other hosts.
    var joinProgress: JoinProgress? { if case .local(let address) = self { JoinProgress(at: address) } else { nil } }

    /// Asks the node, and blocks until it has answered.
    func ask<Answer: Decodable>(_ inquiry: Inquiry) throws(LockstepError) -> Answer {
        if case .local(let address) = self { return try inquiry.ask(at: address) }
        do {
            return try WireReader.value(in: give(.inquire(inquiry)).report)
        } catch {
            throw LockstepError(.noAnswer, "\(error)", cause: error)
        }
    }

    var cluster: String {
        switch self {
        case .local(let node): node.cluster
        case .remote(_, let client): client.cluster
        }
    }

    @discardableResult
    func give(_ order: AdminCommand) throws -> AdminCommand.Answer {
        do {
            switch self {
            case .local(let node): return try order.give(to: node)
            case .remote(let address, let client):
                return try OperatorConnection(to: .remote(address), as: client, logger: .ofCommand(client.name)).give(
                    order)
            }
        } catch let error as LockstepError {
            throw ProgramFailure(error.message)
        }
    }
}
