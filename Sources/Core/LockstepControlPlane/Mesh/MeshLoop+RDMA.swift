import CLockstep
import LockstepFabric
import Logging

/// The steps by which two nodes of different hosts agree on a fabric. When they have greeted, both know whether RDMA
/// should lead from one to the other. If so, the caller makes its queue pairs and says how they are reached; the other
/// connects with them, and answers with its own. Then the caller connects too, and each node in turn probes the path
/// to the other. If only full packets are lost, the caller begins again with smaller packets. If anything else fails, they
/// use TCP instead, unless one of them must not. The caller then repeats these steps from time to time, while TCP carries their data.
extension MeshLoop {
    /// Called when a node that this one has called has greeted.
    func chooseFabric(for link: MeshConnection, to node: MeshNode) {
        guard let rdma = plan.network?.rdma else { return }
        if let obstacle = rdma.obstacle(to: node) {
            link.reason = obstacle
            return callBranches(of: link, node)
        }
        offerRDMA(to: node, on: link, packetBytesMax: .max)
    }

    /// The time of the next attempt to replace TCP by RDMA.
    var nextRDMARetry: Int64? {
        connections.compactMap { $0.isWhole ? $0.rdmaRetry?.due : nil }.filter { $0 < .max }.min()
    }

    /// Begins the attempts to replace TCP by RDMA that are due.
    func retryRDMA(at now: Int64) {
        for link in connections where link.isWhole {
            guard let node = link.node, let retry = link.rdmaRetry, retry.due <= now else { continue }
            link.rdmaRetry?.due = .max
            offerRDMA(to: node, on: link, packetBytesMax: .max)
        }
    }

    /// Throws if RDMA is required and does not reach the node.
    func checkReach(of node: MeshNode) throws(FabricError) {
        guard let rdma = plan.network?.rdma, rdma.isRequired, let obstacle = rdma.obstacle(to: node) else { return }
        throw FabricError(
            """
            The fabric `.verbs` requires RDMA, but \(obstacle). Give all nodes that fabric and a device on one RDMA \
            network, or use `.auto()`.
            """
        )
    }

    // MARK: - Connecting

    private func offerRDMA(to node: MeshNode, on link: MeshConnection, packetBytesMax: UInt32) {
        link.offered = nil
        prepareRDMA(on: link) { device throws(FabricError) in
            .offer(try device.memory(of: node, packetBytesMax: packetBytesMax))
        }
    }

    /// Connects with the queue pairs that the other side offers.
    func take(_ offer: [UInt8], of node: MeshNode, over link: MeshConnection) throws(ControlError) {
        guard plan.network?.rdma.device != nil else {
            throw .malformed("it offers RDMA to a node that has asked for none")
        }
        switch link.rdma {
        case .notBegun, .awaitingProbe:
            guard link.called == nil else { throw .outOfTurn }
            link.offered = nil
            prepareRDMA(on: link) { device throws(FabricError) in
                let peer = try VerbsEndpoint(offer)
                let memory = try device.memory(of: node)
                return .answer(memory, try memory.accept(peer))
            }
        case .awaitingAnswer:
            guard let memory = link.offered else { throw .outOfTurn }
            prepareRDMA(on: link) { _ throws(FabricError) in
                try memory.connect(to: VerbsEndpoint(offer))
                return .connected
            }
        case .preparing, .probing, .awaitingWhole, .ended:
            throw .outOfTurn
        }
    }

    /// Runs a step on a thread of its own. Making queue pairs or resolving a route can take a second, during which the mesh
    /// must serve the other nodes.
    private func prepareRDMA(
        on link: MeshConnection, _ step: @escaping @Sendable (RDMADevice) throws(FabricError) -> RDMAPreparation
    ) {
        guard let device = plan.network?.rdma.device else { return }
        advance(link, to: .preparing)
        let orders = sockets.orders
        let number = link.connection.number
        BlockingThread.run(named: "lockstep-pin") {
            do throws(FabricError) {
                orders.give(.continueRDMA(.success(try step(device)), link: number))
            } catch {
                orders.give(.continueRDMA(.failure(error), link: number))
            }
        }
    }

    /// Goes on after a step that has run on another thread.
    func continueRDMA(with result: Result<RDMAPreparation, FabricError>, on link: MeshConnection) {
        guard case .preparing = link.rdma else { return }
        switch result {
        case .success(.offer(let memory)):
            link.offered = memory
            advance(link, to: .awaitingAnswer)
            send(.rdma(memory.endpoint.bytes), on: link)
        case .success(.answer(let memory, let answer)):
            link.offered = memory
            advance(link, to: .awaitingProbe)
            send(.rdma(answer.bytes), on: link)
        case .success(.connected):
            beginProbe(on: link)
        case .failure(let error):
            avoidRDMA(error.description, telling: link.node, on: link)
        }
    }

    /// Begins a step, which has a time limit of its own.
    private func advance(_ link: MeshConnection, to step: RDMAStep) {
        link.rdma = step
        link.silentUntil = lockstep_monotonic_ns() + plan.silenceNanoseconds
    }

