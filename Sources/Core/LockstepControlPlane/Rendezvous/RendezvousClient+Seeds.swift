extension RendezvousClient {
    /// Follows the discovery between hosts until it has an outcome, and connects the mesh as that asks.
    ///
    /// - Throws: ``Rendezvous/TryAgain`` if the node has to search as another incarnation.
    func join(through seeds: SeedCalls) throws -> Rendezvous.Outcome {
        var invitation: ClusterID?
        var told: Set<UInt64> = []
        while true {
            let news = seeds.news
            if let progress = news.progress { report(progress) }
            problem = news.error.map { "\($0)" }
            if let event = news.outcome { return try outcome(of: event, seeds) }
            if news.isRefused, let error = news.error { throw error }
            try checkOrders()
            if case .invited(let view, _) = news.stage {
                // The members of higher rank call this node.
                let lower = view.members.prefix { $0.id != request.incarnation }
                if exchange(&invitation, with: view.id) != view.id {
                    control.forgetFailures()
                    lower.forEach(mesh.connect)
                }
                try checkMappings()
                for node in lower where control.takeUnreachable(node.id) { mesh.connectAgain(to: node) }
            }
            if case let connected = control.connected, exchange(&told, with: connected) != connected {
                seeds.tell(.connected(connected))
            }
            wait(for: nil, until: request.deadline)
        }
    }

    private func outcome(of event: Discovery.Event, _ seeds: SeedCalls) throws -> Rendezvous.Outcome {
        switch event {
        case .founded(let view):
            guard let rank = view.members.firstIndex(where: { $0.id == request.incarnation }) else {
                preconditionFailure("a founder must be a member of the first view")
            }
            return .founded(rank: rank, members: view.members, voters: view.voters)
        case .found(let cluster):
            // A host that has vanished in silence is still in the list, and a call to it takes seconds to fail.
            let deadlineForOthers = now() + request.period
            let reached = try connect(to: cluster.members) { hasOne in
                hasOne && now() >= deadlineForOthers || seeds.news.isAbandoned
            }
            guard reached else { throw Rendezvous.TryAgain() }
            return .candidate(view: cluster.view, members: cluster.members)
        case .mismatch(let reason):
            throw RendezvousError.mismatch(detail: reason)
        case .startOver, .leave:
            throw Rendezvous.TryAgain()
        }
    }
}
