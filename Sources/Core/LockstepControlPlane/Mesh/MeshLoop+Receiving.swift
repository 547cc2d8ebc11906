import CLockstep
import LockstepFabric

extension MeshLoop {
    func receive(_ message: MeshMessage, _ descriptor: Descriptor?, from link: MeshConnection) throws(ControlError) {
        if let branch = link.branch { return try receive(message, from: link, as: branch) }
        switch (message, link.node) {
        case (.reject(let code, let sentence), nil):
            drop(link)
            guard let called = link.called else { return }
            // The other node's call is on its way. If it fails after all, this node's next call will not cross it.
            if code == .crossed { recall(called) } else { plan.handler(.failed(called, .refused(sentence))) }
        case (.hello(let cluster, let node), nil):
            try meet(node, of: cluster, descriptor, over: link)
        case (.whole, let node?) where link.awaitsSwitchToRDMA:
            switchToRDMA(to: node, on: link)
        case (.whole, let node?) where !link.isWhole && link.called == nil && hasAllChannels(link):
            announce(node, link)
        case (.rdma(let offer), let node?):
            try take(offer, of: node, over: link)
        case (.probeArrived, _?):
            try noteProbeArrived(over: link)
        case (.fullPacketsLost, let node?) where link.called != nil:
            guard case .awaitingProbe = link.rdma else { throw .outOfTurn }
            offerSmallerPackets(to: node, on: link)
        case (.noRDMA(let sentence), _?):
            guard link.rdma.mayFail(isCaller: link.called != nil) else { throw .outOfTurn }
            avoidRDMA(sentence, telling: nil, on: link)
        case (.reject(_, let sentence), let node?) where !link.isWhole:
            drop(link)
            plan.handler(.failed(node, .refused(sentence)))
        case (.post(let kind, let bytes), let node?) where link.isWhole:
            plan.handler(.message(from: node.id, kind: kind, bytes, descriptor))
        case (.paced(let kind, let bytes), let node?) where link.isWhole:
            plan.handler(.message(from: node.id, kind: kind, bytes, nil))
            post(.arrived, on: link)
        case (.arrived, _?):
            guard link.pacer.confirm(at: lockstep_monotonic_ns()) else { throw .outOfTurn }
            sendPaced(on: link)
        case (.goodbye, _?):
            // The node's last posts have travelled beside this message.
            serveDevice(of: link)
            link.ending = .left
            close(link)
        default:
            throw .outOfTurn
        }
    }

    func object(to error: ControlError, of link: MeshConnection) {
        // The proof names the called incarnation. Between hosts, a process that has restarted answers at the same port.
        if error == .otherKey, link.connection.socket?.isOnOneHost == false { return close(link) }
        guard error == .otherKey, let called = link.called else { return reject(link, for: error) }
        drop(link)
        plan.handler(
            .failed(called, .refused(RendezvousError.otherKey(in: plan.cluster, than: link.connection.process))))
    }

    // MARK: - Meeting

    private func meet(
        _ hello: MeshNode, of cluster: String, _ region: Descriptor?, over link: MeshConnection
    ) throws(ControlError) {
        guard (region != nil) == link.connection.socket?.isOnOneHost else {
            throw .malformed("its hello came without memory")
        }
        guard cluster == plan.cluster else {
            return reject(
                link, .cluster, "This node belongs to cluster \"\(plan.cluster)\", not to \"\(cluster)\".")
        }
        guard link.connection.socket?.mayBe(hello.name) == true else {
            return reject(
                link, .refused,
                "This process says that it is \"\(hello.name)\", and its certificate says another.")
        }
        guard link.called.map({ $0.id == hello.id }) ?? (hello.id != plan.own.id) else {
            throw .malformed("it is another node's identity")
        }
        let node = hello.seen(as: link.connection.process)
        // After a partition, the end of the former connection may arrive long after the new call.
        closeIfBroken(node.id)
        guard isWanted(link, from: node) else { return }
        do {
            let peerMemory = try region.map { try plan.map($0, node.regionSize) }
            if peerMemory == nil { try checkReach(of: node) }
            if link.called == nil { introduce(on: link) }
            guard link.connection.socket != nil else { return }
            link.node = node
            if let peerMemory {
                link.isWhole = true
                plan.handler(.connected(node, peerMemory, because: "they are on one host"))
            } else if link.called != nil {
                chooseFabric(for: link, to: node)
            }
        } catch {
            giveUp(link, to: node, because: error)
        }
    }

    /// Closes the connection to a node whose memory cannot be mapped.
    func giveUp(_ link: MeshConnection, to node: MeshNode, because error: any Error) {
        let sentence = "Node \"\(plan.own.name)\" cannot map this node's memory: \(error)"
        _ = link.connection.send(.reject(.refused, sentence: sentence.cutToSentence))
        drop(link)
        plan.handler(.failed(node, .unmappable(error)))
    }

    /// Returns true if a connection is kept. Of two nodes that call each other at once, both keep the call of the one
    /// with the lesser identity.
    private func isWanted(_ link: MeshConnection, from node: MeshNode) -> Bool {
        guard let other = connections.first(where: { $0 !== link && $0.id == node.id }) else { return true }
        if other.node == nil, node.id < plan.own.id {
            drop(other)
            return true
        }
        _ = link.connection.send(.reject(.crossed, sentence: "These nodes are connected or about to be."))
        drop(link)
        return false
    }
}
