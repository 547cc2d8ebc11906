import CLockstep
import LockstepProtocol

/// The view and members of a running cluster, which a joining node must know.
package struct RunningCluster: Sendable, Equatable {
    let view: UInt64
    let members: [MeshNode]
    /// Nil on one host.
    let voters: Voters?

    package init(view: UInt64, members: [MeshNode], voters: Voters? = nil) {
        self.voters = voters
        self.view = view
        self.members = members
    }
}

/// One connection to the registrar, and the state of the node at its other end.
final class RegistrarConnection: SocketLink {
    let connection: Connection<RendezvousMessage>
    /// The time by which the node must have introduced itself.
    private let silentUntil: Int64
    var hello: RendezvousHello?
    /// True once the node is connected to the other members of the current proposal.
    var isReady = false

    init(_ socket: any ControlSocket, to host: RendezvousRequest) {
        silentUntil = lockstep_monotonic_ns() + host.silenceNanoseconds
        connection = Connection(socket, Handshake(as: .called, at: host.place, key: host.key))
    }

    var node: MeshNode? { hello?.node.seen(as: connection.process) }

    var expiry: Int64 { hello == nil ? silentUntil : .max }
}

/// The thread that gathers the nodes of a new cluster on one host, or answers for a running one.
final class Registrar: SocketLoop {
    enum Order: Sendable {
        case answer(RunningCluster)
        case stop
    }

    enum Phase {
        /// Some expected nodes are missing.
        case gathering
        /// The nodes of the first view are present, and connect to each other.
        case proposed([RegistrarConnection])
        case running(RunningCluster)
    }

    let host: RendezvousRequest
    let sockets: SocketSet<RendezvousMessage, RegistrarConnection, Order>
    var phase: Phase
    /// The number of the latest proposal.
    var attempt: UInt64 = 0
    var isPresenceNews = false
    /// The time at which the first view is proposed with fewer nodes than expected; nil unless those present are enough.
    var gatheringDeadline: Int64?
    /// The closed connections that the other nodes have not been told of.
    private var departures: [RegistrarConnection] = []
    /// The turns that remain after the order to stop, in which earlier messages are still answered.
    private var turnsLeft: Int?

    init(at listener: LocalListener, for host: RendezvousRequest, running: RunningCluster?)
        throws(RendezvousError)
    {
        self.host = host
        phase = running.map { .running($0) } ?? .gathering
        sockets = try SocketSet(of: host.name, in: host.cluster, listeners: [listener], logger: host.logger)
    }

    /// The listening socket, which members hand each other to keep the address taken.
    var address: Descriptor? { (sockets.listeners.first as? LocalListener)?.descriptor }

    var deadline: Int64? { turnsLeft == nil ? gatheringDeadline : 0 }

    func accept(_ incoming: IncomingSocket) {
        admit(RegistrarConnection(incoming.socket, to: host), limit: ControlLimit.connectionsMax)
    }

    func close(_ link: RegistrarConnection) {
        guard sockets.remove(link) else { return }
        link.connection.close()
        departures.append(link)
    }

    func follow(_ order: Order) {
        switch order {
        case .answer(let cluster):
            phase = .running(cluster)
            gatheringDeadline = nil
        case .stop: turnsLeft = 16
        }
    }

    func finishTurn() {
        repeat {
            while !departures.isEmpty { seeOff(departures.removeFirst()) }
            switch phase {
            case .gathering: proposeIfComplete()
            case .proposed(let members): if members.allSatisfy(\.isReady) { install(members) }
            case .running: break
            }
            announcePresence()
        } while !departures.isEmpty
        if turnsLeft == 0 { sockets.close() } else { turnsLeft? -= 1 }
    }
}