    // MARK: - Probing

    private func beginProbe(on link: MeshConnection) {
        guard let memory = link.offered else { return }
        do throws(FabricError) {
            advance(link, to: .probing(try VerbsProbe(memory)))
        } catch {
            avoidRDMA(error.description, telling: link.node, on: link)
        }
    }

    /// Checks whether the probes have arrived.
    func lookAtProbes() {
        for link in connections where link.rdma.isProbing {
            guard let node = link.node else { continue }
            let isCaller = link.called != nil
            do throws(FabricError) {
                switch try checkProbe(on: link) {
                case .pending:
                    break
                case .arrived:
                    advance(link, to: isCaller ? .awaitingProbe : .awaitingWhole)
                    send(.probeArrived, on: link)
                case .fullPacketsLost where isCaller:
                    offerSmallerPackets(to: node, on: link)
                case .fullPacketsLost:
                    advance(link, to: .notBegun)
                    send(.fullPacketsLost, on: link)
                }
            } catch {
                avoidRDMA(error.description, telling: node, on: link)
            }
        }
    }

    private func checkProbe(on link: MeshConnection) throws(FabricError) -> VerbsProbe.Outcome {
        guard case .probing(var probe) = link.rdma else { return .pending }
        defer { link.rdma = .probing(probe) }
        return try probe.check()
    }

    /// Goes on after the other node has tested its path to this node.
    func noteProbeArrived(over link: MeshConnection) throws(ControlError) {
        guard case .awaitingProbe = link.rdma else { throw .outOfTurn }
        guard link.called != nil else { return beginProbe(on: link) }
        sendByRDMA(on: link)
    }

    /// Tells the other node that this node's further posts travel by RDMA. That node reads them after those that came over TCP.
    private func sendByRDMA(on link: MeshConnection) {
        guard let memory = link.offered else { preconditionFailure("a probe has its memory") }
        advance(link, to: .awaitingWhole)
        link.messages = VerbsMessages(memory)
        send(.whole, on: link)
    }

    /// Makes the probed memory that of the node. If that replaces TCP, the membership takes it for a channel that broke and opened again.
    func switchToRDMA(to node: MeshNode, on link: MeshConnection) {
        if link.called == nil { sendByRDMA(on: link) }
        guard let messages = link.messages, link.connection.socket != nil,
            sockets.watchDevice(messages.descriptor, of: link)
        else {
            return close(link)
        }
        advance(link, to: .ended)
        link.memory = link.offered.take()
        link.rdmaRetry = nil
        announce(node, link)
        serveDevice(of: link)
    }

    // MARK: - Posts

    /// Sends a post, by RDMA if that connects the nodes. A node that leaves too much unread loses its connection.
    func post(_ message: MeshMessage, with descriptor: Descriptor? = nil, on link: MeshConnection) {
        guard let messages = link.messages else { return send(message, with: descriptor, on: link) }
        messages.send(message.encoded())
        if messages.waitingBytes > MeshMessage.waitingBytesMax { close(link) }
    }

    func serveDevice(of link: MeshConnection) {
        guard case .ended = link.rdma, let messages = link.messages else { return }
        let arrived: [[UInt8]]
        do {
            arrived = try messages.receive()
        } catch {
            return reject(link, .malformed, error.description)
        }
        do throws(ControlError) {
            for bytes in arrived where link.connection.socket != nil {
                let message = try MeshMessage(decoding: bytes)
                guard message.isPost else { throw .outOfTurn }
                try receive(message, nil, from: link)
            }
        } catch {
            object(to: error, of: link)
        }
    }

    // MARK: - Failures

    /// Begins again with new queue pairs, because a connected queue pair cannot change the size of its packets.
    func offerSmallerPackets(to node: MeshNode, on link: MeshConnection) {
        guard let size = link.offered?.packetSize else { return }
        do throws(FabricError) {
            offerRDMA(to: node, on: link, packetBytesMax: try size.nextSmaller())
        } catch {
            avoidRDMA(error.description, telling: node, on: link)
        }
    }

    /// Gives up RDMA to a node that it does not reach after all. `telling` is nil if the other node found that out.
    func avoidRDMA(_ sentence: String, telling node: MeshNode?, on link: MeshConnection) {
        guard let other = link.node else { return }
        link.offered = nil
        advance(link, to: .notBegun)
        guard plan.network?.rdma.isRequired != true else {
            return giveUp(link, to: other, because: FabricError(sentence))
        }
        if node != nil { send(.noRDMA(sentence: sentence.cutToSentence), on: link) }
        if link.called != nil { link.rdmaRetry = RDMARetry(after: link.rdmaRetry, at: lockstep_monotonic_ns()) }
        guard !link.isWhole else { return }
        link.reason = sentence
        plan.logger.warning("RDMA is not used", metadata: ["node": "\(other.name)", "because": "\(sentence)"])
        if link.called != nil { callBranches(of: link, other) }
    }
}
