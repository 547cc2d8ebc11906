import CLockstep
import LockstepFabric
import Logging

/// The steps by which two nodes of different hosts agree on a fabric. When they have greeted, both know whether RDMA
/// should lead from one to the other. If so, the caller makes its queue pairs and says how they are reached; the other
/// connects with them, and answers with its own. Then the caller connects too, and sends a probe over each, to see
/// whether it arrives. If anything fails, they use TCP instead, unless one of them must not.
extension MeshLoop {
    /// The time limit of a probe.
    private static let probeNanosecondsMax: Int64 = 1_000_000_000

    /// Called when a node that this one has called has greeted.
    func chooseFabric(for connection: MeshConnection, to node: MeshNode) {
        guard let rdma = plan.network?.rdma else { return }
        if let obstacle = rdma.obstacle(to: node) {
            connection.reason = obstacle
            return callBranches(of: connection, node)
        }
        do throws(FabricError) {
            let memory = try makeMemory(of: node)
            connection.memory = memory
            connection.silentUntil = lockstep_monotonic_ns() + plan.silenceNanoseconds
            send(.rdma(memory.offer), on: connection)
        } catch {
            avoidRDMA(error.description, telling: node, on: connection)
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

    private func makeMemory(of node: MeshNode) throws(FabricError) -> VerbsMemory {
        guard let device = plan.network?.rdma.device else { throw FabricError("This node has no RDMA device.") }
        return try device.memory(size: node.regionSize, pollers: node.traits.pollers)
    }

    /// Connects with the queue pairs that the other side offers.
    func take(_ offer: [UInt8], of node: MeshNode, over connection: MeshConnection) throws(ControlFlaw) {
        guard plan.network?.rdma.device != nil, connection.probedUntil == nil else {
            throw .malformed("it offers RDMA to a node that has asked for none")
        }
        if connection.called == nil, connection.memory != nil { throw .malformed("it offers RDMA twice") }
        // Registering memory takes time, on both sides.
        connection.silentUntil = lockstep_monotonic_ns() + plan.silenceNanoseconds
        do throws(FabricError) {
            if connection.called == nil {
                let memory = try makeMemory(of: node)
                try memory.connect(to: offer)
                connection.memory = memory
                send(.rdma(memory.offer), on: connection)
            } else if let memory = connection.memory as? VerbsMemory {
                try memory.connect(to: offer)
                try memory.probe()
                connection.probedUntil = lockstep_monotonic_ns() + Self.probeNanosecondsMax
            }
        } catch {
            avoidRDMA(error.description, telling: node, on: connection)
        }
    }

    /// Checks whether the probes have arrived.
    func lookAtProbes() {
        for connection in connections {
            guard let deadline = connection.probedUntil, let node = connection.node,
                let memory = connection.memory as? VerbsMemory
            else { continue }
            do throws(FabricError) {
                if try memory.isProbed() {
                    connection.probedUntil = nil
                    send(.whole, on: connection)
                    announce(node, connection)
                } else if deadline <= lockstep_monotonic_ns() {
                    throw FabricError(
                        """
                        A test write over RDMA did not reach the peer within a second. Check that both hosts reach \
                        each other over their RDMA addresses.
                        """)
                }
            } catch {
                avoidRDMA(error.description, telling: node, on: connection)
            }
        }
    }

    /// Gives up RDMA to a node that it does not reach after all. `telling` is nil if the other node found that out.
    func avoidRDMA(_ sentence: String, telling node: MeshNode?, on connection: MeshConnection) {
        guard let other = connection.node else { return }
        connection.memory?.close()
        connection.memory = nil
        connection.probedUntil = nil
        connection.reason = sentence
        guard plan.network?.rdma.isRequired != true else {
            return giveUp(connection, to: other, because: FabricError(sentence))
        }
        plan.logger.warning("RDMA is not used", metadata: ["node": "\(other.name)", "because": "\(sentence)"])
        connection.silentUntil = lockstep_monotonic_ns() + plan.silenceNanoseconds
        if node != nil { send(.noRDMA(sentence: sentence.cutToSentence), on: connection) }
        if connection.called != nil { callBranches(of: connection, other) }
    }
}
