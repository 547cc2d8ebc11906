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
            if (try? client.key.loadForClient().grant) != nil { routes = [] }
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
