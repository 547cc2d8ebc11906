import CLockstep
import Glibc

extension Registrar {
    func receive(
        _ message: RendezvousMessage, _ region: Descriptor?, from link: RegistrarConnection
    ) throws(ControlError) {
        switch message {
        case .hello(let hello):
            guard link.hello == nil else { throw .malformed("it says hello twice") }
            guard let region else { throw .malformed("its hello came without memory") }
            if let (code, sentence) = objection(to: hello) ?? objection(to: region, of: hello) {
                return reject(link, code, sentence)
            }
            link.hello = hello
            if case .running(let cluster) = phase { return refer(link, to: cluster) }
            isPresenceNews = true
        case .ready(let attempt):
            // An answer to a proposal that was abandoned meanwhile means nothing.
            if case .proposed = phase, attempt == self.attempt { link.isReady = true }
        case .failed:
            // The node ends with its error; the others cannot wait for it.
            close(link)
        default:
            throw .malformed("only a registrar says that")
        }
    }

    // MARK: - Admission

    /// Returns an objection to a region that cannot be mapped, which would end the join of all other nodes.
    private func objection(to region: Descriptor, of hello: RendezvousHello) -> (RejectCode, String)? {
        var base: UnsafeRawPointer?
        let result = lockstep_peer_region_map(region.number, hello.node.regionSize, &base)
        guard result == 0 else {
            let reason = String(cString: strerror(-result))
            return (.malformed, "The memory of \"\(hello.node.name)\" cannot be mapped: \(reason).")
        }
        lockstep_unmap(base, hello.node.regionSize)
        return nil
    }

    private func objection(to hello: RendezvousHello) -> (RejectCode, String)? {
        if hello.cluster != host.cluster {
            return (
                .cluster,
                "This address belongs to cluster \"\(host.cluster)\" and not to \"\(hello.cluster)\": "
                    + "give all nodes the same cluster name."
            )
        }
        if case .running(let cluster) = phase { return objection(to: hello, in: cluster) }
        if let other = sockets.links.first(where: { $0.node?.name == hello.node.name }) {
            return (
                .nameTaken,
                "Process \(other.connection.process) has joined cluster \"\(host.cluster)\" as \"\(hello.node.name)\": "
                    + "end it or give this node another name."
            )
        }
        if let expected, expected != hello.expected { return (.expected, hello.mismatch(with: expected)) }
        return nil
    }

    /// Refuses a name only while its process runs: a restarted process may join before the others notice the death.
    private func objection(to hello: RendezvousHello, in cluster: RunningCluster) -> (RejectCode, String)? {
        guard let other = cluster.members.first(where: { $0.name == hello.node.name }),
            other.process != hello.node.process,
            ClientAddress.all(in: hello.cluster).contains(where: { $0.node == hello.node.name })
        else { return nil }
        return (
            .nameTaken,
            "Process \(other.process) is a member of cluster \"\(host.cluster)\" as \"\(hello.node.name)\": "
                + "end it or give this node another name."
        )
    }

    /// Sends a node that came late to the members of the cluster, with the address that all of them hold.
    private func refer(_ link: RegistrarConnection, to cluster: RunningCluster) {
        let message = RendezvousMessage.formed(view: cluster.view, members: cluster.members)
        // If the message cannot be sent, the node finds its connection ended, and tries again.
        _ = link.connection.send(message, with: address)
        close(link)
    }

    private var candidates: [RegistrarConnection] {
        sockets.links.filter { $0.hello != nil }
    }

    private var expected: Int? {
        sockets.links.lazy.compactMap(\.hello?.expected).first
    }

    private var votes: [VoteSummary] { sockets.links.flatMap { $0.hello?.votes ?? [] } }

    /// Sends the names of the waiting nodes to each of them, at most once a turn.
    func announcePresence() {
        guard case .gathering = phase, isPresenceNews, let expected else { return }
        isPresenceNews = false
        let waiting = candidates
        let names = waiting.compactMap(\.node).inRankOrder.prefix(ControlLimit.membersMax).map(\.name)
        let missing = JoinProgress(present: names, expected: expected, votes: votes).missing
        let message = RendezvousMessage.waiting(present: names, expected: expected, missing: missing)
        for link in waiting { send(message, on: link) }
    }

    // MARK: - Proposing

    /// Chooses the members: the registrar's own node, and then the others in order of arrival.
    func proposeIfComplete() {
        let waiting = candidates
        let formerEnd = gatheringDeadline.take()
        guard let expected, let own = waiting.first(where: isHost) else { return }
        if waiting.count < expected {
            guard waiting.compactMap(\.hello).mayRestart else { return }
            let now = lockstep_monotonic_ns()
            let end = formerEnd ?? now + min(host.period, (host.deadline - now) / 4)
            guard now >= end else { return gatheringDeadline = end }
        }
        let chosen = [own] + waiting.filter { $0 !== own }.prefix(expected - 1)
        let nodes = chosen.compactMap(\.node).inRankOrder
        let members = nodes.compactMap { node in chosen.first { $0.node?.name == node.name } }
        attempt += 1
        phase = .proposed(members)
        for (rank, member) in members.enumerated() {
            member.isReady = false
            send(.propose(attempt: attempt, rank: rank, members: nodes), with: address, on: member)
        }
    }

    func install(_ members: [RegistrarConnection]) {
        let cluster = RunningCluster(view: 1, members: members.compactMap(\.node))
        phase = .running(cluster)
        for member in members { send(.install(attempt: attempt), on: member) }
        for spare in candidates where !members.contains(where: { $0 === spare }) { refer(spare, to: cluster) }
    }

    private func isHost(_ link: RegistrarConnection) -> Bool {
        link.node?.name == host.name && link.node?.incarnation == host.incarnation
    }

    /// Notes that a connection has ended, and abandons the proposal that its node was in.
    func seeOff(_ lost: RegistrarConnection) {
        guard let node = lost.node else { return }
        isPresenceNews = true
        guard case .proposed(let members) = phase, members.contains(where: { $0 === lost }) else { return }
        phase = .gathering
        let sentence =
            "Node \"\(node.name)\" (process \(lost.connection.process)) was lost before the view was installed."
        for member in members { send(.abandon(attempt: attempt, sentence: sentence), on: member) }
    }
}
