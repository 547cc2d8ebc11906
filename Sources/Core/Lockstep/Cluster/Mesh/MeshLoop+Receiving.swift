import CLockstep
import LockstepFabric

extension MeshLoop {
    func receive(_ message: MeshMessage, _ descriptor: Descriptor?, from connection: MeshConnection) throws(ControlFlaw)
    {
        if let branch = connection.branch { return try receive(message, from: connection, as: branch) }
        switch (message, connection.node) {
        case (.reject(let code, let sentence), nil):
            drop(connection)
            guard let called = connection.called else { return }
            // The other node's call is on its way. If it fails after all, this node's next call will not cross it.
            if code == .crossed { recall(called) } else { plan.handler(.failed(called, .refused(sentence))) }
        case (.hello(let cluster, let node), nil):
            try meet(node, of: cluster, descriptor, over: connection)
        case (.whole, let node?) where !connection.isWhole && connection.called == nil && hasAllChannels(connection):
            announce(node, connection)
        case (.rdma(let offer), let node?) where !connection.isWhole:
            try take(offer, of: node, over: connection)
        case (.probeArrived, let node?):
            try noteProbeArrived(of: node, over: connection)
        case (.fullPacketsLost, let node?) where connection.called != nil:
            guard case .awaitingProbe = connection.rdma else { throw .outOfTurn }
            offerSmallerPackets(to: node, on: connection)
        case (.noRDMA(let sentence), _?) where !connection.isWhole && !(connection.memory is any StreamMemory):
            avoidRDMA(sentence, telling: nil, on: connection)
        case (.reject(_, let sentence), let node?) where !connection.isWhole:
            drop(connection)
            plan.handler(.failed(node, .refused(sentence)))
        case (.post(let kind, let bytes), let node?) where connection.isWhole:
            plan.handler(.message(from: node.id, kind: kind, bytes, descriptor))
        case (.paced(let kind, let bytes), let node?) where connection.isWhole:
            plan.handler(.message(from: node.id, kind: kind, bytes, nil))
            send(.arrived, on: connection)
        case (.arrived, _?):
            guard connection.pacer.confirm(at: lockstep_monotonic_ns()) else { throw .outOfTurn }
            sendPaced(on: connection)
        case (.goodbye, _?):
            connection.ending = .left
            close(connection)
        default:
            throw .outOfTurn
        }
    }

    func object(to flaw: ControlFlaw, of connection: MeshConnection) {
        // The proof names the called incarnation. Between hosts, a process that has restarted answers at the same port.
        if flaw == .otherKey, connection.socket?.isOnOneHost == false { return close(connection) }
        guard flaw == .otherKey, let called = connection.called else { return reject(connection, for: flaw) }
        drop(connection)
        plan.handler(.failed(called, .refused(RendezvousError.otherKey(in: plan.cluster, than: connection.process))))
    }

    // MARK: - Meeting

    private func meet(
        _ hello: MeshNode, of cluster: String, _ region: Descriptor?, over connection: MeshConnection
    ) throws(ControlFlaw) {
        guard (region != nil) == connection.socket?.isOnOneHost else {
            throw .malformed("its hello came without memory")
        }
        guard cluster == plan.cluster else {
            return reject(
                connection, .cluster, "This node belongs to cluster \"\(plan.cluster)\", not to \"\(cluster)\".")
        }
        guard connection.socket?.mayBe(hello.name) == true else {
            return reject(
                connection, .refused,
                "This process says that it is \"\(hello.name)\", and its certificate says another.")
        }
        guard connection.called.map({ $0.id == hello.id }) ?? (hello.id != plan.own.id) else {
            throw .malformed("it is another node's identity")
        }
        let node = hello.seen(as: connection.process)
        // After a partition, the end of the former connection may arrive long after the new call.
        closeIfBroken(node.id)
        guard isWanted(connection, from: node) else { return }
        do {
            let mirror = try region.map { try plan.map($0, node.regionSize) }
            if mirror == nil { try checkReach(of: node) }
            if connection.called == nil { introduce(on: connection) }
            guard connection.socket != nil else { return }
            connection.node = node
            if let mirror {
                connection.isWhole = true
                plan.handler(.connected(node, mirror, because: "they are on one host"))
            } else if connection.called != nil {
                chooseFabric(for: connection, to: node)
            }
        } catch {
            giveUp(connection, to: node, because: error)
        }
    }

    /// Closes the connection to a node whose memory cannot be mapped.
    func giveUp(_ connection: MeshConnection, to node: MeshNode, because error: any Error) {
        let sentence = "Node \"\(plan.own.name)\" cannot map this node's memory: \(error)"
        _ = connection.send(.reject(.refused, sentence: sentence.cutToSentence))
        drop(connection)
        plan.handler(.failed(node, .unmappable(error)))
    }

    /// Returns true if a connection is kept. Of two nodes that call each other at once, both keep the call of the one
    /// with the lesser identity.
    private func isWanted(_ connection: MeshConnection, from node: MeshNode) -> Bool {
        guard let other = connections.first(where: { $0 !== connection && $0.id == node.id }) else { return true }
        if other.node == nil, node.id < plan.own.id {
            drop(other)
            return true
        }
        _ = connection.send(.reject(.crossed, sentence: "These nodes are connected or about to be."))
        drop(connection)
        return false
    }
}
