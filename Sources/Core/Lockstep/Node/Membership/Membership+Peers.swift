import LockstepFabric
import LockstepProtocol
import Logging

// Passes mesh and kernel events about other nodes to the state machine.
extension Membership {
    // MARK: - Connections

    /// The members that this node has to stay connected with.
    var neededMembers: [MemberRecord] { (pending?.view.members ?? []) + (installed?.members ?? []) }

    func noteConnected(_ node: UInt64, _ memory: any PeerMemory) {
        // A candidate that follows the views has a place, and is no member yet.
        let records = neededMembers + places.values
        if let record = records.first(where: { $0.incarnation == node }) { connect(record, memory) }
    }

    func noteUnreachable(_ node: MeshNode) {
        if neededMembers.contains(where: { $0.incarnation == node.id }) { rendezvous.mesh.connectAgain(to: node) }
    }

    /// Lets the machine read the row of a node.
    func connect(_ record: MemberRecord, _ peerMemory: any PeerMemory) {
        guard record != me else { return }
        if let former = peerMemories[record.incarnation] { return replace(former, by: peerMemory, of: record) }
        if let other = places[record.peer] {
            guard !isMember(other) else { return }
            _ = fabric.disconnect(other.peer)
            displaced.append(other)
        }
        peerMemories[record.incarnation] = peerMemory
        places[record.peer] = record
        fabric.connect(record.peer, peerMemory)
        machine.noteConnected(record.peer, incarnation: record.incarnation, peerMemory.peerRegion)
        if let installation = pending { install(installation) }
    }

    /// Replaces the memory of a node that has reconnected. Data pushed to it may be lost, so the view has to end; until
    /// then only rows come from the new memory.
    private func replace(_ former: any PeerMemory, by peerMemory: any PeerMemory, of record: MemberRecord) {
        guard peerMemory is any RemoteMemory, peerMemory !== former, places[record.peer] == record else { return }
        _ = fabric.disconnect(record.peer)
        peerMemories[record.incarnation] = peerMemory
        renewed.remove(record.incarnation)
        fabric.connect(record.peer, peerMemory)
        machine.noteBroken(record.peer, incarnation: record.incarnation)
        machine.noteConnected(record.peer, incarnation: record.incarnation, peerMemory.peerRegion)
    }

    func isMember(_ record: MemberRecord) -> Bool { machine.view.rank(of: record) != nil }

    func noteEnd(of node: UInt64) {
        resources.pollers.first.run { $0.noteEnd(of: node) }
    }

    // MARK: - Signs of life

    /// Notes the processes that the kernel reports dead, and the connections that have ended.
    func noteDeaths() {
        for (peer, record) in places where !dead.contains(record.incarnation) {
            switch fabric.life(of: peer) {
            case .died, .left:
                dead.insert(record.incarnation)
                noteEnd(of: record.incarnation)
                machine.noteDead(peer, incarnation: record.incarnation)
            case .lost:
                machine.noteLost(peer, incarnation: record.incarnation)
                if isMember(record), renewed.insert(record.incarnation).inserted { renew(record) }
            case .alive, .notStarted:
                break
            }
        }
    }

    private func renew(_ member: MemberRecord) {
        // A malformed record has no address. Its member stays silent, and is excluded.
        guard let node = try? member.node else { return }
        logger.warning("the connection to a member ended and is being reopened", metadata: ["member": "\(node.name)"])
        rendezvous.mesh.renew(node)
    }

    /// Excuses the members of this host that are silent only because they get no processor.
    func noteStarved() {
        let former = starved
        let overdue = machine.overdue(at: now())
        guard !overdue.isEmpty || !former.isEmpty else { return }
        starved = PeerSet(overdue.filter { fabric.isStarved($0) })
        for peer in starved {
            guard let record = places[peer] else { continue }
            machine.noteStarved(peer, incarnation: record.incarnation)
            guard !former.contains(peer) else { continue }
            logger.info(
                "a member is silent because its host has no processor for it", metadata: ["member": "\(record.name)"])
        }
    }

    /// Publishes this node's stall and, during a stall, reads the other members' reports.
    func exchangeStalls() {
        machine.stall = resources.pollers.stalls.word
        guard machine.stall != 0 else { return }
        let members = machine.view.members.filter { $0 != me }
        resources.pollers.stalls.note(
            others: Dictionary(uniqueKeysWithValues: members.map { ($0.incarnation, machine.stall(of: $0)) }))
    }

    // MARK: - Questions about views

    /// Tells a node the installed view.
    func tellView(to node: UInt64) {
        guard let installed else { return }
        let message = ClusterMessage.view(ClusterMessage.ViewRecord(installed))
        rendezvous.mesh.sendBesideFabric(ClusterMessage.kind, message.bytes, to: node)
    }

    /// Ends this node if a member has installed a later view without it.
    func noteTold(_ told: MembershipView) {
        guard let installed, installed.number < told.number, told.rank(of: me) == nil else { return }
        end(.replaced(view: told.number))
    }

    /// Lets a candidate follow the views, unless another node has its place.
    func admit(_ candidate: MemberRecord) {
        let node = candidate.incarnation
        let isPlaceFree = followers[candidate.peer] == nil || followers[candidate.peer] == node
        guard installed?.members.allSatisfy({ $0.peer != candidate.peer || $0 == candidate }) == true,
            isPlaceFree, let memory = inbox.memory(of: node)
        else { return rendezvous.mesh.send(.following(false), to: node) }
        followers[candidate.peer] = node
        connect(candidate, memory)
        rendezvous.mesh.send(.following(true), to: node)
    }

    /// Asks the other members again and again whether they have gone on without this node. The fabric may be broken for good, and
    /// then their rows do not show it.
    func askForLaterViews() async throws {
        var unreached: Set<UInt64> = []
        while let installed, ending == nil {
            for member in installed.members where member != me {
                rendezvous.mesh.sendBesideFabric(
                    ClusterMessage.kind, ClusterMessage.whichView.bytes, to: member.incarnation)
            }
            reopenStalledConnections(&unreached)
            try await sleep(for: .milliseconds(50))
        }
    }

    /// Ends the connections to silent members that answer on a new connection. After a partition of some seconds, TCP waits
    /// as long again before it repeats a lost packet.
    private func reopenStalledConnections(_ unreached: inout Set<UInt64>) {
        guard let reached = rendezvous.seeds?.news.steadyContacts else { return }
        for member in machine.view.members where machine.suspects.contains(member.peer) {
            let node = member.incarnation
            guard reached.contains(node) else {
                unreached.insert(node)
                continue
            }
            // Only a member that was out of reach: one that is merely slow gains nothing from a new connection.
            guard unreached.remove(node) != nil else { continue }
            (peerMemories[node] as? any StreamMemory)?.close()
            rendezvous.mesh.redial(node)
        }
    }

    /// Ends this member, because the seeds have shown that its view has no future.
    func depart(because departure: Discovery.Departure) {
        let error = LockstepError(departure, from: machine.view.number)
        logger.warning("this node leaves its view", metadata: ["reason": "\(error.message)"])
        reasonToLeave = reasonToLeave ?? error
        end(departure.exclusion(from: machine.view.number))
    }
}
