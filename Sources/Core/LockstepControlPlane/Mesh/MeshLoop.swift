import CLockstep
import Glibc
import LockstepFabric

/// The thread of a ``Mesh``.
final class MeshLoop: SocketLoop {
    enum Order: Sendable {
        case connect(MeshNode)
        case connectAgain(MeshNode)
        case renew(MeshNode)
        case closeIfBroken(UInt64)
        case redial(UInt64)
        case send(MeshMessage, Descriptor?, to: UInt64)
        case sendBesideFabric(MeshMessage, to: UInt64)
        case sendPaced(kind: UInt16, [UInt8], to: UInt64)
        case disconnect(UInt64)
        case count(PendingReply)
        /// Another thread has finished a step of the agreement on RDMA, for the connection with this number.
        case continueRDMA(Result<RDMAPreparation, FabricError>, link: UInt64)
        case close
    }

    let plan: MeshPlan
    let sockets: SocketSet<MeshMessage, MeshConnection, Order>
    /// Nodes to call again, and when.
    private var recalls: [(node: MeshNode, due: Int64)] = []
    /// The earliest time of the next renewal of each node's connection.
    private var nextRenewals: [UInt64: Int64] = [:]

    init(_ plan: MeshPlan) throws(RendezvousError) {
        var listeners: [any ControlListener] = []
        if plan.network?.sharesMemory ?? true {
            guard let listener = try LocalListener(at: plan.place(of: plan.own.id)) else {
                throw .rejected("Another node has the incarnation \(plan.own.id): draw a new one for every start.")
            }
            listeners.append(listener)
        }
        if let network = plan.network { listeners.append(network.endpoint.nodes) }
        self.plan = plan
        sockets = try SocketSet(of: plan.own.name, in: plan.cluster, listeners: listeners, logger: plan.logger)
    }

    var connections: [MeshConnection] { sockets.links }

    func follow(_ order: Order) {
        switch order {
        case .connect(let node):
            call(node)
        case .connectAgain(let node):
            recall(node, after: ControlLimit.retryNanosecondsMax)
        case .renew(let node):
            renew(node)
        case .closeIfBroken(let id):
            closeIfBroken(id)
        case .redial(let id):
            redial(id)
        case .send(let message, let descriptor, let id):
            // Before both sides know each other's memory, messages are not expected.
            guard let link = connections.first(where: { $0.node?.id == id && $0.isWhole }) else { return }
            post(message, with: descriptor, on: link)
        case .sendBesideFabric(let message, let id):
            if let link = connections.first(where: { $0.node?.id == id && $0.isWhole }) { send(message, on: link) }
        case .sendPaced(let kind, let bytes, let id):
            guard let link = connections.first(where: { $0.node?.id == id && $0.isWhole }) else { return }
            guard link.connection.socket?.isOnOneHost == false else { return send(.post(kind: kind, bytes), on: link) }
            guard link.pacer.add(kind, bytes) else { return close(link) }
            sendPaced(on: link)
        case .disconnect(let id):
            recalls.removeAll { $0.node.id == id }
            nextRenewals[id] = nil
            for link in connections where link.id == id {
                sayGoodbye(on: link)
                drop(link)
            }
        case .continueRDMA(let result, let number):
            if let link = sockets[number] { continueRDMA(with: result, on: link) }
        case .count(let reply):
            reply.succeed(resources)
        case .close:
            for link in connections { sayGoodbye(on: link) }
            // The handles of a program may keep a peer's memory for long, and must not keep its connections.
            for link in connections { (link.memory as? any StreamMemory)?.close() }
            // An unanswered call would go on for seconds, and begin a needless TLS handshake when the network returns.
            for link in connections where link.called != nil && link.node == nil {
                (link.connection.socket as? any StreamSocket)?.abort()
            }
            sockets.close()
        }
    }

    /// Sends the messages for which the pacer of a connection has room.
    func sendPaced(on link: MeshConnection) {
        while let message = link.pacer.next(at: lockstep_monotonic_ns()) { post(message, on: link) }
    }

    private func sayGoodbye(on link: MeshConnection) {
        link.messages?.drain()
        if link.node != nil { _ = link.connection.send(.goodbye) }
    }

    private var resources: [ResourceUse] {
        let links = connections.compactMap { $0.memory as? any StreamMemory }
        let unread = connections.compactMap { ($0.connection.socket as? any StreamSocket)?.unreadBytes }
        return links.map { ResourceUse(.linkUnsent, $0.waitingBytes, of: $0.waitingBytesMax) } + [
            ResourceUse(.nodeConnections, connections.count { $0.branch == nil }, of: ControlLimit.connectionsMax),
            ResourceUse(
                .nodeUnsent,
                connections.map { max($0.connection.waitingBytes, $0.messages?.waitingBytes ?? 0) }.max() ?? 0,
                of: MeshMessage.waitingBytesMax),
            ResourceUse(.nodeUnread, unread.max() ?? 0, of: ControlLimit.unreadBytesMax),
        ]
    }

