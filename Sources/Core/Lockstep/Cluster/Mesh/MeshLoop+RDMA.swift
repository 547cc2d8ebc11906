import CLockstep
import LockstepFabric
import Logging

/// The steps by which two nodes of different hosts agree on a fabric. When they have greeted, both know whether RDMA
/// should lead from one to the other. If so, the caller makes its queue pairs and says how they are reached; the other
/// connects with them, and answers with its own. Then the caller connects too, and each node in turn probes the path
/// to the other. If only full packets are lost, the caller begins again with smaller packets. If anything else fails, they
/// use TCP instead, unless one of them must not.
extension MeshLoop {
    /// Called when a node that this one has called has greeted.
    func chooseFabric(for connection: MeshConnection, to node: MeshNode) {
        guard let rdma = plan.network?.rdma else { return }
        if let obstacle = rdma.obstacle(to: node) {
            connection.reason = obstacle
            return callBranches(of: connection, node)
        }
        offerRDMA(to: node, on: connection, packetBytesMax: .max)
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

    private func offerRDMA(to node: MeshNode, on connection: MeshConnection, packetBytesMax: UInt32) {
        // The mirror of an earlier attempt returns to the pool, from which this attempt takes it.
        connection.memory = nil
        prepareRDMA(on: connection) { device throws(FabricError) in
            .offer(try device.memory(of: node, packetBytesMax: packetBytesMax))
        }
    }

    /// Connects with the queue pairs that the other side offers.
    func take(_ offer: [UInt8], of node: MeshNode, over connection: MeshConnection) throws(ControlFlaw) {
        guard plan.network?.rdma.device != nil else {
            throw .malformed("it offers RDMA to a node that has asked for none")
        }
        switch connection.rdma {
        case .notBegun, .awaitingProbe:
            guard connection.called == nil else { throw .outOfTurn }
            connection.memory = nil
            prepareRDMA(on: connection) { device throws(FabricError) in
                let peer = try VerbsEndpoint(offer)
                let memory = try device.memory(of: node)
                return .answer(memory, try memory.accept(peer))
            }
        case .awaitingAnswer:
            guard let memory = connection.memory as? VerbsMemory else { throw .outOfTurn }
            prepareRDMA(on: connection) { _ throws(FabricError) in
                try memory.connect(to: VerbsEndpoint(offer))
                return .connected
            }
        case .preparing, .probing, .ended:
            throw .outOfTurn
        }
    }

    /// Runs a step on a thread of its own. Pinning a mirror or resolving a route can take a second, during which the mesh
    /// must serve the other nodes.
    private func prepareRDMA(
        on connection: MeshConnection, _ step: @escaping @Sendable (RDMADevice) throws(FabricError) -> RDMAPreparation
    ) {
        guard let device = plan.network?.rdma.device else { return }
        advance(connection, to: .preparing)
        let orders = sockets.orders
        let number = connection.number
        BlockingThread.run(named: "lockstep-pin") {
            do throws(FabricError) {
                orders.give(.continueRDMA(.success(try step(device)), connection: number))
            } catch {
                orders.give(.continueRDMA(.failure(error), connection: number))
            }
        }
    }

    /// Goes on after a step that has run on another thread.
    func continueRDMA(with result: Result<RDMAPreparation, FabricError>, on connection: MeshConnection) {
        guard case .preparing = connection.rdma else { return }
        switch result {
        case .success(.offer(let memory)):
            connection.memory = memory
            advance(connection, to: .awaitingAnswer)
            send(.rdma(memory.endpoint.bytes), on: connection)
        case .success(.answer(let memory, let answer)):
            connection.memory = memory
            advance(connection, to: .awaitingProbe)
            send(.rdma(answer.bytes), on: connection)
        case .success(.connected):
            beginProbe(on: connection)
        case .failure(let error):
            avoidRDMA(error.description, telling: connection.node, on: connection)
        }
    }

    /// Begins a step, which has a time limit of its own.
    private func advance(_ connection: MeshConnection, to step: RDMAStep) {
        connection.rdma = step
        connection.silentUntil = lockstep_monotonic_ns() + plan.silenceNanoseconds
    }

    // MARK: - Probing

    private func beginProbe(on connection: MeshConnection) {
        guard let memory = connection.memory as? VerbsMemory else { return }
        do throws(FabricError) {
            advance(connection, to: .probing(try VerbsProbe(memory)))
        } catch {
            avoidRDMA(error.description, telling: connection.node, on: connection)
        }
    }

    /// Checks whether the probes have arrived.
    func lookAtProbes() {
        for connection in connections where connection.rdma.isProbing {
            guard let node = connection.node else { continue }
            let isCaller = connection.called != nil
            do throws(FabricError) {
                switch try checkProbe(on: connection) {
                case .pending:
                    break
                case .arrived:
                    advance(connection, to: isCaller ? .awaitingProbe : .ended)
                    send(.probeArrived, on: connection)
                case .fullPacketsLost where isCaller:
                    offerSmallerPackets(to: node, on: connection)
                case .fullPacketsLost:
                    advance(connection, to: .notBegun)
                    send(.fullPacketsLost, on: connection)
                }
            } catch {
                avoidRDMA(error.description, telling: node, on: connection)
            }
        }
    }

    private func checkProbe(on connection: MeshConnection) throws(FabricError) -> VerbsProbe.Outcome {
        guard case .probing(var probe) = connection.rdma else { return .pending }
        defer { connection.rdma = .probing(probe) }
        return try probe.check()
    }

    /// Goes on after the other node has tested its path to this node.
    func noteProbeArrived(of node: MeshNode, over connection: MeshConnection) throws(ControlFlaw) {
        guard case .awaitingProbe = connection.rdma else { throw .outOfTurn }
        guard connection.called != nil else { return beginProbe(on: connection) }
        advance(connection, to: .ended)
        send(.whole, on: connection)
        announce(node, connection)
    }

    /// Begins again with new queue pairs, because a connected queue pair cannot change the size of its packets.
    func offerSmallerPackets(to node: MeshNode, on connection: MeshConnection) {
        guard let size = (connection.memory as? VerbsMemory)?.packetSize else { return }
        do throws(FabricError) {
            offerRDMA(to: node, on: connection, packetBytesMax: try size.nextSmaller())
        } catch {
            avoidRDMA(error.description, telling: node, on: connection)
        }
    }

    /// Gives up RDMA to a node that it does not reach after all. `telling` is nil if the other node found that out.
    func avoidRDMA(_ sentence: String, telling node: MeshNode?, on connection: MeshConnection) {
        guard let other = connection.node else { return }
        connection.memory?.close()
        connection.memory = nil
        advance(connection, to: .ended)
        connection.reason = sentence
        guard plan.network?.rdma.isRequired != true else {
            return giveUp(connection, to: other, because: FabricError(sentence))
        }
        plan.logger.warning("RDMA is not used", metadata: ["node": "\(other.name)", "because": "\(sentence)"])
        if node != nil { send(.noRDMA(sentence: sentence.cutToSentence), on: connection) }
        if connection.called != nil { callBranches(of: connection, other) }
    }
}
