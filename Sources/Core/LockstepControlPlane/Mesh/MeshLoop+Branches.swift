import LockstepFabric
import Logging

/// Nodes of other hosts.
extension MeshLoop {
    func callAbroad(_ node: MeshNode) {
        guard let network = plan.network, let address = node.address else {
            return plan.handler(.failed(node, .refused("The node \"\(node.name)\" does not listen for other hosts.")))
        }
        do {
            let socket = try network.endpoint.caller.connect(to: address, for: .mesh, node: node.name)
            add(MeshConnection(socket, called: node, plan))
        } catch {
            // No descriptors are free.
            recall(node)
        }
    }

    func callBranches(of link: MeshConnection, _ node: MeshNode) {
        guard let network = plan.network, let address = node.address else { return }
        do {
            let memory = try network.endpoint.caller.network.memory(
                size: node.regionSize, isCalled: false, pollers: (node.traits.pollers, plan.own.traits.pollers))
            link.memory = memory
            for channel in memory.channels(from: network.region) {
                let socket = try network.endpoint.caller.connect(
                    to: address, for: StreamPurpose(channel), node: node.name)
                add(MeshConnection(socket, branch: MeshBranch(channel: channel, trunk: link), plan))
            }
        } catch {
            giveUp(link, to: node, because: error)
        }
    }

    func receive(_ message: MeshMessage, from link: MeshConnection, as branch: MeshBranch) throws(ControlError) {
        switch (message, branch.trunk) {
        case (.branch(let node), nil):
            let caller = connections.first { $0.node?.id == node && $0.called == nil }
            guard let caller, let name = caller.node?.name, link.connection.socket?.mayBe(name) == true else {
                throw .malformed("it is of a node that is not connected")
            }
            try prepare(caller)
            attach(link, for: branch.channel, to: caller, answering: .attached)
        case (.attached, let trunk?):
            attach(link, for: branch.channel, to: trunk)
            guard let node = trunk.node, hasAllChannels(trunk) else { return }
            send(.whole, on: trunk)
            announce(node, trunk)
        case (.reject(.malformed, _), _):
            // The other node has refused the trunk, or is about to. Its reason arrives there, perhaps after this message.
            drop(link)
        case (.reject, _):
            close(link)
        default:
            throw .outOfTurn
        }
    }

    /// Makes the memory of a caller that has chosen TCP.
    private func prepare(_ caller: MeshConnection) throws(ControlError) {
        guard let node = caller.node, let network = plan.network, !caller.isWhole, !(caller.memory is any StreamMemory)
        else {
            return
        }
        let rdma = network.rdma
        guard !rdma.isRequired else { throw .malformed("it calls over TCP a node that must not use it") }
        if caller.reason.isEmpty {
            caller.reason = rdma.obstacle(to: node) ?? "the node \"\(node.name)\" has chosen it"
        }
        do {
            caller.memory = try network.endpoint.caller.network.memory(
                size: node.regionSize, isCalled: true, pollers: (node.traits.pollers, plan.own.traits.pollers))
        } catch {
            giveUp(caller, to: node, because: error)
        }
    }

    /// Hands the socket of a branch to the fabric.
    private func attach(
        _ branch: MeshConnection, for channel: FabricChannel, to trunk: MeshConnection,
        answering answer: MeshMessage? = nil
    ) {
        defer { drop(branch) }
        guard let socket = branch.connection.socket as? any StreamSocket,
            let memory = trunk.memory as? any StreamMemory,
            let region = plan.network?.region, memory.channels(from: region).contains(channel),
            trunk.channels.insert(channel).inserted
        else { return }
        socket.hand(to: memory, for: channel, of: region, sending: answer?.encoded())
    }

    func hasAllChannels(_ link: MeshConnection) -> Bool {
        guard let network = plan.network, let memory = link.memory else { return false }
        return link.channels.count == memory.channels(from: network.region).count
    }

    /// Reports a node whose memory is connected.
    func announce(_ node: MeshNode, _ link: MeshConnection) {
        guard let memory = link.memory else { return }
        link.isWhole = true
        if let memory = memory as? VerbsMemory {
            link.reason = memory.reason
            if memory.packetSize.isReduced {
                plan.logger.warning(
                    "RDMA uses smaller packets than both ports allow; check the MTU of the switches",
                    metadata: ["node": "\(node.name)", "bytes": "\(memory.packetSize.bytes)"])
            }
        }
        plan.logger.info(
            "connected",
            metadata: [
                "node": "\(node.name)", "over": "\(NodeStatus.Link(memory).rawValue)",
                "because": "\(link.reason)",
            ])
        plan.handler(.connected(node, memory, because: link.reason))
    }
}