    var deadline: Int64? {
        let isProbing = connections.contains { $0.rdma.isProbing }
        guard !isProbing else { return lockstep_monotonic_ns() + ControlLimit.probeNanoseconds }
        return
            (recalls.map(\.due) + [nextRDMARetry].compactMap(\.self) + connections.compactMap { $0.messages?.deadline })
            .min()
    }

    func finishTurn() {
        lookAtProbes()
        let now = lockstep_monotonic_ns()
        retryRDMA(at: now)
        let due = recalls.filter { $0.due <= now }
        recalls.removeAll { $0.due <= now }
        for recall in due { call(recall.node) }
        for link in connections {
            if link.messages?.awaitsLateWrite == true { serveDevice(of: link) }
            link.messages?.flush()
            if link.messages?.isBroken == true { close(link) }
        }
    }
}

// MARK: - Connecting

extension MeshLoop {
    private func call(_ node: MeshNode) {
        guard node.id != plan.own.id, !connections.contains(where: { $0.id == node.id }) else { return }
        guard plan.sharesMemory(with: node) else { return callAbroad(node) }
        switch LocalSocket.connect(to: plan.place(of: node.id)) {
        case .failure(let failure) where [EAGAIN, EMFILE, ENFILE].contains(failure.errno):
            recall(node)
        case .failure:
            plan.handler(.failed(node, .unreachable))
        case .success(let socket):
            // A socket whose owner is unknown counts as another user's.
            guard (try? socket.peer().user) == getuid() else {
                return plan.handler(.failed(node, .refused("The address of node \"\(node.name)\" is another user's.")))
            }
            add(MeshConnection(socket, called: node, plan))
        }
    }

    /// Calls a node whose connection has broken. A path that breaks each new connection at once gets a pause between two calls.
    private func renew(_ node: MeshNode) {
        closeIfBroken(node.id)
        let now = lockstep_monotonic_ns()
        let due = max(now, nextRenewals[node.id, default: now])
        nextRenewals[node.id] = due + ControlLimit.retryNanosecondsMax
        recall(node, after: due - now)
        // A switch to RDMA brings new memory, or else ends its connection by this time.
        if connections.contains(where: { $0.id == node.id && $0.awaitsSwitchToRDMA }) {
            recall(node, after: plan.silenceNanoseconds + ControlLimit.retryNanosecondsMax)
        }
    }

    private func redial(_ id: UInt64) {
        guard let attempt = connections.first(where: { $0.id == id && !$0.connection.handshake.isProven }),
            let node = attempt.called
        else { return }
        (attempt.connection.socket as? any StreamSocket)?.abort()
        drop(attempt)
        call(node)
    }

    func accept(_ incoming: IncomingSocket) {
        let branch = incoming.channel.map { MeshBranch(channel: $0) }
        // Branches have a limit of their own: each node opens up to nine at once.
        admit(MeshConnection(incoming.socket, branch: branch, plan), limit: ControlLimit.connectionsMax) {
            ($0.branch == nil) == (branch == nil)
        }
    }

    func introduce(on link: MeshConnection) {
        guard link.branch == nil else { return send(.branch(of: plan.own.id), on: link) }
        let region = link.connection.socket?.isOnOneHost == true ? plan.region : nil
        send(.hello(cluster: plan.cluster, plan.own), with: region, on: link)
    }

    func recall(_ node: MeshNode, after pause: Int64 = ControlLimit.retryNanoseconds) {
        recalls.append((node, due: lockstep_monotonic_ns() + pause))
    }
}

// MARK: - Closing

extension MeshLoop {
    func closeIfBroken(_ id: UInt64) {
        for link in connections where link.id == id && link.isBroken { close(link) }
    }

    /// Closes a connection without an event.
    func drop(_ link: MeshConnection) {
        _ = sockets.remove(link)
        link.connection.close()
        link.rdma = .ended
        link.offered = nil
        link.messages = nil
        link.memory?.close()
        // Data from a node that said goodbye may still arrive. Otherwise both sides must see the same end.
        if link.ending != .left { (link.memory as? VerbsMemory)?.fence() }
    }

    func close(_ link: MeshConnection) {
        guard let socket = link.connection.socket else { return }
        drop(link)
        if let node = link.node, link.isWhole {
            plan.handler(.disconnected(node.id, link.ending))
        } else if let called = link.called {
            plan.handler(.failed(called, socket.problem.map { .refused($0) } ?? .unreachable))
        } else if let trunk = link.branch?.trunk, !trunk.isWhole {
            close(trunk)
        }
    }
}
