import CLockstep
import Logging

/// One connection between a node and a seed, and the state of the node at its other end.
package final class SeedConnection: SocketLink {
    package let connection: Connection<RendezvousMessage>
    /// The seed that this node has called; nil for an incoming connection.
    let seed: NodeAddress?
    private let silenceNanoseconds: Int64
    var hello: RendezvousHello?
    var presence: Presence?
    /// The number of the last stage that was sent; nil until this node has introduced itself.
    var sentNumber: UInt64?

    init(_ socket: any ControlSocket, to seed: NodeAddress? = nil, for request: RendezvousRequest) {
        self.seed = seed
        silenceNanoseconds = request.silenceNanoseconds
        connection = Connection(
            socket, Handshake(as: seed == nil ? .called : .caller, at: request.place, key: request.key))
    }

    package var expiry: Int64 { (hello == nil ? connection.openedAt : connection.heardAt) + silenceNanoseconds }
}

/// The thread that keeps a connection to every seed and voter, answers the nodes that call this one, and steps the ``Discovery``.
package final class SeedLoop: SocketLoop {
    package enum Order: Sendable {
        case connected(Set<UInt64>)
        case view(RunningCluster)
        case majority(Bool)
        case ended
        case stop
    }

    package let sockets: SocketSet<RendezvousMessage, SeedConnection, Order>
    private let request: RendezvousRequest
    private let network: NodeNetwork
    private let publish: (SeedCalls.News) -> Void
    private var discovery: Discovery
    private var news = SeedCalls.News()
    private var connected: Set<UInt64> = []
    /// The reason why a seed and this node cannot talk, for each seed whose last call has ended that way.
    private var errors: [NodeAddress: RendezvousError] = [:]
    private var nextTick: Int64 = 0
    private var ticks = 0

    init(
        _ request: RendezvousRequest, _ network: NodeNetwork, own: MeshNode, publish: @escaping (SeedCalls.News) -> Void
    ) throws(RendezvousError) {
        self.request = request
        self.network = network
        self.publish = publish
        discovery = Discovery(request.hello(of: own), period: request.period, leaseTerm: request.leaseTerm, now: now())
        sockets = try SocketSet(
            of: request.name, in: request.cluster, listeners: [network.endpoint.visitors], logger: request.logger)
    }

    package static var messagesPerTurn: Int { 8 }

    package var deadline: Int64? { nextTick }

    package func follow(_ order: Order) {
        switch order {
        case .connected(let nodes): connected = nodes
        case .view(let cluster): discovery.note(cluster)
        case .majority(let isHeard): discovery.note(hasMajority: isHeard)
        case .ended: discovery.noteEnd()
        case .stop:
            network.endpoint.visitors.setOpen(false)
            for link in sockets.links { close(link) }
            sockets.close()
        }
    }

    package func finishTurn() {
        let time = now()
        let event = discovery.step(now: time, wallTime: lockstep_realtime_ns(), connected: connected)
        let isTick = time >= nextTick
        if isTick {
            // A searching node must not wait long for a seed that starts, or for the end of its own waits.
            let ticksPerBeat = discovery.stage.report == nil ? 4 : 1
            nextTick = time + discovery.period / Int64(2 * ticksPerBeat)
            ticks += 1
            for callee in discovery.callees.sorted().compactMap({ NodeAddress($0) })
            where callee != network.endpoint.address {
                call(callee, at: time)
            }
            tell(isBeat: ticks % ticksPerBeat == 0)
        } else {
            tell(isBeat: false)
        }
        report(event)
    }

    /// Sends the stage to the nodes that do not know it, and for a heartbeat a sign of life to the others.
    private func tell(isBeat: Bool) {
        let presence = discovery.presence
        for link in sockets.links {
            guard let number = link.sentNumber, isBeat || number != presence.number else { continue }
            link.sentNumber = presence.number
            send(number == presence.number ? .heartbeat : .presence(presence), on: link)
        }
    }

    private func report(_ event: Discovery.Event?) {
        news.stage = discovery.stage
        news.steadyContacts = discovery.steadyContacts
        if discovery.stage.isSearching {
            news.progress = discovery.progress
            news.error = network.others.lazy.compactMap { self.errors[$0] }.first
            news.isRefused = isRefused
        }
        if let event { news.note(event) }
        publish(news)
    }

    /// True if so many seeds refuse this node that the fault must be its own. Of two seeds that refuse each other, the
    /// first goes on waiting.
    private var isRefused: Bool {
        network.seeds.count - errors.count < NodeConfiguration.quorum(of: network.seeds)
            && (errors.count > 1 || network.seeds.first != network.endpoint.address)
    }

    // MARK: - Connections

    /// Calls a seed that is not heard. TCP repeats a lost packet after ever longer pauses, so a silent connection gets a
    /// rival in each period. The oldest connection stays until it expires, since its handshake may only be slow.
    private func call(_ seed: NodeAddress, at time: Int64) {
        let links = sockets.links.filter { $0.seed == seed }
        guard links.allSatisfy({ time - $0.connection.heardAt > discovery.period }) else { return }
        for link in links.dropFirst() { close(link) }
        // Without free descriptors, the next tick tries again.
        guard let socket = try? network.endpoint.caller.connect(to: seed, for: .rendezvous) else { return }
        add(SeedConnection(socket, to: seed, for: request))
    }

    package func accept(_ incoming: IncomingSocket) {
        admit(SeedConnection(incoming.socket, for: request), limit: ControlLimit.connectionsMax)
    }

    package func introduce(on link: SeedConnection) {
        link.sentNumber = discovery.presence.number
        send(.hello(discovery.own), on: link)
        send(.presence(discovery.presence), on: link)
    }

    package func receive(_ message: RendezvousMessage, _ descriptor: Descriptor?, from link: SeedConnection)
        throws(ControlError)
    {
        switch (message, link.hello) {
        case (.hello(let hello), nil):
            guard link.connection.socket?.mayBe(hello.node.name) == true else {
                throw .malformed("it says that it is \"\(hello.node.name)\", and its certificate says another")
            }
            link.hello = hello
            guard let seed = link.seed else { return introduce(on: link) }
            errors[seed] = nil
            // Only now, so that the seed is never without a connection.
            for rival in sockets.links where rival.seed == seed && rival !== link { close(rival) }
        case (.presence(let presence), let hello?):
            link.presence = presence
            discovery.hear(hello, presence, now: now())
        case (.heartbeat, let hello?):
            if let presence = link.presence { discovery.hear(hello, presence, now: now()) }
        case (.reject(let code, let sentence), _):
            close(link, because: code == .tooMany ? nil : RendezvousError(code, sentence))
        default:
            throw .outOfTurn
        }
    }

    package func object(to error: ControlError, of link: SeedConnection) {
        guard let seed = link.seed else { return reject(link, for: error) }
        switch error {
        case .malformed(let reason):
            close(
                link, because: .rejected("The seed \(seed) has sent a message that this node cannot read: \(reason)."))
        case .otherVersion(let theirs):
            close(link, because: .versionMismatch(ours: Int(ControlLimit.wireVersion), theirs: Int(theirs)))
        case .otherKey:
            let detail = """
                This node and the seed \(seed) have different keys, or different names for the cluster \
                "\(request.cluster)": give all nodes the same key and the same cluster name.
                """
            close(link, because: .otherKey(detail: detail))
        }
    }

    package func close(_ link: SeedConnection) {
        close(link, because: link.connection.socket?.problem.map { .untrusted(detail: $0) })
    }

    private func close(_ link: SeedConnection, because error: RendezvousError?) {
        guard sockets.remove(link) else { return }
        // A call to a silent host would keep its descriptor for seconds.
        if link.seed != nil, error == nil { (link.connection.socket as? any StreamSocket)?.abort() }
        link.connection.close()
        if let seed = link.seed, let error, errors.updateValue(error, forKey: seed) == nil {
            request.logger.warning("a seed cannot be used", metadata: ["seed": "\(seed)", "reason": "\(error)"])
        }
        guard let node = link.hello?.node.id, !sockets.links.contains(where: { $0.hello?.node.id == node }) else {
            return
        }
        discovery.lose(node)
    }
}
